//! A key that a claim compares and reads in each of its transactions.

use bytes::Bytes;
use keystead_proto::mvccpb::KeyValue;

use crate::kv::delete::Delete;
use crate::kv::range::Range;
use crate::txn::Op;
use crate::txn::compare::{Compare, Relation};
use crate::types::key_range::KeyRange;

/// A key, and what the store had there.
pub(super) struct Slot {
    pub(super) key: Bytes,
    pub(super) seen: Option<KeyValue>,
}

impl Slot {
    /// Assumes that the key does not exist.
    pub(super) fn new(key: Bytes) -> Slot {
        Slot { key, seen: None }
    }

    pub(super) fn unchanged(&self) -> Compare {
        let revision = self.seen.as_ref().map_or(0, |kv| kv.mod_revision);
        Compare::mod_revision(self.key.clone(), Relation::Equal, revision)
    }

    pub(super) fn read(&self) -> Op {
        Op::Range(Range::new(KeyRange::key(self.key.clone())))
    }
}

pub(super) fn delete(key: &Bytes) -> Op {
    Op::Delete(Delete::new(KeyRange::key(key.clone())))
}
