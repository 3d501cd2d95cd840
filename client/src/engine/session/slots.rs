//! The slots of exactly-once transactions that are attached to one session, and which are free.

use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::types::mutex::Mutex;

/// The most concurrent transactions for each client and namespace, and so the most slot keys.
/// Others wait.
const MAX_SLOTS: usize = 64;
/// The prefix of the slots in the client's namespace.
const PREFIX: &str = "__once/";

/// The slots of a session.
pub(crate) struct Slots {
    permits: Arc<Semaphore>,
    free: Mutex<FreeSlots>,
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

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SlotKey {
    pub(crate) lease: i64,
    slot: u32,
    /// The key certainly exists, unless the lease has expired.
    pub(crate) exists: bool,
    pub(crate) number: u64,
}

impl Slots {
    pub(super) fn new(lease: i64) -> Slots {
        Slots {
            permits: Arc::new(Semaphore::new(MAX_SLOTS)),
            free: Mutex::new(FreeSlots {
                lease,
                ..FreeSlots::default()
            }),
        }
    }

    /// Waits for a free slot. Release it before dropping the permit.
    pub(crate) async fn reserve(&self) -> (SlotKey, OwnedSemaphorePermit) {
        let permit = self.permits.clone().acquire_owned().await;
        let permit = permit.expect("the semaphore is never closed");
        (self.free.lock().take(), permit)
    }

    pub(crate) fn release(&self, key: SlotKey) {
        self.free.lock().release(key);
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
        self.slots.push((key.slot, key.exists));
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
        assert_eq!(free.take().slot, 2);
    }
}
