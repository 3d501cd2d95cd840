//! Cuts the difference between a store and a snapshot into copies of limited size.
//!
//! Users and roles come first, so that they protect the new rows. Leases come before their keys and
//! end after them.

use std::collections::BTreeSet;
use std::mem;

use bytes::Bytes;
use keystead_mvcc::{KeyValueRef, Read};
use keystead_proto::internal::{
    CopiedLease, CopiedRow, CopiedTables, Copy as CopyRecord, SourceFacts,
};
use prost::Message;

use super::SourceRow;
use crate::{Reader, SnapshotTables};

/// A copy ends with the revision that reaches this size, which is half of a full log entry.
const COPY_BYTES: usize = 512 << 10;
/// About how much a row needs in a copy beside its payload.
const ROW_OVERHEAD_BYTES: usize = 16;
/// The maximum number of leases in one copy, which then has about `COPY_BYTES`.
const COPY_LEASES: usize = 32 << 10;

/// The second pass over a snapshot's rows. Apply [`first`](Self::first), all that
/// [`row`](Self::row) returns, and [`last`](Self::last), in this order.
pub struct Copies {
    first: Vec<CopyRecord>,
    /// The store's revision before the load.
    revision: i64,
    compacted: i64,
    /// Keys whose tombstones the source has compacted away. They are deleted in the first missing
    /// revision, which the last copy compacts.
    deleted_keys: BTreeSet<Vec<u8>>,
    ended_leases: Vec<i64>,
    facts: Vec<SourceFacts>,
    rows: Vec<CopiedRow>,
    row_bytes: usize,
    copy_bytes: usize,
    /// The revision of the newest row.
    newest: i64,
}

impl Copies {
    pub(super) fn new(
        reader: &Reader,
        tables: &SnapshotTables,
        compacted: i64,
        deleted_keys: BTreeSet<Vec<u8>>,
    ) -> Self {
        let mut first = vec![CopyRecord {
            tables: Some(CopiedTables {
                users: encoded(&tables.users),
                roles: encoded(&tables.roles),
                alarms: encoded(&tables.alarms),
                auth_enabled: tables.auth_enabled,
                auth_revision: tables.auth_revision,
            }),
            ..CopyRecord::default()
        }];
        let leases = tables.leases.iter();
        let leases = leases.map(|&(id, info)| CopiedLease {
            id,
            ttl_secs: info.ttl_secs,
        });
        let is_new = |lease: &CopiedLease| {
            reader
                .lease(lease.id)
                .is_none_or(|own| own.ttl_secs != lease.ttl_secs)
        };
        let new: Vec<_> = leases.filter(is_new).collect();
        let options = reader.store().options();
        let chunks = new.chunks(options.chunk_size(COPY_LEASES));
        first.extend(chunks.map(|leases| CopyRecord {
            leases: leases.to_vec(),
            ..CopyRecord::default()
        }));
        let mut ending = tables.ending_leases.clone();
        ending.retain(|id| !reader.lease_is_ending(*id));
        let facts = ending.chunks(options.chunk_size(COPY_LEASES));
        let facts = facts.map(|ids| SourceFacts {
            ending_leases: ids.to_vec(),
            revision: 0,
        });
        let source_leases: BTreeSet<_> = tables.leases.iter().map(|(id, _)| *id).collect();
        let own = reader.leases().into_iter().map(|(id, _)| id);
        let revision = reader.store().current();
        Self {
            first,
            revision,
            compacted,
            deleted_keys,
            ended_leases: own.filter(|id| !source_leases.contains(id)).collect(),
            facts: facts.collect(),
            rows: Vec::new(),
            row_bytes: 0,
            copy_bytes: options.chunk_size(COPY_BYTES),
            newest: revision,
        }
    }

    /// Whether the snapshot lacks revisions that the store does not have. The store must then not
    /// be read from the first copy until the last.
    pub fn skips_revisions(&self) -> bool {
        self.compacted > self.revision
    }

    /// The copies that precede the rows: at least one.
    pub fn first(&mut self) -> Vec<CopyRecord> {
        mem::take(&mut self.first)
    }

    /// What the copies cannot carry. Apply it after the first copies, and before the last one.
    pub fn facts(&mut self) -> Vec<SourceFacts> {
        mem::take(&mut self.facts)
    }

    /// Adds the snapshot's next row. Returns a copy of earlier rows when one is full.
    pub fn row(&mut self, row: SourceRow<'_>) -> Option<CopyRecord> {
        let main = row.revision.main;
        if main <= self.revision {
            return None;
        }
        if main > self.revision + 1 {
            self.push_tombstones();
        }
        let full =
            (main > self.newest && self.row_bytes >= self.copy_bytes).then(|| self.take_rows());
        self.row_bytes += row.payload.len() + row.stamp.len() + ROW_OVERHEAD_BYTES;
        self.push(CopiedRow {
            main,
            sub: row.revision.sub,
            tombstone: row.tombstone,
            key_value: Bytes::copy_from_slice(row.payload),
            stamp: Bytes::copy_from_slice(row.stamp),
        });
        full
    }

    /// The copy that completes the store.
    pub fn last(mut self) -> CopyRecord {
        self.push_tombstones();
        // Older releases of etcd remove a tombstone at the compacted revision, even if it is the
        // last row.
        if self.newest < self.compacted {
            self.push(CopiedRow {
                main: self.compacted,
                tombstone: true,
                ..CopiedRow::default()
            });
        }
        CopyRecord {
            rows: self.rows,
            ended_leases: self.ended_leases,
            compacted: self.compacted,
            ..CopyRecord::default()
        }
    }

    /// The tombstones follow the rows that the snapshot still has of that revision. They never fill
    /// a copy: a store that ended with them would seem to have writes of its own if the next row is
    /// that of a revision bump.
    fn push_tombstones(&mut self) {
        while let Some(key) = self.deleted_keys.pop_first() {
            let tombstone = KeyValueRef {
                key: &key,
                ..KeyValueRef::default()
            };
            self.push(CopiedRow {
                main: self.revision + 1,
                sub: self.rows.last().map_or(0, |last| last.sub + 1),
                tombstone: true,
                key_value: tombstone.encode(),
                ..CopiedRow::default()
            });
        }
    }

    fn push(&mut self, row: CopiedRow) {
        self.newest = row.main;
        self.rows.push(row);
    }

    fn take_rows(&mut self) -> CopyRecord {
        self.row_bytes = 0;
        CopyRecord {
            rows: mem::take(&mut self.rows),
            ..CopyRecord::default()
        }
    }
}

fn encoded(messages: &[impl Message]) -> Vec<Bytes> {
    let messages = messages.iter();
    messages
        .map(|message| message.encode_to_vec().into())
        .collect()
}
