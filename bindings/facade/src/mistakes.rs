//! Shows programming mistakes to an application that has not configured logging.

use std::collections::HashSet;
use std::io::{self, Write};
use std::sync::mpsc;
use std::time::Duration;

use keystead_client::mutex::Mutex;

use crate::fork::OnePerProcess;
use crate::runtime;

/// A mistake in a loop may have another key in each message.
const MAX_SHOWN: usize = 64;
/// Long enough for a message to precede an immediate exit, and too short to cost a lease if stderr is a full pipe.
const WRITE_LIMIT: Duration = Duration::from_millis(20);

static SHOWN: OnePerProcess<Mutex<HashSet<String>>> = OnePerProcess::new();

/// Whether to show a mistake with this message. It is true at most once for each.
pub fn is_new_mistake(message: &str) -> bool {
    SHOWN.with(|shown| {
        let mut shown = shown.lock();
        shown.len() < MAX_SHOWN && shown.insert(message.to_owned())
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
