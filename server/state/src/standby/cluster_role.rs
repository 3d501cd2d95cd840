//! The cluster's role, and where a standby is in the changes of its source.
//!
//! ```text
//! never written ─► LOADING ◄─► STANDBY ─► PRIMARY ◄─► DEMOTED ─► LOADING ─► PRIMARY, by force
//!
//! table CLUSTER_ROLE   key:   "state"; absent in a cluster that has always been a primary
//!                      value: version 1, 1 byte | role, 1 byte | cluster id | promoted at | source revision |
//!                             demoted at, or 0; 8 bytes each, big endian | a Cursor after its length, or nothing
//! ```

use bytes::{Buf, BufMut};
use keystead_mvcc::{KeyValueRef, Revision, Store, Writer};
use keystead_proto::internal::{Cursor, Role};
use prost::Message;

use crate::table::{CLUSTER_ROLE, MalformedEntry};
use crate::{OpenError, Refusal};

const KEY: &[u8] = b"state";
const VERSION: u8 = 1;

/// No bump and no copy passes this revision, which leaves room for all later writes.
pub(crate) const MAX_REVISION: i64 = 1 << 62;

/// The cluster's role, and how it came to have it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RoleState {
    /// The role.
    pub role: Role,
    /// The end of the last `Follow`. A promotion keeps it, and a demotion removes it.
    pub cursor: Option<Cursor>,
    /// The source's cluster id, which replaces the cluster's own for clients. 0 if it never had a
    /// source.
    pub cluster_id: u64,
    /// The log position after the last promotion; 0 if there was none.
    pub promoted_at: u64,
    /// The revision before the last promotion.
    pub source_revision: i64,
    /// The log position after the demotion, while the cluster is demoted. Writes in later entries
    /// were refused.
    pub demoted_at: Option<u64>,
}

impl RoleState {
    pub(crate) fn load(store: &Store) -> Result<Self, OpenError> {
        let Some((key, value)) = store.table(CLUSTER_ROLE)?.pop() else {
            return Ok(Self::default());
        };
        Ok(Self::decode(&value).ok_or_else(|| MalformedEntry::new(CLUSTER_ROLE, &key))?)
    }

    fn decode(mut value: &[u8]) -> Option<Self> {
        value
            .try_get_u8()
            .ok()
            .filter(|version| *version == VERSION)?;
        Some(Self {
            role: Role::try_from(i32::from(value.try_get_u8().ok()?)).ok()?,
            cluster_id: value.try_get_u64().ok()?,
            promoted_at: value.try_get_u64().ok()?,
            source_revision: value.try_get_i64().ok()?,
            demoted_at: Some(value.try_get_u64().ok()?).filter(|position| *position > 0),
            cursor: match value {
                [] => None,
                _ => Some(Cursor::decode_length_delimited(value).ok()?),
            },
        })
    }

    pub(crate) fn store(&self, writer: &mut Writer) {
        let mut value = vec![VERSION, self.role as u8];
        value.put_u64(self.cluster_id);
        value.put_u64(self.promoted_at);
        value.put_i64(self.source_revision);
        value.put_u64(self.demoted_at.unwrap_or(0));
        if let Some(cursor) = self.cursor {
            value.extend(cursor.encode_length_delimited_to_vec());
        }
        writer.set(CLUSTER_ROLE, KEY, Some(&value));
    }
}

/// Moves the revision ahead and compacts all earlier ones. Returns the new revision.
///
/// The new revision's row has no key, and no compaction removes it. Its `mod_revision` is the
/// revision before the bump, from which [`crate::load`] tells that a cluster with later revisions
/// has another history.
pub(crate) fn bump(writer: &mut Writer, revisions: u64) -> Result<i64, Refusal> {
    let before = writer.revision();
    let after = bumped(before, revisions)?;
    let row = KeyValueRef {
        mod_revision: before,
        ..KeyValueRef::default()
    };
    writer.copy(Revision::new(after, 0), false, &row);
    writer.compact(after)?;
    Ok(after)
}

/// The revision after a bump.
pub(crate) fn bumped(revision: i64, revisions: u64) -> Result<i64, Refusal> {
    let after = revision.checked_add_unsigned(revisions);
    after
        .filter(|after| *after <= MAX_REVISION)
        .ok_or(Refusal::BumpTooLarge)
}
