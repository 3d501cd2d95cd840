//! Logs what a failing check has printed or responded. That text may contain secrets, so it stays on
//! this host and is no part of the reason, which every reader of the registry gets.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// The most characters of an output that are logged.
const LIMIT_CHARS: usize = 512;
/// The shortest time between two lines while a check keeps failing. An output often contains a time
/// or a counter.
const INTERVAL: Duration = Duration::from_secs(30);

/// The log of one check. Clones share what was logged last.
#[derive(Clone, Debug, Default)]
pub struct OutputLog(Arc<Mutex<Option<(String, Instant)>>>);

impl OutputLog {
    /// Logs the output of a failed run as a warning, unless that would repeat an earlier line.
    pub fn failed(&self, check: &str, output: &str) {
        if let Some(line) = self.next_line(output, Instant::now()) {
            tracing::warn!(check, error = line, "a health check has failed");
        }
    }

    /// Lets the next failure be logged at once.
    pub fn passed(&self) {
        *self.last() = None;
    }

    fn next_line(&self, output: &str, now: Instant) -> Option<String> {
        let words = output.split(|letter: char| letter.is_whitespace() || letter.is_control());
        let line = Vec::from_iter(words.filter(|word| !word.is_empty())).join(" ");
        let line = String::from_iter(line.chars().take(LIMIT_CHARS));

        let mut last = self.last();
        let is_repeated = |(text, at): &(String, Instant)| *text == line || now - *at < INTERVAL;
        if line.is_empty() || last.as_ref().is_some_and(is_repeated) {
            return None;
        }
        *last = Some((line.clone(), now));
        Some(line)
    }

    fn last(&self) -> MutexGuard<'_, Option<(String, Instant)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_output_is_one_short_line_that_is_not_repeated() {
        let (log, now) = (OutputLog::default(), Instant::now());
        let line = |output, after| log.next_line(output, now + after);
        assert_eq!(line(" \n", Duration::ZERO), None);
        assert_eq!(
            line("no\r\n\x1b db\n", Duration::ZERO).as_deref(),
            Some("no db")
        );
        assert_eq!(line("other", INTERVAL / 2), None);
        assert_eq!(line("no db", INTERVAL), None);
        assert_eq!(line("other", INTERVAL).as_deref(), Some("other"));

        log.passed();
        let long = "ä".repeat(2 * LIMIT_CHARS);
        assert_eq!(line(&long, INTERVAL), Some("ä".repeat(LIMIT_CHARS)));
    }
}
