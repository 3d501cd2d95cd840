//! Limits how often a client may ping (`--grpc-keepalive-min-time`), with grpc-go's rules. A client
//! that pings too soon three times loses its connection with the reason `too_many_pings`, and will
//! ping less often on the next one.

use std::time::{Duration, Instant};

/// The reason that the client gets when its connection is closed.
pub(in crate::net) const TOO_MANY_PINGS: &[u8] = b"too_many_pings";

/// How many pings may come too soon.
const MAX_STRIKES: u32 = 2;
/// The shortest time between two pings of a client without open calls. It has no reason to ping.
const IDLE_MIN_TIME: Duration = Duration::from_secs(2 * 60 * 60);

/// Tracks a client's pings.
pub(in crate::net) struct PingLimit {
    min_time: Duration,
    last: Option<Instant>,
    strikes: u32,
}

impl PingLimit {
    pub(in crate::net) fn new(min_time: Duration) -> Self {
        Self {
            min_time,
            last: None,
            strikes: 0,
        }
    }

    /// Notes a ping and returns true if the client must be disconnected. `has_calls` says whether
    /// the client has open calls. `was_sent` says whether it was sent a frame of headers or data
    /// since its last ping. Each such frame permits a ping, with which gRPC clients measure the
    /// bandwidth.
    pub(in crate::net) fn is_exceeded(
        &mut self,
        now: Instant,
        has_calls: bool,
        was_sent: bool,
    ) -> bool {
        let last = self.last.replace(now);
        if was_sent {
            self.strikes = 0;
            return false;
        }
        let min_time = if has_calls {
            self.min_time
        } else {
            IDLE_MIN_TIME
        };
        let too_soon = last.is_some_and(|last| now - last < min_time);
        self.strikes += u32::from(too_soon);
        self.strikes > MAX_STRIKES
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn three_early_pings_are_too_many_unless_something_was_sent_between() {
        let (begin, second) = (Instant::now(), Duration::from_secs(1));
        let mut limit = PingLimit::new(5 * second);
        let mut ping = |at: u32, sent| limit.is_exceeded(begin + at * second, true, sent);
        assert!(![0, 5, 6, 7].into_iter().any(|at| ping(at, false)));
        assert!(!ping(8, true), "an answer resets the count");
        assert!(![9, 10].into_iter().any(|at| ping(at, false)));
        assert!(ping(11, false));
    }

    #[test]
    fn a_client_without_calls_may_ping_only_every_two_hours() {
        let begin = Instant::now();
        let mut limit = PingLimit::new(Duration::from_secs(5));
        let mut ping = |minutes: u64| {
            let now = begin + Duration::from_secs(60 * minutes);
            limit.is_exceeded(now, false, false)
        };
        assert!(![0, 1, 2].into_iter().any(&mut ping));
        assert!(ping(3));
    }
}
