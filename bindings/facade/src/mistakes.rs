//! Shows programming mistakes to an application that has not configured logging.

use std::collections::HashSet;
use std::io::{self, Write};
use std::sync::mpsc;
use std::time::Duration;

use keystead_client::mutex::Mutex;

use crate::fork::OnePerProcess;
use crate::runtime;

/// Bounds the memory.
const MAX_SHOWN: usize = 256;
/// A mistake in a loop may have another key or time in each message, and must not crowd out others.
const MAX_ALIKE: usize = 8;
/// Messages are alike if they begin with this many equal bytes.
const ALIKE_BYTES: usize = 12;
/// Long enough for a message to precede an immediate exit, and too short to cost a lease if stderr
/// is a full pipe.
const WRITE_LIMIT: Duration = Duration::from_millis(20);

static SHOWN: OnePerProcess<Mutex<HashSet<String>>> = OnePerProcess::new();

/// Whether to show a mistake with this message. It is true at most once for each.
pub fn is_new_mistake(message: &str) -> bool {
    SHOWN.with(|shown| {
        let mut shown = shown.lock();
        let start = message.as_bytes().get(..ALIKE_BYTES);
        let alike = shown
            .iter()
            .filter(|it| it.as_bytes().get(..ALIKE_BYTES) == start);
        alike.count() < MAX_ALIKE && shown.len() < MAX_SHOWN && shown.insert(message.to_owned())
    })
}

/// Prints a new mistake to stderr, from another thread because the caller may be the I/O thread.
pub(crate) fn print(message: &str) {
    if !is_new_mistake(message) {
        return;
    }

    let line = format!("keystead: {message}\n");
    let (done, written) = mpsc::channel();
    let write = move || drop(done.send(io::stderr().write_all(line.as_bytes())));
    if runtime::spawn("keystead-stderr", write).is_ok() {
        let _ = written.recv_timeout(WRITE_LIMIT);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mistake_in_a_loop_hides_no_other() {
        let shown = (0..1000).filter(|it| is_new_mistake(&format!("a job has fired at {it}")));
        assert_eq!(shown.count(), MAX_ALIKE);
        assert!(is_new_mistake("another") && !is_new_mistake("another"));
    }
}
