//! Logs the connections and requests that are refused before they reach a service. Their clients
//! often see only a closed connection or a reset stream, so the log must name the cause. Clients
//! choose how often that happens, so the rate of each kind of line is limited.

use std::fmt::Display;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// How many lines of one kind may be logged at once: enough to show each of many new clients.
const BURST_LINES: u32 = 100;
/// The time between two lines after the burst.
const LINE_INTERVAL: Duration = Duration::from_secs(1);

/// Logs a connection that the member closes, with etcd's text.
#[cold]
pub(super) fn connection(remote: Option<SocketAddr>, cause: &dyn Display) {
    static RATE: LogRate = LogRate::new();
    warn(
        &RATE,
        "rejected connection on client endpoint",
        remote,
        cause,
    );
}

/// Logs a refused request whose connection stays open.
#[cold]
pub(crate) fn request(remote: Option<SocketAddr>, cause: &dyn Display) {
    static RATE: LogRate = LogRate::new();
    warn(&RATE, "rejected request on client endpoint", remote, cause);
}

/// Logs a request for a host that `--host-whitelist` does not have, with etcd's text.
#[cold]
pub(crate) fn host(host: &str) {
    static RATE: LogRate = LogRate::new();
    if let Some(suppressed) = RATE.admit(Instant::now()) {
        tracing::warn!(
            host = shorten(host),
            suppressed = (suppressed > 0).then_some(suppressed),
            "rejecting HTTP request to prevent DNS rebinding attacks"
        );
    }
}

fn warn(rate: &LogRate, message: &str, remote: Option<SocketAddr>, cause: &dyn Display) {
    if let Some(suppressed) = rate.admit(Instant::now()) {
        tracing::warn!(
            "remote-addr" = remote.map(|address| address.to_string()),
            error = shorten(&cause.to_string()),
            suppressed = (suppressed > 0).then_some(suppressed),
            "{message}"
        );
    }
}

/// A cause may quote a header of any length.
fn shorten(text: &str) -> &str {
    const MAX_CHARS: usize = 1000;
    let end = text.char_indices().nth(MAX_CHARS);
    end.map_or(text, |(end, _)| &text[..end])
}

/// Limits the rate of one kind of line, for all threads.
struct LogRate(Mutex<Logged>);

struct Logged {
    /// When the lines so far would have been logged without a burst.
    until: Option<Instant>,
    suppressed: u64,
}

impl LogRate {
    const fn new() -> Self {
        Self(Mutex::new(Logged {
            until: None,
            suppressed: 0,
        }))
    }

    /// Returns how many lines were suppressed since the last one, or None to suppress this one.
    fn admit(&self, now: Instant) -> Option<u64> {
        let mut logged = self.0.lock();
        let until = logged.until.map_or(now, |until| until.max(now)) + LINE_INTERVAL;
        if until - now > BURST_LINES * LINE_INTERVAL {
            logged.suppressed += 1;
            return None;
        }
        logged.until = Some(until);
        Some(std::mem::take(&mut logged.suppressed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn after_a_burst_one_line_in_each_interval_reports_the_suppressed_ones() {
        let (rate, begin) = (LogRate::new(), Instant::now());
        let flood = |intervals: u32| -> Vec<u64> {
            let now = begin + intervals * LINE_INTERVAL;
            (0..150).filter_map(|_| rate.admit(now)).collect()
        };
        assert_eq!(flood(0), [0; 100]);
        assert_eq!(flood(1), [50]);
        assert_eq!(flood(3), [149, 0]);
        assert_eq!(flood(10_000).len(), 100);
    }
}
