//! The value of a key in a lock's queue: which process created it, and how it shares the lock. Go's
//! mutex leaves the value empty, and a candidate of an election puts its own text there. The key's
//! lease indicates whether an operator is taking the lock away.

use std::num::NonZeroU32;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::client::Client;
use crate::process::Process;

/// The ids of the leases of handovers count from here. The web UI has the same number.
const HANDOVER_LEASES: i64 = 0x7e1e_a5ed_0000_0000;

/// The value, stored as JSON.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct EntryValue {
    #[serde(flatten)]
    pub process: Process,
    /// Not written for a lock with one holder.
    #[serde(default, skip_serializing_if = "Sharing::is_exclusive")]
    pub sharing: Sharing,
}

/// Which other entries may hold the lock at the same time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Sharing {
    /// None.
    #[default]
    Exclusive,
    /// Those of a semaphore with this number of permits.
    Permits(NonZeroU32),
    /// The readers of a reader-writer lock.
    Read,
    /// None, and the lock has readers too.
    Write,
}

impl Sharing {
    /// How many holders there may be. `None` for any number of readers.
    pub(super) fn permits(self) -> Option<usize> {
        match self {
            Sharing::Exclusive | Sharing::Write => Some(1),
            Sharing::Permits(permits) => Some(permits.get() as usize),
            Sharing::Read => None,
        }
    }

    fn is_exclusive(&self) -> bool {
        *self == Sharing::Exclusive
    }
}

impl EntryValue {
    /// `None` if another kind of client wrote the value.
    pub(crate) fn read(value: &[u8]) -> Option<EntryValue> {
        serde_json::from_slice(value).ok()
    }
}

/// The number of holders that the entry with this value allows. `None` if the value does not state
/// it.
pub(super) fn stated_permits(value: &[u8]) -> Option<usize> {
    EntryValue::read(value)?.sharing.permits()
}

/// The id of the lease to which an operator moves the key with this create revision. It follows
/// from the key, so that the holder and the lists recognise a handover without a further request.
pub(super) fn handover_lease(create_revision: i64) -> i64 {
    HANDOVER_LEASES.saturating_add(create_revision)
}

/// The value for a key that this process adds to a queue.
pub(crate) fn value(client: &Client, sharing: Sharing) -> Bytes {
    let process = client.process();
    let value = EntryValue { process, sharing };
    let json = serde_json::to_vec(&value);
    json.expect("texts and numbers are JSON").into()
}
