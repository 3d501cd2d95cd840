//! One part of the budget: a number of bytes that threads take and give back. Waiting takers are
//! served in order.
//!
//! The first taker in the queue may wait long, for memory that a slow client holds. So later takers
//! that fit overtake it, as long as they cannot starve it.

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::task::{Context, Poll};

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::oneshot;

/// A pool with at most this fraction in use grants any size, so that small holders cannot starve
/// the largest taker.
const NEARLY_EMPTY: usize = 8;

/// A limited number of bytes. Its clones share them.
#[derive(Clone, Debug)]
pub struct Pool(Arc<Counts>);

#[derive(Debug, Default)]
struct Counts {
    limit_bytes: usize,
    /// The sizes and `waiting` change only under this lock.
    queue: Mutex<Queue>,
    used_bytes: AtomicUsize,
    /// The part of `used_bytes` whose takers have overtaken another one.
    overtaking_bytes: AtomicUsize,
    /// The part of `overtaking_bytes` that was granted [`Grant::FromReserve`].
    reserve_bytes: AtomicUsize,
    waiting: AtomicUsize,
    refusals: AtomicU64,
    stalls: AtomicU64,
}

type Queue = VecDeque<(usize, oneshot::Sender<Share>)>;

/// Bytes of a pool. Dropping it gives them back.
#[derive(Debug)]
pub struct Share {
    pool: Pool,
    bytes: usize,
    grant: Grant,
}

/// How a taker got its share.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Grant {
    InTurn,
    /// It overtook a taker that could not have been served anyway.
    Ahead,
    /// It overtook a taker that waits only for other overtakers. These shares never exceed a nearly
    /// empty pool, which grants any size.
    FromReserve,
}

/// A place in the queue of a pool. Dropping it leaves the queue.
#[derive(Debug)]
pub struct Reservation {
    pool: Pool,
    granted: oneshot::Receiver<Share>,
}

impl Pool {
    pub(crate) fn new(limit_bytes: usize) -> Self {
        Self(Arc::new(Counts {
            limit_bytes,
            ..Counts::default()
        }))
    }

    /// Takes `bytes` if that needs no wait.
    pub(crate) fn try_take(&self, bytes: usize) -> Option<Share> {
        let queue = self.0.queue.lock();
        let first_bytes = queue.front().map(|(bytes, _)| *bytes);
        Some(self.share(bytes, self.grant(bytes, first_bytes)?))
    }

    /// Joins the queue for `bytes`.
    pub(crate) fn take(&self, bytes: usize) -> Reservation {
        let (grant, granted) = oneshot::channel();
        let mut queue = self.0.queue.lock();
        queue.push_back((bytes, grant));
        self.serve(queue);
        Reservation {
            pool: self.clone(),
            granted,
        }
    }

    /// Counts `bytes` that are in memory already, even beyond the limit.
    pub(crate) fn charge(&self, bytes: usize) -> Share {
        let _queue = self.0.queue.lock();
        self.share(bytes, Grant::InTurn)
    }

    /// Counts `message` until its last slice is dropped.
    pub(crate) fn count(&self, message: Bytes) -> Bytes {
        self.charge(message.len()).attach(message)
    }

    /// Whether a taker waits, or the limit is exceeded.
    pub(crate) fn is_short(&self) -> bool {
        self.waiting() > 0 || self.is_exceeded()
    }

    pub(crate) fn is_exceeded(&self) -> bool {
        self.used_bytes() > self.limit_bytes()
    }

    pub(crate) fn limit_bytes(&self) -> usize {
        self.0.limit_bytes
    }

    pub(crate) fn used_bytes(&self) -> usize {
        self.0.used_bytes.load(Relaxed)
    }

    /// The takers in the queue.
    pub(crate) fn waiting(&self) -> usize {
        self.0.waiting.load(Relaxed)
    }

    /// The calls and watchers that were refused because of this pool.
    pub(crate) fn refusals(&self) -> u64 {
        self.0.refusals.load(Relaxed)
    }

    /// The calls and connections that were ended because they had stalled while this pool was
    /// short.
    pub(crate) fn stalls(&self) -> u64 {
        self.0.stalls.load(Relaxed)
    }

    pub(crate) fn count_refusal(&self) {
        self.0.refusals.fetch_add(1, Relaxed);
    }

    pub(super) fn count_stall(&self) {
        self.0.stalls.fetch_add(1, Relaxed);
    }

    /// How `bytes` can be granted now, while the first taker in the queue waits for `first_bytes`.
    fn grant(&self, bytes: usize, first_bytes: Option<usize>) -> Option<Grant> {
        let (used, overtaking) = (self.used_bytes(), self.0.overtaking_bytes.load(Relaxed));
        let reserved = self.0.reserve_bytes.load(Relaxed).saturating_add(bytes);
        match first_bytes {
            _ if !self.fits(bytes, used) => None,
            None => Some(Grant::InTurn),
            Some(first_bytes) if !self.fits(first_bytes, used - overtaking) => Some(Grant::Ahead),
            Some(_) => {
                (reserved <= self.limit_bytes() / NEARLY_EMPTY).then_some(Grant::FromReserve)
            }
        }
    }

    fn fits(&self, bytes: usize, used_bytes: usize) -> bool {
        let limit = self.limit_bytes();
        used_bytes.saturating_add(bytes) <= limit || used_bytes <= limit / NEARLY_EMPTY
    }

    fn share(&self, bytes: usize, grant: Grant) -> Share {
        let mut share = Share {
            pool: self.clone(),
            bytes: 0,
            grant,
        };
        share.set_bytes(bytes);
        share
    }

    /// Grants what the takers in the queue may have.
    fn serve(&self, mut queue: MutexGuard<'_, Queue>) {
        let mut grants = Vec::new();
        let (mut at, mut first_bytes) = (0, None);
        while let Some((bytes, grant)) = queue.get(at) {
            if grant.is_closed() {
                queue.remove(at);
            } else if let Some(how) = self.grant(*bytes, first_bytes) {
                let taker = queue.remove(at);
                grants.extend(taker.map(|(bytes, grant)| (grant, self.share(bytes, how))));
            } else {
                first_bytes = first_bytes.or(Some(*bytes));
                at += 1;
            }
        }
        self.0.waiting.store(queue.len(), Relaxed);
        // A share that its taker no longer wants is dropped here, which takes the lock.
        drop(queue);
        for (grant, share) in grants {
            grant.send(share).ok();
        }
    }
}

impl Share {
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Changes the size, even beyond the pool's limit.
    pub(crate) fn resize(&mut self, bytes: usize) {
        if bytes == self.bytes {
            return;
        }
        let pool = self.pool.clone();
        let queue = pool.0.queue.lock();
        self.set_bytes(bytes);
        pool.serve(queue);
    }

    pub(crate) fn is_of(&self, pool: &Pool) -> bool {
        Arc::ptr_eq(&self.pool.0, &pool.0)
    }

    /// The caller holds the lock of the queue.
    fn set_bytes(&mut self, bytes: usize) {
        let (counts, before) = (&self.pool.0, std::mem::replace(&mut self.bytes, bytes));
        let update =
            |count: &AtomicUsize| count.store(count.load(Relaxed) - before + bytes, Relaxed);
        update(&counts.used_bytes);
        if self.grant != Grant::InTurn {
            update(&counts.overtaking_bytes);
        }
        if self.grant == Grant::FromReserve {
            update(&counts.reserve_bytes);
        }
    }

    /// Resizes the share to `message`, and keeps it until the last slice of the message is dropped.
    pub(crate) fn attach(mut self, message: Bytes) -> Bytes {
        struct Counted {
            message: Bytes,
            _share: Share,
        }
        impl AsRef<[u8]> for Counted {
            fn as_ref(&self) -> &[u8] {
                &self.message
            }
        }
        self.resize(message.len());
        Bytes::from_owner(Counted {
            message,
            _share: self,
        })
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.resize(0);
    }
}

impl Future for Reservation {
    type Output = Share;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Share> {
        let granted = Pin::new(&mut self.granted).poll(cx);
        granted.map(|share| share.expect("the queue drops only takers that have left"))
    }
}

impl Drop for Reservation {
    /// The takers behind this one may fit.
    fn drop(&mut self) {
        self.granted.close();
        self.pool.serve(self.pool.0.queue.lock());
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    fn granted(reservation: &mut Reservation) -> Option<Share> {
        reservation.now_or_never()
    }

    #[test]
    fn takers_that_do_not_fit_are_served_in_order() {
        let pool = Pool::new(100);
        let held = pool.try_take(60).expect("free");
        let (mut first, mut second) = (pool.take(90), pool.take(50));
        assert!(pool.is_short());
        drop(held);
        let first = granted(&mut first).expect("the first in the queue");
        assert!(granted(&mut second).is_none());
        drop(first);
        assert!(granted(&mut second).is_some());
        assert_eq!((pool.used_bytes(), pool.is_short()), (0, false));
    }

    #[test]
    fn takers_that_fit_overtake_a_waiting_one_but_cannot_starve_it() {
        let pool = Pool::new(100);
        let slow = pool.try_take(40).expect("free");
        let mut large = pool.take(95);
        let medium = granted(&mut pool.take(30)).expect("it fits beside the slow one");
        let _small = pool.try_take(5).expect("it fits too");
        drop(slow);
        assert!(pool.try_take(30).is_none() && granted(&mut large).is_none());
        assert!(
            pool.try_take(5).is_some(),
            "a slow overtaker blocks no small taker"
        );
        drop(medium);
        assert!(granted(&mut large).is_some());
    }

    #[test]
    fn a_taker_that_leaves_blocks_no_other_and_keeps_nothing() {
        let pool = Pool::new(100);
        let _held = pool.charge(60);
        let (large, small) = (pool.take(90), pool.take(20));
        drop(large);
        assert_eq!(pool.used_bytes(), 80);
        drop(small);
        assert_eq!(pool.used_bytes(), 60);
    }

    #[test]
    fn a_nearly_empty_pool_grants_more_than_its_limit_to_one_taker() {
        let pool = Pool::new(100);
        let _small = pool.charge(5);
        let _huge = pool.try_take(300).expect("nearly empty");
        assert!(pool.is_exceeded() && pool.try_take(1).is_none());
    }

    #[test]
    fn a_message_is_counted_until_its_last_slice_is_dropped() {
        let pool = Pool::new(100);
        let slice = pool.count(vec![7; 50].into()).slice(..1);
        assert_eq!(pool.used_bytes(), 50);
        drop(slice);
        assert_eq!(pool.used_bytes(), 0);
    }
}
