//! One part of the budget: a number of bytes that threads take and give back. Waiting takers are served in order.

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::task::{Context, Poll};

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::oneshot;

/// A pool with at most this fraction in use grants any size, so that small holders cannot starve the largest taker.
const NEARLY_EMPTY: usize = 8;

/// A limited number of bytes. Its clones share them.
#[derive(Clone, Debug)]
pub struct Pool(Arc<Counts>);

#[derive(Debug, Default)]
struct Counts {
    limit_bytes: usize,
    /// `used_bytes` and `waiting` change only under this lock.
    queue: Mutex<Queue>,
    used_bytes: AtomicUsize,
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

    /// Takes `bytes` if they are free and no other taker waits.
    pub(crate) fn try_take(&self, bytes: usize) -> Option<Share> {
        let queue = self.0.queue.lock();
        (queue.is_empty() && self.fits(bytes)).then(|| self.share(bytes))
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
        self.share(bytes)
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

    /// The calls and connections that were ended because they had stalled while this pool was short.
    pub(crate) fn stalls(&self) -> u64 {
        self.0.stalls.load(Relaxed)
    }

    pub(crate) fn count_refusal(&self) {
        self.0.refusals.fetch_add(1, Relaxed);
    }

    pub(super) fn count_stall(&self) {
        self.0.stalls.fetch_add(1, Relaxed);
    }

    fn fits(&self, bytes: usize) -> bool {
        let (used, limit) = (self.used_bytes(), self.limit_bytes());
        used.saturating_add(bytes) <= limit || used <= limit / NEARLY_EMPTY
    }

    fn share(&self, bytes: usize) -> Share {
        self.0.used_bytes.fetch_add(bytes, Relaxed);
        Share {
            pool: self.clone(),
            bytes,
        }
    }

    /// Grants what fits at the head of the queue.
    fn serve(&self, mut queue: MutexGuard<'_, Queue>) {
        let mut grants = Vec::new();
        while let Some((bytes, grant)) = queue.pop_front() {
            if grant.is_closed() {
                continue;
            }
            if !self.fits(bytes) {
                queue.push_front((bytes, grant));
                break;
            }
            grants.push((grant, self.share(bytes)));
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
        let counts = &self.pool.0;
        let queue = counts.queue.lock();
        let used_bytes = self.pool.used_bytes() - self.bytes + bytes;
        counts.used_bytes.store(used_bytes, Relaxed);
        self.bytes = bytes;
        self.pool.serve(queue);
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
    fn takers_are_served_in_order_and_none_passes_the_queue() {
        let pool = Pool::new(100);
        let held = pool.try_take(60).expect("free");
        let (mut large, mut small) = (pool.take(90), pool.take(20));
        assert!(granted(&mut small).is_none() && pool.try_take(1).is_none());
        assert!(pool.is_short());
        drop(held);
        let large = granted(&mut large).expect("the first in the queue");
        assert!(granted(&mut small).is_none());
        drop(large);
        assert!(granted(&mut small).is_some());
        assert_eq!((pool.used_bytes(), pool.is_short()), (0, false));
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
