//! The times at which calls are due in a run at a fixed rate.

use std::thread;
use std::time::{Duration, Instant};

use tokio::sync::mpsc;

/// The due times that may wait for a late caller. Further ones are sent late, but keep their time.
const WAITING: usize = 1024;

/// Sends `rate` due times a second until the receiver is dropped. They come from a separate thread,
/// because a thread's sleep is accurate to about 60 us, and tokio's timer only to a millisecond.
pub fn due_times(rate: f64) -> mpsc::Receiver<Instant> {
    let (send, receive) = mpsc::channel(WAITING);
    thread::spawn(move || {
        let start = Instant::now();
        for number in 0u64.. {
            let due = start + Duration::from_secs_f64(number as f64 / rate);
            thread::sleep(due.saturating_duration_since(Instant::now()));
            if send.blocking_send(due).is_err() {
                return;
            }
        }
    });
    receive
}
