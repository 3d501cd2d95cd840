//! The replicated part of leases: which exist, their time to live and their keys.
//!
//! The applier writes it; services read it. It knows no deadlines: the leader decides that a lease
//! has expired, and proposes its revocation.
//!
//! ```text
//! table LEASE   key:   lease id, 8 bytes, big endian
//!               value: version 1, 1 byte | time to live in seconds, 8 bytes, big endian
//!                      version 2: the same | remaining seconds at the last checkpoint, 8 bytes, big endian
//! table ENDING_LEASE   key:   lease id, 8 bytes, big endian
//!                      value: 1, the version
//! ```
//! A lease is *ending* after writes were lost. Its holder may rely on a key that is gone, so it is
//! not renewed any more.
//!
//! The keys of a lease are not stored here. Each key contains its lease, so the lists are rebuilt
//! from the keys at start.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use bytes::Bytes;
use keystead_mvcc::{Meta, Read, Store, Table, Writer};
use keystead_proto::etcdserverpb::{
    LeaseCheckpoint, LeaseCheckpointRequest, LeaseGrantRequest, LeaseGrantResponse,
    LeaseRevokeRequest, LeaseRevokeResponse,
};
use parking_lot::RwLock;

use crate::header::header;
use crate::table::{ENDING_LEASE, LEASE, MalformedEntry};
use crate::{OpenError, Refusal};

/// The versions of a value: without a checkpoint, and with one.
const PLAIN: u8 = 1;
const WITH_CHECKPOINT: u8 = 2;
/// The value of an ending lease's entry: only its version.
const ENDING: &[u8] = &[1];

/// Keys that are copied before the lock is released, because the applier waits for it.
const KEYS_PER_LOCK: usize = 256;

/// What every member knows about a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaseInfo {
    /// The time to live, from each grant or renewal on.
    pub ttl_secs: i64,
    /// The remaining time at the last checkpoint, with which a new leader continues. `None` if
    /// there was no checkpoint since the last renewal.
    pub remaining_secs: Option<i64>,
}

impl LeaseInfo {
    /// A newly granted lease.
    pub const fn granted(ttl_secs: i64) -> Self {
        Self {
            ttl_secs,
            remaining_secs: None,
        }
    }
}

/// A change of a lease, for the component that tracks deadlines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaseChange {
    /// A lease was granted.
    Granted {
        /// Its id.
        id: i64,
        /// Its time to live, from each renewal on.
        ttl_secs: i64,
    },
    /// The checkpoint of a lease was written or removed.
    Checkpointed {
        /// Its id.
        id: i64,
        /// The remaining time for a new leader. `None` for the whole time to live.
        remaining_secs: Option<i64>,
    },
    /// A lease was revoked and its keys were deleted.
    Revoked {
        /// Its id.
        id: i64,
    },
}

/// The leases, by id. Only the applier changes them. Services may see a change shortly before the
/// revision that it belongs to.
pub(crate) struct LeaseTable {
    leases: RwLock<BTreeMap<i64, Lease>>,
    keys_per_lock: usize,
}

struct Lease {
    info: LeaseInfo,
    keys: BTreeSet<Box<[u8]>>,
    is_ending: bool,
}

impl Lease {
    fn new(info: LeaseInfo) -> Self {
        Self {
            info,
            keys: BTreeSet::new(),
            is_ending: false,
        }
    }
}

impl LeaseTable {
    /// Replaces all leases.
    pub(crate) fn replace(&self, other: Self) {
        *self.leases.write() = other.leases.into_inner();
    }

    /// Reads the leases of a store, and their keys.
    pub(crate) fn load(store: &Store) -> Result<Self, OpenError> {
        let mut leases = BTreeMap::new();
        for (key, value) in store.table(LEASE)? {
            let (id, info) = decode_entry(&key, &value)?;
            leases.insert(id, Lease::new(info));
        }
        for (key, value) in store.table(ENDING_LEASE)? {
            let id = <[u8; 8]>::try_from(&key[..]).map(i64::from_be_bytes);
            match id.ok().and_then(|id| leases.get_mut(&id)) {
                Some(lease) if value == ENDING => lease.is_ending = true,
                _ => return Err(MalformedEntry::new(ENDING_LEASE, &key).into()),
            }
        }
        if !leases.is_empty() {
            store.metas_in(b"\0", b"\0", &mut |key, meta| {
                if let Some(lease) = leases.get_mut(&meta.lease) {
                    lease.keys.insert(key.into());
                }
                true
            })?;
        }
        Ok(Self {
            leases: RwLock::new(leases),
            keys_per_lock: store.options().chunk_size(KEYS_PER_LOCK),
        })
    }

    pub(crate) fn get(&self, id: i64) -> Option<LeaseInfo> {
        self.leases.read().get(&id).map(|lease| lease.info)
    }

    pub(crate) fn is_ending(&self, id: i64) -> bool {
        self.leases
            .read()
            .get(&id)
            .is_some_and(|lease| lease.is_ending)
    }

    /// The keys of a lease, in order. Empty if the lease does not exist. Keys that change while
    /// this runs may or may not be included.
    pub(crate) fn keys(&self, id: i64) -> Vec<Bytes> {
        let mut keys = Vec::new();
        loop {
            let some = self.keys_after(id, keys.last());
            if some.is_empty() {
                return keys;
            }
            keys.extend(some);
        }
    }

    /// The next keys of a lease after `after`, at most `KEYS_PER_LOCK`.
    pub(crate) fn keys_after(&self, id: i64, after: Option<&Bytes>) -> Vec<Bytes> {
        let from = after.map_or(Bound::Unbounded, |key| Bound::Excluded(&key[..]));
        let leases = self.leases.read();
        let keys = leases.get(&id).map(|lease| &lease.keys);
        keys.into_iter()
            .flat_map(|keys| keys.range::<[u8], _>((from, Bound::Unbounded)))
            .take(self.keys_per_lock)
            .map(|key| Bytes::copy_from_slice(key))
            .collect()
    }

    /// The first key of a lease that is not below `from`.
    pub(crate) fn first_key_from(&self, id: i64, from: &[u8]) -> Option<Bytes> {
        let leases = self.leases.read();
        let later = (Bound::Included(from), Bound::Unbounded);
        let key = leases.get(&id)?.keys.range::<[u8], _>(later).next()?;
        Some(Bytes::copy_from_slice(key))
    }

    /// The number of keys of a lease.
    pub(crate) fn key_count(&self, id: i64) -> u64 {
        let leases = self.leases.read();
        leases.get(&id).map_or(0, |lease| lease.keys.len() as u64)
    }

    /// The number of leases.
    pub(crate) fn count(&self) -> u64 {
        self.leases.read().len() as u64
    }

    /// All leases, by id.
    pub(crate) fn all(&self) -> Vec<(i64, LeaseInfo)> {
        self.leases
            .read()
            .iter()
            .map(|(id, lease)| (*id, lease.info))
            .collect()
    }

    /// Moves a key from the lease `from` to the lease `to`; 0 stands for no lease. Takes no lock if
    /// both are the same.
    pub(crate) fn move_key(&self, key: &[u8], from: i64, to: i64) {
        if from == to {
            return;
        }
        let mut leases = self.leases.write();
        if let Some(lease) = leases.get_mut(&from) {
            lease.keys.remove(key);
        }
        if let Some(lease) = leases.get_mut(&to) {
            lease.keys.insert(key.into());
        }
    }

    /// Removes a deleted key from its lease.
    pub(crate) fn detach(&self, key: &[u8], deleted: &Meta) {
        self.move_key(key, deleted.lease, 0);
    }

    /// Adds a lease. If it exists, it keeps its keys.
    fn insert(&self, id: i64, info: LeaseInfo) {
        self.leases
            .write()
            .entry(id)
            .or_insert(Lease::new(info))
            .info = info;
    }

    /// Sets the remaining time of a lease. Returns the updated lease.
    fn set_remaining(&self, id: i64, remaining_secs: Option<i64>) -> Option<LeaseInfo> {
        let mut leases = self.leases.write();
        let info = &mut leases.get_mut(&id)?.info;
        info.remaining_secs = remaining_secs;
        Some(*info)
    }

    fn remove(&self, id: i64) {
        let removed = self.leases.write().remove(&id);
        // The keys are freed after the lock is released, because there may be many.
        drop(removed);
    }
}

/// Grants a lease. The server must have chosen its id and raised its time to live to the minimum
/// before the proposal.
pub(crate) fn grant(
    writer: &mut Writer,
    lease_table: &LeaseTable,
    request: &LeaseGrantRequest,
) -> Result<LeaseGrantResponse, Refusal> {
    if request.id == 0 {
        return Err(Refusal::LeaseNotFound);
    }
    if lease_table.get(request.id).is_some() {
        return Err(Refusal::LeaseExists);
    }
    let info = LeaseInfo::granted(request.ttl);
    lease_table.insert(request.id, info);
    writer.set(LEASE, &request.id.to_be_bytes(), Some(&encode(info)));
    let header = Some(header(writer.revision()));
    Ok(LeaseGrantResponse {
        header,
        id: request.id,
        ttl: request.ttl,
        ..Default::default()
    })
}

/// Revokes a lease and deletes its keys, in order and in one revision. A lease without keys uses no
/// revision.
pub(crate) fn revoke(
    writer: &mut Writer,
    lease_table: &LeaseTable,
    request: &LeaseRevokeRequest,
) -> Result<LeaseRevokeResponse, Refusal> {
    if lease_table.get(request.id).is_none() {
        return Err(Refusal::LeaseNotFound);
    }
    unstore(writer, lease_table, request.id);
    let mut txn = writer.begin();
    let mut keys = lease_table.keys_after(request.id, None);
    while let Some(last) = keys.last() {
        for key in &keys {
            txn.delete_range(key, b"", &mut |_, _| ());
        }
        keys = lease_table.keys_after(request.id, Some(last));
    }
    lease_table.remove(request.id);
    Ok(LeaseRevokeResponse {
        header: Some(header(txn.finish())),
    })
}

/// Stores the remaining time of leases, for the next leader. A remaining time of 0 stands for the
/// whole time to live. Leases that no longer exist are skipped.
pub(crate) fn checkpoint(
    writer: &mut Writer,
    lease_table: &LeaseTable,
    request: &LeaseCheckpointRequest,
    changes: &mut Vec<LeaseChange>,
) {
    for checkpoint in &request.checkpoints {
        let id = checkpoint.id;
        let remaining_secs = Some(checkpoint.remaining_ttl).filter(|secs| *secs > 0);
        if let Some(info) = lease_table.set_remaining(id, remaining_secs) {
            writer.set(LEASE, &id.to_be_bytes(), Some(&encode(info)));
            changes.push(LeaseChange::Checkpointed { id, remaining_secs });
        }
    }
}

/// Removes all checkpoints, so that every lease has its whole time to live.
pub(crate) fn clear_checkpoints(
    writer: &mut Writer,
    lease_table: &LeaseTable,
    changes: &mut Vec<LeaseChange>,
) {
    let leases = lease_table.all().into_iter();
    let checkpoints = leases
        .filter(|(_, info)| info.remaining_secs.is_some())
        .map(|(id, _)| LeaseCheckpoint {
            id,
            remaining_ttl: 0,
        })
        .collect();
    checkpoint(
        writer,
        lease_table,
        &LeaseCheckpointRequest { checkpoints },
        changes,
    );
}

/// Adds a lease of a source, or changes its time to live.
pub(crate) fn adopt(
    writer: &mut Writer,
    lease_table: &LeaseTable,
    (id, ttl_secs): (i64, i64),
    changes: &mut Vec<LeaseChange>,
) {
    if lease_table
        .get(id)
        .is_some_and(|known| known.ttl_secs == ttl_secs)
    {
        return;
    }
    let info = LeaseInfo::granted(ttl_secs);
    lease_table.insert(id, info);
    writer.set(LEASE, &id.to_be_bytes(), Some(&encode(info)));
    changes.push(LeaseChange::Granted { id, ttl_secs });
}

/// Removes a lease that has ended at a source, unless it still has keys.
pub(crate) fn remove_unused(
    writer: &mut Writer,
    lease_table: &LeaseTable,
    id: i64,
    changes: &mut Vec<LeaseChange>,
) {
    if lease_table.get(id).is_some() && lease_table.key_count(id) == 0 {
        unstore(writer, lease_table, id);
        lease_table.remove(id);
        changes.push(LeaseChange::Revoked { id });
    }
}

/// Marks leases as ending. They keep their keys until they expire or are revoked. Unknown ids are
/// skipped.
pub(crate) fn end(writer: &mut Writer, lease_table: &LeaseTable, ids: impl Iterator<Item = i64>) {
    for id in ids {
        if let Some(lease) = lease_table.leases.write().get_mut(&id) {
            lease.is_ending = true;
            writer.set(ENDING_LEASE, &id.to_be_bytes(), Some(ENDING));
        }
    }
}

fn unstore(writer: &mut Writer, lease_table: &LeaseTable, id: i64) {
    writer.set(LEASE, &id.to_be_bytes(), None);
    if lease_table.is_ending(id) {
        writer.set(ENDING_LEASE, &id.to_be_bytes(), None);
    }
}

fn encode(info: LeaseInfo) -> Vec<u8> {
    let version = info.remaining_secs.map_or(PLAIN, |_| WITH_CHECKPOINT);
    let mut value = vec![version];
    value.extend(info.ttl_secs.to_be_bytes());
    value.extend(
        info.remaining_secs
            .iter()
            .flat_map(|secs| secs.to_be_bytes()),
    );
    value
}

/// Encodes an entry of table LEASE: the table, key and value.
pub(crate) fn encode_entry(id: i64, info: LeaseInfo) -> (Table, Vec<u8>, Vec<u8>) {
    (LEASE, id.to_be_bytes().to_vec(), encode(info))
}

/// Encodes an entry of table ENDING_LEASE.
pub(crate) fn encode_ending(id: i64) -> (Table, Vec<u8>, Vec<u8>) {
    (ENDING_LEASE, id.to_be_bytes().to_vec(), ENDING.to_vec())
}

/// Decodes an entry of table LEASE.
pub(crate) fn decode_entry(key: &[u8], value: &[u8]) -> Result<(i64, LeaseInfo), MalformedEntry> {
    let decoded = || {
        let id = i64::from_be_bytes(key.try_into().ok()?);
        let (version, rest) = value.split_first()?;
        let (ttl_secs, rest) = rest.split_first_chunk()?;
        let remaining_secs = match *version {
            PLAIN if rest.is_empty() => None,
            WITH_CHECKPOINT => Some(i64::from_be_bytes(rest.try_into().ok()?)),
            _ => return None,
        };
        let ttl_secs = i64::from_be_bytes(*ttl_secs);
        Some((
            id,
            LeaseInfo {
                ttl_secs,
                remaining_secs,
            },
        ))
    };
    decoded().ok_or_else(|| MalformedEntry::new(LEASE, key))
}
