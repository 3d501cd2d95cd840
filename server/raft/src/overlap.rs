//! Decides when an exchange with other members may begin while earlier ones are unanswered. The
//! proposer uses it for forwarded writes, and the reads for their rounds.
//!
//! Requests that wait for the previous exchange form a batch, which saves CPU. Between distant
//! members, that wait costs up to a whole round trip. So exchanges overlap only once the oldest has
//! lasted longer than it would on a local network, and they keep a distance that grows with its
//! duration. A request then waits for a small part of a round trip, and a slow member gets fewer
//! messages per second, not more.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::Poll;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use tokio::time::{Instant, Sleep, sleep_until};

/// No exchange is due while this many are unanswered. About 20 are in a steady state; the rest is
/// for the start of a burst, while their duration is unknown.
pub(crate) const MAX_EXCHANGES: usize = 64;
/// A younger exchange is more likely to wait for a busy member than for a distant one.
const DISTANT: Duration = Duration::from_millis(5);
/// The shortest time between two exchanges that overlap.
const MIN_SPACING: Duration = Duration::from_millis(2);
/// That time is at least this part of the time for which the oldest exchange has lasted.
const SPACING_PARTS: u32 = 16;

/// Unanswered exchanges, oldest first. Each has a label of the caller's, and ends with a `T`.
pub(crate) struct Exchanges<L, T> {
    open: Vec<Exchange<L, T>>,
    /// When the last exchange began. It may have ended since.
    latest: Instant,
    /// Kept between waits, because every request interrupts them.
    timer: Pin<Box<Sleep>>,
}

struct Exchange<L, T> {
    began: Instant,
    label: L,
    response: BoxFuture<'static, T>,
}

/// The end of a wait for [`Exchanges`].
pub(crate) enum Event<T> {
    /// An exchange has ended, and was removed. `older` ones are still unanswered.
    Ended { older: usize, output: T },
    /// Another exchange may begin.
    Due,
}

impl<L, T> Exchanges<L, T> {
    pub(crate) fn new() -> Self {
        let now = Instant::now();
        Self {
            open: Vec::new(),
            latest: now,
            timer: Box::pin(sleep_until(now)),
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.open.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.open.is_empty()
    }

    pub(crate) fn labels(&self) -> impl Iterator<Item = &L> {
        self.open.iter().map(|it| &it.label)
    }

    /// Whether another exchange may begin now.
    pub(crate) fn is_due(&self) -> bool {
        self.is_empty() || self.next_overlap().is_some_and(|due| due <= Instant::now())
    }

    /// Adds an exchange. It makes progress only during [`next`](Self::next).
    pub(crate) fn begin(&mut self, label: L, response: BoxFuture<'static, T>) {
        self.latest = Instant::now();
        self.open.push(Exchange {
            began: self.latest,
            label,
            response,
        });
    }

    /// Drops the `count` oldest exchanges.
    pub(crate) fn abandon(&mut self, count: usize) {
        self.open.drain(..count);
    }

    /// Waits until an exchange ends or, if the caller `wants_another`, until that may overlap. The
    /// future can be dropped at any time.
    pub(crate) async fn next(&mut self, wants_another: bool) -> Event<T> {
        let due = self.next_overlap().filter(|_| wants_another);
        if let Some(due) = due.filter(|due| *due != self.timer.deadline()) {
            self.timer.as_mut().reset(due);
        }

        // `FuturesUnordered` would wake the task once more for each exchange.
        poll_fn(|cx| {
            for older in 0..self.open.len() {
                if let Poll::Ready(output) = self.open[older].response.poll_unpin(cx) {
                    self.open.remove(older);
                    return Poll::Ready(Event::Ended { older, output });
                }
            }
            match due {
                Some(_) => self.timer.poll_unpin(cx).map(|()| Event::Due),
                None => Poll::Pending,
            }
        })
        .await
    }

    /// When an exchange may overlap the open ones. `None` if there are none, or too many.
    fn next_overlap(&self) -> Option<Instant> {
        let oldest = self.open.first().filter(|_| self.len() < MAX_EXCHANGES)?;
        let spacing = MIN_SPACING.max((self.latest - oldest.began) / SPACING_PARTS);
        Some((self.latest + spacing).max(oldest.began + DISTANT))
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::{sleep, timeout};

    use super::*;

    /// What a caller that always has requests sees during ten round trips.
    #[derive(Default)]
    struct Load {
        most_open: usize,
        longest_wait: Duration,
    }

    async fn saturate(round_trip: Duration) -> Load {
        let (mut exchanges, mut load) = (Exchanges::new(), Load::default());
        let run = async {
            loop {
                if exchanges.is_due() {
                    load.longest_wait = load.longest_wait.max(exchanges.latest.elapsed());
                    exchanges.begin((), sleep(round_trip).boxed());
                    load.most_open = load.most_open.max(exchanges.len());
                }
                exchanges.next(true).await;
            }
        };
        timeout(10 * round_trip, run).await.ok();
        load
    }

    #[tokio::test(start_paused = true)]
    async fn exchanges_on_a_local_network_do_not_overlap() {
        for round_trip_ms in 1..=4 {
            let load = saturate(Duration::from_millis(round_trip_ms)).await;
            assert_eq!(load.most_open, 1, "{round_trip_ms} ms");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_request_waits_at_most_a_tenth_of_a_long_round_trip() {
        for round_trip in [50, 150, 600].map(Duration::from_millis) {
            let waited = saturate(round_trip).await.longest_wait;
            assert!(waited <= round_trip / 10, "{waited:?} of {round_trip:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_member_that_does_not_respond_gets_a_bounded_number_of_exchanges() {
        let load = saturate(Duration::from_secs(3600)).await;
        assert_eq!(load.most_open, MAX_EXCHANGES);
    }
}
