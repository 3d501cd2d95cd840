//! Undoes a part of a load, for a standby that is promoted by force while it catches up by a
//! snapshot.
//!
//! A load compacts only in its last copy, so the store still has the keys of the last consistent
//! revision. Rows are never removed; the old versions are written again in one new revision.

use std::collections::BTreeMap;

use bytes::Bytes;
use keystead_mvcc::{KeyValueRef, Read, ReadError, Revision, Store, Writer};
use keystead_proto::internal::CopiedRow;

use super::copy;
use crate::LeaseChange;
use crate::error::ApplyError;
use crate::kv::range::damaged;
use crate::lease::LeaseTable;

/// Both ends of the range of all keys.
const EVERY_KEY: &[u8] = b"\0";

/// Gives every key the value, version, lease and create revision that it had at
/// `consistent_revision`. The caller must then compact, because the revisions in between are
/// incomplete.
pub(crate) fn roll_back(
    store: &Store,
    writer: &mut Writer,
    lease_table: &LeaseTable,
    consistent_revision: i64,
    changes: &mut Vec<LeaseChange>,
) -> Result<(), ApplyError> {
    let main = writer.revision() + 1;
    let mut rows = Vec::new();
    for (sub, (key, old)) in (0..).zip(touched_keys(store, writer, consistent_revision)?) {
        let old = old
            .map(|revision| store.row(revision))
            .transpose()?
            .flatten();
        let kv = match &old {
            Some(row) => KeyValueRef {
                mod_revision: main,
                ..KeyValueRef::decode(&row.payload).map_err(|_| damaged(row.revision))?
            },
            None => KeyValueRef {
                key: &key,
                ..KeyValueRef::default()
            },
        };
        rows.push(CopiedRow {
            main,
            sub,
            tombstone: old.is_none(),
            key_value: kv.encode(),
            ..CopiedRow::default()
        });
    }
    for row in &rows {
        copy::write_row(writer, lease_table, row, changes);
    }
    Ok(())
}

/// The keys that have changed since `consistent_revision`, each with its version then. `None` if it
/// did not exist.
fn touched_keys(
    store: &Store,
    writer: &mut Writer,
    consistent_revision: i64,
) -> Result<BTreeMap<Bytes, Option<Revision>>, ReadError> {
    let now = writer.begin();
    let mut touched = BTreeMap::new();
    now.metas_in(EVERY_KEY, EVERY_KEY, &mut |key, meta| {
        if meta.mod_revision.main > consistent_revision {
            touched.insert(Bytes::copy_from_slice(key), None);
        }
        true
    })?;
    let then = store.view_at(consistent_revision);
    then.metas_in(EVERY_KEY, EVERY_KEY, &mut |key, meta| {
        let is_same = matches!(now.meta(key), Ok(Some(it)) if it.mod_revision == meta.mod_revision);
        if !is_same {
            touched.insert(Bytes::copy_from_slice(key), Some(meta.mod_revision));
        }
        true
    })?;
    Ok(touched)
}
