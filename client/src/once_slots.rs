//! The slots of exactly-once transactions: which are free, and the session whose lease they are attached to.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::{Mutex as AsyncMutex, OwnedSemaphorePermit, Semaphore};

use crate::channel::Boxed;
use crate::error::Result;
use crate::mutex::Mutex;
use crate::session::task::SessionHandle;

/// The most concurrent transactions for each client and namespace, and so the most slot keys. Others wait.
const MAX_SLOTS: usize = 64;
/// The prefix of the slots in the client's namespace.
const PREFIX: &str = "__once/";

/// The slots of a client, by namespace.
#[derive(Default)]
pub(crate) struct Slots(Mutex<HashMap<Bytes, Arc<Pool>>>);

/// The slots of one namespace.
struct Pool {
    permits: Arc<Semaphore>,
    /// Held while a session is being started; other callers wait for it.
    starting: AsyncMutex<()>,
    state: Mutex<PoolState>,
}

#[derive(Default)]
struct PoolState {
    /// The session whose lease the slots are attached to. It is not shared with locks, because it is abandoned when a
    /// slot is missing.
    session: Option<Arc<SessionHandle>>,
    free: FreeSlots,
}

/// The unused slots of a lease.
#[derive(Default)]
struct FreeSlots {
    lease: i64,
    /// Unused slots, and whether their keys certainly exist.
    slots: Vec<(u32, bool)>,
    /// The number of slots.
    count: u32,
    /// The number of the latest transaction.
    latest: u64,
}

/// A slot reserved for one transaction until it is dropped.
pub(crate) struct Slot {
    pool: Arc<Pool>,
    session: Arc<SessionHandle>,
    pub(crate) key: SlotKey,
    _permit: OwnedSemaphorePermit,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SlotKey {
    pub(crate) lease: i64,
    slot: u32,
    /// The key certainly exists, unless the lease has expired.
    pub(crate) exists: bool,
    pub(crate) number: u64,
}

impl Slots {
    /// Waits for a free slot of the namespace. `start_session` is called if the slots need a new lease.
    ///
    /// # Errors
    /// The session could not be started. Only the grant of its lease was sent.
    pub(crate) async fn reserve<'a>(
        &self,
        namespace: Bytes,
        start_session: impl Fn() -> Boxed<'a, Result<Arc<SessionHandle>>>,
    ) -> Result<Slot> {
        let pool = self.pool(namespace);
        let permit = pool.permits.clone().acquire_owned().await;
        let permit = permit.expect("the semaphore is never closed");
        let (session, key) = pool.reserve(start_session).await?;
        Ok(Slot {
            pool,
            session,
            key,
            _permit: permit,
        })
    }

    fn pool(&self, namespace: Bytes) -> Arc<Pool> {
        let mut pools = self.0.lock();
        let pool = pools.entry(namespace).or_insert_with(|| {
            Arc::new(Pool {
                permits: Arc::new(Semaphore::new(MAX_SLOTS)),
                starting: AsyncMutex::default(),
                state: Mutex::default(),
            })
        });
        pool.clone()
    }
}

impl Pool {
    async fn reserve<'a>(
        &self,
        start_session: impl Fn() -> Boxed<'a, Result<Arc<SessionHandle>>>,
    ) -> Result<(Arc<SessionHandle>, SlotKey)> {
        if let Some(key) = self.take() {
            return Ok(key);
        }
        let _starting = self.starting.lock().await;
        loop {
            if let Some(key) = self.take() {
                return Ok(key);
            }
            let session = start_session().await?;
            let mut state = self.state.lock();
            state.free = FreeSlots {
                lease: session.validity().lease(),
                ..FreeSlots::default()
            };
            state.session = Some(session);
        }
    }

    /// Reserves a slot if there is a usable session.
    fn take(&self) -> Option<(Arc<SessionHandle>, SlotKey)> {
        let mut state = self.state.lock();
        let session = state.session.as_ref()?;
        session.usable().ok()?;
        let session = session.clone();
        Some((session, state.free.take()))
    }

    /// A slot's key is missing, so abandon the session and start another one.
    fn abandon_session(&self, session: &Arc<SessionHandle>) {
        let mut state = self.state.lock();
        if state
            .session
            .as_ref()
            .is_some_and(|now| Arc::ptr_eq(now, session))
        {
            state.session = None;
        }
    }
}

impl FreeSlots {
    fn take(&mut self) -> SlotKey {
        self.latest += 1;
        let (slot, exists) = self.slots.pop().unwrap_or_else(|| {
            self.count += 1;
            (self.count - 1, false)
        });
        SlotKey {
            lease: self.lease,
            slot,
            exists,
            number: self.latest,
        }
    }

    fn release(&mut self, key: SlotKey) {
        if self.lease == key.lease {
            self.slots.push((key.slot, key.exists));
        }
    }
}

impl Slot {
    pub(crate) fn abandon_session(&self) {
        self.pool.abandon_session(&self.session);
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.pool.state.lock().free.release(self.key);
    }
}

impl SlotKey {
    pub(crate) fn name(&self) -> Bytes {
        format!("{PREFIX}{:x}/{:x}", self.lease, self.slot).into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slots_are_reused_with_higher_numbers_within_a_lease() {
        let mut free = FreeSlots {
            lease: 7,
            ..FreeSlots::default()
        };
        let (first, mut second) = (free.take(), free.take());
        assert_eq!(
            [first, second].map(|key| (key.name(), key.number)),
            [("__once/7/0".into(), 1), ("__once/7/1".into(), 2)]
        );
        second.exists = true;
        free.release(second);
        let again = free.take();
        assert_eq!((again.slot, again.number, again.exists), (1, 3, true));
        // A slot of another lease is not reused.
        free.release(SlotKey { lease: 6, ..first });
        assert_eq!(free.take().slot, 2);
    }
}
