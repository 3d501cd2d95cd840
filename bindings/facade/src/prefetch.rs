//! Keeps the notices of a stream until the program really receives them.
//!
//! A cancellation or a timeout can cross a call's result, which is then dropped. So the result of a call that reads a stream is only a
//! [`Reservation`], and the binding takes the notices when it hands them over.

use std::collections::VecDeque;
use std::pin::pin;
use std::sync::Arc;

use keystead_client::mutex::Mutex;
use tokio::sync::Notify;

use crate::error::Result;
use crate::fork::ProcessLocal;

/// The notices that were fetched from the client and not taken yet. It fetches only while all of them are reserved, which bounds it.
pub(crate) struct Prefetch<T> {
    state: Mutex<State<T>>,
    /// Held by the one call that may fetch, so that batches keep their order.
    fetching: tokio::sync::Mutex<()>,
    /// Notified when a reservation is dropped unused.
    released: Notify,
}

struct State<T> {
    notices: VecDeque<T>,
    /// The number of reservations. It never exceeds the number of notices.
    reserved: usize,
    is_cancelled: bool,
}

/// The right to take at least one notice, the oldest first. Dropping it leaves the notices for the next reader.
pub struct Reservation<T> {
    /// `None` once it was used.
    prefetch: Option<Arc<Prefetch<T>>>,
    here: ProcessLocal<()>,
}

impl<T> Prefetch<T> {
    pub(crate) fn new() -> Arc<Prefetch<T>> {
        let state = State {
            notices: VecDeque::new(),
            reserved: 0,
            is_cancelled: false,
        };
        Arc::new(Prefetch {
            state: Mutex::new(state),
            fetching: tokio::sync::Mutex::new(()),
            released: Notify::new(),
        })
    }

    /// Waits until a notice can be reserved. `None` at the end of the stream. `fetch` must lose nothing when it is dropped, and must not
    /// return an empty batch.
    pub(crate) async fn reserve(
        self: &Arc<Self>,
        fetch: impl Future<Output = Result<Option<Vec<T>>>>,
    ) -> Result<Option<Reservation<T>>> {
        let _fetching = self.fetching.lock().await;
        let mut fetch = pin!(fetch);
        let fetched = loop {
            let released = self.released.notified();
            if let Some(reservation) = self.try_reserve() {
                return Ok(Some(reservation));
            }
            tokio::select! {
                biased;
                () = released => {}
                fetched = &mut fetch => break fetched?,
            }
        };
        Ok(fetched.map(|batch| {
            let mut state = self.state.lock();
            state.notices.extend(batch);
            self.reservation(&mut state)
        }))
    }

    /// Reserves a notice that was fetched earlier.
    pub(crate) fn try_reserve(self: &Arc<Self>) -> Option<Reservation<T>> {
        let mut state = self.state.lock();
        let has_spare = !state.is_cancelled && state.notices.len() > state.reserved;
        has_spare.then(|| self.reservation(&mut state))
    }

    /// Drops the notices that are not reserved.
    pub(crate) fn cancel(&self) {
        let state = &mut *self.state.lock();
        state.is_cancelled = true;
        state.notices.truncate(state.reserved);
    }

    fn reservation(self: &Arc<Self>, state: &mut State<T>) -> Reservation<T> {
        state.reserved += 1;
        Reservation {
            prefetch: Some(self.clone()),
            here: ProcessLocal::new(()),
        }
    }
}

impl<T> Reservation<T> {
    /// Takes the oldest notice.
    pub fn first(self) -> T {
        self.take(1).pop().expect("a notice is reserved")
    }

    /// Takes all notices, but leaves one for each other reservation.
    pub fn all(self) -> Vec<T> {
        self.take(usize::MAX)
    }

    fn take(mut self, most: usize) -> Vec<T> {
        let prefetch = self.prefetch.take().expect("it is used only once");
        let mut state = prefetch.state.lock();
        state.reserved -= 1;
        let count = most.min(state.notices.len() - state.reserved);
        state.notices.drain(..count).collect()
    }
}

impl<T> Drop for Reservation<T> {
    fn drop(&mut self) {
        // In a forked child, a thread of the parent may hold the locks.
        if let (Some(prefetch), Some(())) = (&self.prefetch, self.here.get()) {
            prefetch.state.lock().reserved -= 1;
            prefetch.released.notify_waiters();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use futures::FutureExt as _;

    use super::*;

    fn fetched(prefetch: &Arc<Prefetch<u8>>, batch: &[u8]) -> Reservation<u8> {
        let reserving = prefetch.reserve(async { Ok(Some(batch.to_vec())) });
        reserved(reserving.now_or_never())
    }

    fn reserved(polled: Option<Result<Option<Reservation<u8>>>>) -> Reservation<u8> {
        let result = polled.expect("it does not wait");
        result.ok().flatten().expect("there is a notice")
    }

    #[test]
    fn a_reservation_that_is_dropped_wakes_the_next_reader() {
        let prefetch = Prefetch::new();
        let crossed = fetched(&prefetch, &[1]);
        let mut next = pin!(prefetch.reserve(pending()));
        assert!(next.as_mut().now_or_never().is_none());
        drop(crossed);
        assert_eq!(reserved(next.now_or_never()).all(), [1]);
    }

    #[test]
    fn notices_keep_their_order_and_every_reservation_gets_one() {
        let prefetch = Prefetch::new();
        let earlier = fetched(&prefetch, &[1]);
        assert_eq!(fetched(&prefetch, &[2, 3]).all(), [1, 2]);
        assert!(prefetch.try_reserve().is_none());
        assert_eq!(earlier.first(), 3);
    }

    #[test]
    fn a_cancellation_keeps_only_what_is_reserved() {
        let prefetch = Prefetch::new();
        let reservation = fetched(&prefetch, &[1, 2]);
        prefetch.cancel();
        assert!(prefetch.try_reserve().is_none());
        assert_eq!(reservation.all(), [1]);
    }
}
