//! Collects the requests to a peer that are not urgent, so that they share one exchange.
//!
//! A forwarded request wakes three threads, which costs more than serving it. The first request
//! after a quiet time leaves at once. Later ones wait in their queue, and wake no thread.

use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::sleep;

/// The time between two batches: a two-hundredth of the shortest TTL with the default timeouts.
const PAUSE: Duration = Duration::from_millis(10);
/// The largest batch. It leaves room for urgent requests in the connection's queue.
const BATCH_REQUESTS: usize = 64;

/// How soon a request to another member must leave.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Urgency {
    /// At once.
    Immediate,
    /// Within 10 ms, together with other such requests.
    Batched,
}

/// Moves requests from `waiting` to `connection` until either is closed.
pub(super) async fn run<T>(mut waiting: mpsc::Receiver<T>, connection: mpsc::Sender<T>) {
    let mut batch = Vec::new();
    while let count @ 1.. = waiting.recv_many(&mut batch, BATCH_REQUESTS).await {
        for request in batch.drain(..) {
            if connection.send(request).await.is_err() {
                return;
            }
        }

        // A pause after a full batch would limit the rate of requests.
        if count < BATCH_REQUESTS {
            sleep(PAUSE).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::Instant;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_lone_request_leaves_at_once_and_any_number_of_later_ones_after_one_pause() {
        let (requests, waiting) = mpsc::channel(1000);
        let (connection, mut sent) = mpsc::channel(8);
        tokio::spawn(run(waiting, connection));

        let began = Instant::now();
        for (numbers, due) in [(0..1, Duration::ZERO), (1..1000, PAUSE)] {
            numbers
                .clone()
                .for_each(|it| requests.try_send(it).unwrap());
            for number in numbers {
                assert_eq!((sent.recv().await, began.elapsed()), (Some(number), due));
            }
        }
    }
}
