//! The record COPY: rows, leases, users and roles as they were read from a source, in place of the
//! requests that made them.
//!
//! A copy is checked when it is decoded, so one that no store could hold is refused before it
//! enters the log.

use keystead_mvcc::{KeyValueRef, Revision, Stamp, Writer};
use keystead_proto::etcdserverpb::AlarmMember;
use keystead_proto::internal::{self, CopiedRow};
use prost::Message;

use super::cluster_role::MAX_REVISION;
use crate::auth::CopiedAuth;
use crate::lease::{self, LeaseTable};
use crate::{LeaseChange, Refusal};

/// The time to live of a lease that had ended at the source before its keys were copied. Such a
/// lease exists only while it has keys, so that no key names an unknown lease.
const ENDED_TTL_SECS: i64 = 0;

/// The index keeps the highest bit of a sub revision for itself.
const MAX_SUB: u32 = u32::MAX >> 1;

/// A decoded and checked copy.
pub(crate) struct Copied {
    message: internal::Copy,
    /// The users, the roles and the source's alarms.
    pub(crate) tables: Option<(CopiedAuth, Vec<AlarmMember>)>,
}

impl Copied {
    /// Checks a copy. The error says what the store cannot hold.
    pub(crate) fn read(mut message: internal::Copy) -> Result<Self, &'static str> {
        if !message.rows.is_sorted_by(|a, b| revision(a) < revision(b)) {
            return Err("the rows are not in the order of their revisions");
        }
        message.rows.iter().try_for_each(check_row)?;
        if message
            .leases
            .iter()
            .any(|lease| lease.id == 0 || lease.ttl_secs < 0)
        {
            return Err("a lease has no id, or a negative time to live");
        }
        let tables = match message.tables.take() {
            Some(tables) => {
                let alarms = tables.alarms.iter().cloned().map(AlarmMember::decode);
                let alarms = alarms
                    .collect::<Result<_, _>>()
                    .map_err(|_| "an alarm can't be decoded")?;
                Some((CopiedAuth::read(&tables)?, alarms))
            }
            None => None,
        };
        Ok(Self { message, tables })
    }

    /// The revision of a store after this copy, if it was at `revision` before.
    ///
    /// # Errors
    /// [`Refusal::OutOfOrder`]: the store has the first row's revision already.
    pub(crate) fn revision_after(&self, revision: i64) -> Result<i64, Refusal> {
        let rows = &self.message.rows;
        if rows.first().is_some_and(|first| first.main <= revision) {
            return Err(Refusal::OutOfOrder);
        }
        Ok(rows.last().map_or(revision, |last| last.main))
    }

    /// The number of rows and leases that applying the copy visits.
    pub(crate) fn cost(&self, lease_table: &LeaseTable) -> u64 {
        let copy = &self.message;
        let others = if copy.no_other_leases {
            lease_table.count()
        } else {
            0
        };
        (copy.rows.len() + copy.leases.len() + copy.ended_leases.len()) as u64 + others
    }

    /// Removes the stamps of the rows.
    pub(crate) fn drop_stamps(&mut self) {
        for row in &mut self.message.rows {
            row.stamp.clear();
        }
    }

    /// Writes the leases and the rows. A row without a stamp gets the writer's. The caller must
    /// have checked [`revision_after`](Self::revision_after).
    pub(crate) fn write(
        &self,
        writer: &mut Writer,
        lease_table: &LeaseTable,
        changes: &mut Vec<LeaseChange>,
    ) {
        let copy = &self.message;
        for lease in &copy.leases {
            lease::adopt(writer, lease_table, (lease.id, lease.ttl_secs), changes);
        }
        let loaded = writer.stamp().clone();
        for row in &copy.rows {
            writer.set_stamp(match row.stamp.is_empty() {
                true => loaded.clone(),
                false => Stamp::new(&row.stamp),
            });
            write_row(writer, lease_table, row, changes);
        }
        for id in &copy.ended_leases {
            lease::remove_unused(writer, lease_table, *id, changes);
        }
        if copy.no_other_leases {
            let mut source_leases: Vec<_> = copy.leases.iter().map(|lease| lease.id).collect();
            source_leases.sort_unstable();
            for (id, _) in lease_table.all() {
                if source_leases.binary_search(&id).is_err() {
                    lease::remove_unused(writer, lease_table, id, changes);
                }
            }
        }
    }

    /// Compacts as far as the source has. Returns the revision, unless the store has passed it or
    /// not reached it.
    pub(crate) fn compact(&self, writer: &mut Writer) -> Option<i64> {
        let revision = self.message.compacted;
        (revision > 0 && writer.compact(revision).is_ok()).then_some(revision)
    }
}

fn revision(row: &CopiedRow) -> Revision {
    Revision::new(row.main, row.sub)
}

fn check_row(row: &CopiedRow) -> Result<(), &'static str> {
    let kv = KeyValueRef::decode(&row.key_value).map_err(|_| "a row is not a KeyValue")?;
    if row.main > MAX_REVISION || row.sub > MAX_SUB {
        return Err("a row's revision is too large");
    }
    let is_put = !row.tombstone && !kv.key.is_empty();
    let is_sound = kv.mod_revision == row.main
        && (1..=row.main).contains(&kv.create_revision)
        && kv.version > 0;
    if is_put && !is_sound {
        return Err("a row's revisions and version contradict each other");
    }
    Ok(())
}

pub(crate) fn write_row(
    writer: &mut Writer,
    lease_table: &LeaseTable,
    row: &CopiedRow,
    changes: &mut Vec<LeaseChange>,
) {
    let mut kv = KeyValueRef::decode(&row.key_value).expect("`read` has decoded the row");
    if row.tombstone {
        kv = KeyValueRef {
            key: kv.key,
            ..KeyValueRef::default()
        };
    }
    let previous_lease = writer
        .copy(revision(row), row.tombstone, &kv)
        .map_or(0, |meta| meta.lease);
    if previous_lease == kv.lease || kv.key.is_empty() {
        return;
    }
    if kv.lease != 0 && lease_table.get(kv.lease).is_none() {
        lease::adopt(writer, lease_table, (kv.lease, ENDED_TTL_SECS), changes);
    }
    lease_table.move_key(kv.key, previous_lease, kv.lease);
    if lease_table
        .get(previous_lease)
        .is_some_and(|lease| lease.ttl_secs == ENDED_TTL_SECS)
    {
        lease::remove_unused(writer, lease_table, previous_lease, changes);
    }
}
