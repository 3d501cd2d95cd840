//! Makes the TLS handshakes of new clients wait for the work of the connected ones.
//!
//! A shard grants a few turns, and then serves all of its ready connections before it grants more.
//! So handshakes slow down with the shards, but never stop. A thread priority would not do: it has
//! no effect under a container's CPU limit.
//!
//! The newest client goes first. In a long queue the oldest is about to give up, so serving in
//! order of arrival would spend all CPU time on handshakes that their clients abandon.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use keystead_metrics::SharedCounter;
use keystead_tls::Turn;
use parking_lot::Mutex;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::task::yield_now;
use tokio::time::Instant;

/// Enough to keep a handshake thread busy, and only a few milliseconds of CPU time.
const TURNS_PER_SHARD: usize = 4;
/// A longer wait counts as overload.
const LONG_WAIT: Duration = Duration::from_secs(1);
/// During an overload, the member warns this often.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

/// The clients that wait for their handshake. The limit of connections bounds their number.
#[derive(Default)]
pub struct HandshakeQueue {
    state: Mutex<Waiters>,
    arrived: Notify,
    /// The clients that have waited for longer than [`LONG_WAIT`], including those that have left.
    pub(crate) delayed: SharedCounter,
}

#[derive(Default)]
struct Waiters {
    /// By order of arrival.
    waiting: BTreeMap<u64, oneshot::Sender<OwnedSemaphorePermit>>,
    arrivals: u64,
    warned: Option<Instant>,
}

impl HandshakeQueue {
    /// Joins the queue when it is first polled, and leaves it when it is dropped.
    pub(super) fn turn(self: Arc<Self>) -> Turn {
        Box::pin(async move {
            let (grant, granted) = oneshot::channel();
            let _place = self.join(grant);
            granted.await.ok()
        })
    }

    fn join(&self, grant: oneshot::Sender<OwnedSemaphorePermit>) -> Place<'_> {
        let mut state = self.state.lock();
        let number = state.arrivals;
        state.arrivals += 1;
        state.waiting.insert(number, grant);
        self.arrived.notify_one();
        Place {
            queue: self,
            number,
            since: Instant::now(),
        }
    }

    /// Grants turns for ever. Each shard runs this alongside its connections.
    pub(super) async fn grant_turns(self: Arc<Self>) {
        let turns = Arc::new(Semaphore::new(TURNS_PER_SHARD));
        while turns.acquire().await.is_ok() {
            while self.waiting() == 0 {
                self.arrived.notified().await;
            }
            yield_now().await;
            for _ in 0..turns.available_permits() {
                let newest = self.state.lock().waiting.pop_last();
                if let (Some((_, grant)), Ok(permit)) = (newest, turns.clone().try_acquire_owned())
                {
                    let _has_left = grant.send(permit);
                }
            }
        }
    }

    /// The number of clients in the queue.
    pub(crate) fn waiting(&self) -> usize {
        self.state.lock().waiting.len()
    }

    fn report_delay(&self, waited: Duration) {
        self.delayed.add(1);
        let mut state = self.state.lock();
        if state
            .warned
            .is_none_or(|it| it.elapsed() >= WARNING_INTERVAL)
        {
            state.warned = Some(Instant::now());
            drop(state);
            tracing::warn!(
                waiting = self.waiting(),
                ?waited,
                "the member is overloaded, so TLS handshakes of new clients must wait; if this lasts, give it more CPU"
            );
        }
    }
}

struct Place<'a> {
    queue: &'a HandshakeQueue,
    number: u64,
    since: Instant,
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        self.queue.state.lock().waiting.remove(&self.number);
        let waited = self.since.elapsed();
        if waited > LONG_WAIT {
            self.queue.report_delay(waited);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    fn queue_of(clients: usize) -> (Arc<HandshakeQueue>, Vec<Turn>) {
        let queue = Arc::<HandshakeQueue>::default();
        let mut turns = Vec::from_iter((0..clients).map(|_| queue.clone().turn()));
        assert!(turns.iter_mut().all(|turn| turn.now_or_never().is_none()));
        (queue, turns)
    }

    #[tokio::test]
    async fn a_shard_yields_and_then_grants_its_free_turns_to_the_newest_clients() {
        let (queue, mut turns) = queue_of(TURNS_PER_SHARD + 2);
        let mut shard = Box::pin(queue.clone().grant_turns());
        let mut waiting_after_polls = || {
            [(); 3].map(|()| {
                shard.as_mut().now_or_never();
                queue.waiting()
            })
        };
        assert_eq!(waiting_after_polls(), [TURNS_PER_SHARD + 2, 2, 2]);
        let newest = turns.pop().and_then(|turn| turn.now_or_never()).flatten();
        drop(newest.expect("the newest client has a turn"));
        assert_eq!(waiting_after_polls(), [2, 1, 1]);
    }

    #[tokio::test(start_paused = true)]
    async fn clients_that_leave_free_their_places_and_only_long_waits_are_counted() {
        let (queue, mut turns) = queue_of(3);
        turns.truncate(2);
        tokio::time::advance(LONG_WAIT * 2).await;
        turns.truncate(1);
        assert_eq!((queue.waiting(), queue.delayed.get()), (1, 1));
    }
}
