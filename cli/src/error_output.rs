//! Writes to stderr on a dedicated thread. A command renews its lease on the same thread that
//! prints its messages, so a reader that stalls must not block that thread.

use std::io::{self, Write};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread;
use std::time::{Duration, Instant};

/// The lines that may wait for the reader. Further ones are dropped.
const MAX_WAITING_LINES: usize = 1024;

/// How long a command that ends waits for the reader, and how often it looks.
const FLUSH_LIMIT: Duration = Duration::from_secs(1);
const FLUSH_POLL_INTERVAL: Duration = Duration::from_millis(1);

static QUEUE: OnceLock<SyncSender<Vec<u8>>> = OnceLock::new();

/// The lines that were queued and are not written yet.
static UNWRITTEN: AtomicUsize = AtomicUsize::new(0);

/// A writer for stderr. A write never blocks or fails, and must be a whole line.
pub struct ErrorOutput;

impl Write for ErrorOutput {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        UNWRITTEN.fetch_add(1, Ordering::SeqCst);
        if QUEUE.get_or_init(start).try_send(line.to_vec()).is_err() {
            UNWRITTEN.fetch_sub(1, Ordering::SeqCst);
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn start() -> SyncSender<Vec<u8>> {
    let (queue, lines) = sync_channel::<Vec<u8>>(MAX_WAITING_LINES);
    // Without the thread the queue is closed, and the command continues without its notices.
    let _ = thread::Builder::new().spawn(move || {
        for line in lines {
            let _ = io::stderr().write_all(&line);
            UNWRITTEN.fetch_sub(1, Ordering::SeqCst);
        }
    });
    queue
}

/// Waits until all lines are written, but not for a reader that stalls.
pub fn drain() {
    let began = Instant::now();
    while UNWRITTEN.load(Ordering::SeqCst) > 0 && began.elapsed() < FLUSH_LIMIT {
        thread::sleep(FLUSH_POLL_INTERVAL);
    }
}
