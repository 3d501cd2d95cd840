//! Times refusals so that a Go client's keepalive stream finds a member that serves it.
//!
//! clientv3 takes its endpoints in turn, and repeats a refused call at the next one. A refused
//! keepalive stream is opened anew only after a pause. If the calls in each pause use up the other
//! members' turns, the stream keeps coming here, and the client's sessions expire.
//!
//! When a stream has come twice, the member therefore holds that client's refused calls until the
//! pause is over. A call that waits here has used this member's turn, so the stream goes elsewhere.
//! If no call comes, the member lengthens a pause by delaying the stream's refusal.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::time::Instant;

/// How long calls wait after a refused stream. clientv3 opens the next stream after 500 ms.
const HOLD: Duration = Duration::from_millis(600);
/// The delays of successive streams. No steady rate puts the same number of calls into each pause.
const DELAYS_SECS: [u64; 4] = [0, 1, 0, 0];
/// How long a refused stream is remembered at least. clientv3 waits that long for its first
/// renewal.
const MEMORY: Duration = Duration::from_secs(5);
/// The most calls that wait after one refused stream. With more concurrent calls, the client's
/// choice of an endpoint is random enough for the stream to find another member.
const MAX_HELD: u8 = 16;

/// The latest refused keepalive stream of each connection.
#[derive(Default)]
pub(super) struct GoTurns {
    streams: HashMap<SocketAddr, RefusedStream>,
    pruned_at: Option<Instant>,
}

struct RefusedStream {
    /// When its refusal is sent.
    at: Instant,
    /// The number of streams since the last refused call.
    streak: usize,
    /// How many more calls may wait.
    holds_left: u8,
}

impl GoTurns {
    /// How long a keepalive stream must wait for its refusal.
    pub(super) fn delay_stream(&mut self, client: SocketAddr, now: Instant) -> Duration {
        if self.pruned_at.is_none_or(|at| now - at > MEMORY) {
            self.streams.retain(|_, refused| now < refused.at + MEMORY);
            self.pruned_at = Some(now);
        }

        let previous = self.streams.get(&client);
        let streak = previous.map_or(0, |it| it.streak);
        let delay = Duration::from_secs(DELAYS_SECS[streak % DELAYS_SECS.len()]);
        let refused = RefusedStream {
            at: now + delay,
            streak: streak + 1,
            holds_left: previous.map_or(0, |_| MAX_HELD),
        };
        self.streams.insert(client, refused);
        delay
    }

    /// How long another call must wait for its refusal.
    pub(super) fn delay_call(&mut self, client: SocketAddr, now: Instant) -> Option<Duration> {
        let refused = self.streams.get_mut(&client)?;
        refused.streak = 0;
        let left = (refused.at + HOLD).checked_duration_since(now)?;
        refused.holds_left = refused.holds_left.checked_sub(1)?;
        Some(left)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Models a client whose stream has just reached the one member of its `endpoints` that
    /// refuses.
    fn is_renewed_in_time(endpoints: usize, first_call_ms: u64, interval_ms: u64) -> bool {
        let (client, began) = (([10, 0, 0, 1], 1).into(), Instant::now());
        let (mut stream, mut call) = (began, began + Duration::from_millis(first_call_ms));
        let (mut member, mut turn) = (GoTurns::default(), 0);
        while stream < began + MEMORY {
            match (stream <= call, turn == 0) {
                (true, true) => {
                    stream += member.delay_stream(client, stream) + Duration::from_millis(500)
                }
                (true, false) => return true,
                (false, true) => call += member.delay_call(client, call).unwrap_or_default(),
                (false, false) => call += Duration::from_millis(interval_ms),
            }
            turn = (turn + 1) % endpoints;
        }
        false
    }

    #[test]
    fn a_keepalive_stream_finds_another_member_at_any_rate_of_calls() {
        for endpoints in 2..=7 {
            for interval_ms in (5..2000).step_by(5) {
                for first_call_ms in (1..interval_ms).step_by(11) {
                    assert!(
                        is_renewed_in_time(endpoints, first_call_ms, interval_ms),
                        "{endpoints} endpoints, a call every {interval_ms} ms from {first_call_ms} ms"
                    );
                }
            }
        }
    }
}
