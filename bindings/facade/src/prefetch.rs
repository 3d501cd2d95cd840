//! Keeps the notices of a stream until the application really receives them.
//!
//! A cancellation or a timeout can cross a call's result, which is then dropped. So the result of a
//! call that reads a stream is only a [`Reservation`], and the binding takes the notices once the
//! result can no longer be dropped. The pages of a scan count as notices.

use std::collections::VecDeque;
use std::pin::pin;
use std::sync::Arc;

use keystead_client::mutex::Mutex;
use tokio::sync::Notify;

use crate::error::Result;
use crate::fork::ProcessLocal;

/// The notices and errors that were fetched from the client and not taken yet. It fetches only
/// while all of them are reserved, which bounds it.
pub(crate) struct Prefetch<T> {
    state: Mutex<Prefetched<T>>,
    /// Held by the one call that may fetch, so that batches keep their order.
    fetching: tokio::sync::Mutex<()>,
    /// Notified when a reservation ends.
    released: Notify,
}

struct Prefetched<T> {
    notices: VecDeque<Result<T>>,
    /// The number of reservations. It never exceeds the number of notices.
    reserved: usize,
    is_cancelled: bool,
}

/// The right to take at least one notice, the oldest first. Dropping it leaves the notices for the
/// next reader.
pub struct Reservation<T> {
    /// `None` once it was used.
    prefetch: Option<Arc<Prefetch<T>>>,
    /// The most notices that [`Reservation::batch`] takes.
    most: usize,
    here: ProcessLocal<()>,
}

impl<T> Prefetch<T> {
    pub(crate) fn new() -> Arc<Prefetch<T>> {
        let state = Prefetched {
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

    /// Waits until a notice can be reserved. `None` at the end of the stream. `fetch` must lose
    /// nothing when it is dropped, and must not return an empty batch.
    pub(crate) async fn reserve(
        self: &Arc<Self>,
        most: usize,
        fetch: impl Future<Output = Result<Option<Vec<T>>>>,
    ) -> Option<Reservation<T>> {
        let _fetching = self.fetching.lock().await;
        let mut fetch = pin!(fetch);
        let mut has_ended = false;
        loop {
            let released = self.released.notified();
            {
                let mut state = self.state.lock();
                if state.has_spare() {
                    return Some(self.reservation(&mut state, most));
                }
                // Report the end of the stream only after the last notice: a dropped reservation
                // gives its notice back.
                if has_ended && (state.reserved == 0 || state.is_cancelled) {
                    return None;
                }
            }
            let fetched = tokio::select! {
                biased;
                () = released => continue,
                fetched = &mut fetch, if !has_ended => fetched,
            };
            let mut state = self.state.lock();
            match fetched {
                Ok(Some(batch)) => state.notices.extend(batch.into_iter().map(Ok)),
                Err(error) => state.notices.push_back(Err(error)),
                Ok(None) => {
                    has_ended = true;
                    continue;
                }
            }
            return Some(self.reservation(&mut state, most));
        }
    }

    /// Takes a notice that was fetched earlier, if there is one.
    pub(crate) fn try_take(&self) -> Result<Option<T>> {
        let mut state = self.state.lock();
        let spare = state.has_spare().then(|| state.notices.pop_front());
        spare.flatten().transpose()
    }

    /// Drops the notices that are not reserved.
    pub(crate) fn cancel(&self) {
        let mut state = self.state.lock();
        state.is_cancelled = true;
        let reserved = state.reserved;
        state.notices.truncate(reserved);
        drop(state);
        self.released.notify_waiters();
    }

    fn reservation(self: &Arc<Self>, state: &mut Prefetched<T>, most: usize) -> Reservation<T> {
        state.reserved += 1;
        debug_assert!(
            state.reserved <= state.notices.len(),
            "two calls have reserved one notice"
        );
        Reservation {
            prefetch: Some(self.clone()),
            most,
            here: ProcessLocal::new(()),
        }
    }
}

impl<T> Prefetched<T> {
    fn has_spare(&self) -> bool {
        !self.is_cancelled && self.notices.len() > self.reserved
    }
}

impl<T> Reservation<T> {
    /// Takes the oldest notice.
    ///
    /// # Errors
    /// The stream's error, if that comes next.
    pub fn first(mut self) -> Result<T> {
        self.most = 1;
        Ok(self.batch()?.pop().expect("a batch is not empty"))
    }

    /// Takes the notices up to the next error, but leaves one for each other reservation.
    ///
    /// # Errors
    /// The stream's error, if that comes next.
    pub fn batch(mut self) -> Result<Vec<T>> {
        let prefetch = self.prefetch.take().expect("it is used only once");
        let mut state = prefetch.state.lock();
        state.reserved -= 1;
        let most = self.most.min(state.notices.len() - state.reserved);
        let sound = state.notices.iter().take(most).take_while(|it| it.is_ok());
        let count = sound.count().max(1);
        let batch = state.notices.drain(..count).collect();
        drop(state);
        prefetch.released.notify_waiters();
        batch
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
    use std::future::{pending, ready};

    use futures::FutureExt as _;

    use super::*;
    use crate::error::Error;

    fn fetched(prefetch: &Arc<Prefetch<u8>>, result: Result<Vec<u8>>) -> Reservation<u8> {
        reserved(prefetch.reserve(3, ready(result.map(Some))))
    }

    fn reserved(reserving: impl Future<Output = Option<Reservation<u8>>>) -> Reservation<u8> {
        let reserved = reserving.now_or_never().expect("it does not wait");
        reserved.expect("there is a notice")
    }

    #[test]
    fn a_reservation_that_is_dropped_wakes_the_next_reader() {
        let prefetch = Prefetch::new();
        let crossed = fetched(&prefetch, Ok(vec![1]));
        let mut next = pin!(prefetch.reserve(3, pending()));
        assert!(next.as_mut().now_or_never().is_none());
        drop(crossed);
        assert_eq!(reserved(next).batch().ok(), Some(vec![1]));
    }

    #[test]
    fn notices_keep_their_order_and_every_reservation_gets_one() {
        let prefetch = Prefetch::new();
        let earlier = fetched(&prefetch, Ok(vec![1]));
        let later = fetched(&prefetch, Ok(vec![2, 3]));
        assert_eq!(later.batch().ok(), Some(vec![1, 2]));
        assert_eq!(prefetch.try_take().ok(), Some(None));
        assert_eq!(earlier.first().ok(), Some(3));
    }

    #[test]
    fn a_batch_keeps_the_limit_of_its_own_call() {
        let prefetch = Prefetch::new();
        drop(fetched(&prefetch, Ok(vec![1, 2, 3])));
        let next = reserved(prefetch.reserve(2, pending()));
        assert_eq!(next.batch().ok(), Some(vec![1, 2]));
    }

    #[test]
    fn neither_an_error_nor_the_end_overtakes_a_reserved_notice() {
        let prefetch = Prefetch::new();
        let crossed = [Ok(vec![1]), Err(Error::closed())].map(|it| fetched(&prefetch, it));
        let mut next = pin!(prefetch.reserve(3, ready(Ok(None))));
        assert!(next.as_mut().now_or_never().is_none());
        drop(crossed);
        assert_eq!(reserved(next).batch().ok(), Some(vec![1]));
        assert!(prefetch.try_take().is_err());
        let end = prefetch.reserve(3, ready(Ok(None))).now_or_never();
        assert!(matches!(end, Some(None)));
    }

    #[test]
    fn a_cancellation_keeps_only_what_is_reserved() {
        let prefetch = Prefetch::new();
        let reservation = fetched(&prefetch, Ok(vec![1, 2]));
        prefetch.cancel();
        assert_eq!(prefetch.try_take().ok(), Some(None));
        assert_eq!(reservation.batch().ok(), Some(vec![1]));
    }
}
