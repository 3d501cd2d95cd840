//! The conditions of a transaction.

use bytes::Bytes;
use keystead_proto::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};

use crate::types::key_range::KeyRange;
use crate::types::namespace::Namespace;

/// A condition on a stored key: `relation` must hold between its current field and `operand`.
///
/// ```
/// # use keystead_client::{Compare, Relation};
/// let unchanged = Compare::mod_revision("config", Relation::Equal, 7);
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::exhaustive_structs)]
pub struct Compare {
    /// The key, or a range in which every key must fulfil the condition.
    pub keys: KeyRange,
    /// The relation of the stored field to `operand`.
    pub relation: Relation,
    /// The field to compare, and the value to compare it with.
    pub operand: Operand,
}

/// A relation between a stored field and an operand.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Relation {
    /// The stored field is equal.
    Equal,
    /// The stored field is different.
    NotEqual,
    /// The stored field is greater.
    Greater,
    /// The stored field is less.
    Less,
}

/// The field to compare. For a key that does not exist, all numbers are 0, and comparing its value
/// always fails.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Operand {
    /// The number of writes since the key was created.
    Version(i64),
    /// The revision at which the key was created.
    CreateRevision(i64),
    /// The revision of the last write.
    ModRevision(i64),
    /// The value.
    Value(Bytes),
    /// The lease to which the key is attached.
    Lease(i64),
}

impl Compare {
    fn of(key: impl Into<Bytes>, relation: Relation, operand: Operand) -> Compare {
        Compare {
            keys: KeyRange::key(key),
            relation,
            operand,
        }
    }

    /// The key exists.
    pub fn present(key: impl Into<Bytes>) -> Compare {
        Compare::create_revision(key, Relation::Greater, 0)
    }

    /// The key does not exist.
    pub fn missing(key: impl Into<Bytes>) -> Compare {
        Compare::create_revision(key, Relation::Equal, 0)
    }

    /// Compares the number of writes since the key was created.
    pub fn version(key: impl Into<Bytes>, relation: Relation, version: i64) -> Compare {
        Compare::of(key, relation, Operand::Version(version))
    }

    /// Compares the revision at which the key was created.
    pub fn create_revision(key: impl Into<Bytes>, relation: Relation, revision: i64) -> Compare {
        Compare::of(key, relation, Operand::CreateRevision(revision))
    }

    /// Compares the revision of the key's last write.
    pub fn mod_revision(key: impl Into<Bytes>, relation: Relation, revision: i64) -> Compare {
        Compare::of(key, relation, Operand::ModRevision(revision))
    }

    /// Compares the key's value byte by byte.
    pub fn value(key: impl Into<Bytes>, relation: Relation, value: impl Into<Bytes>) -> Compare {
        Compare::of(key, relation, Operand::Value(value.into()))
    }

    /// Compares the lease to which the key is attached.
    pub fn lease(key: impl Into<Bytes>, relation: Relation, lease: i64) -> Compare {
        Compare::of(key, relation, Operand::Lease(lease))
    }

    /// Applies the condition to every key in `keys`.
    pub fn over(self, keys: KeyRange) -> Compare {
        Compare { keys, ..self }
    }

    pub(crate) fn into_request(
        self,
        namespace: &Namespace,
    ) -> keystead_proto::etcdserverpb::Compare {
        let keys = namespace.range(self.keys);
        let (target, operand) = match self.operand {
            Operand::Version(it) => (CompareTarget::Version, TargetUnion::Version(it)),
            Operand::CreateRevision(it) => (CompareTarget::Create, TargetUnion::CreateRevision(it)),
            Operand::ModRevision(it) => (CompareTarget::Mod, TargetUnion::ModRevision(it)),
            Operand::Value(it) => (CompareTarget::Value, TargetUnion::Value(it)),
            Operand::Lease(it) => (CompareTarget::Lease, TargetUnion::Lease(it)),
        };
        keystead_proto::etcdserverpb::Compare {
            result: CompareResult::from(self.relation).into(),
            target: target.into(),
            key: keys.key,
            range_end: keys.end,
            target_union: Some(operand),
        }
    }
}

impl From<Relation> for CompareResult {
    fn from(relation: Relation) -> CompareResult {
        match relation {
            Relation::Equal => CompareResult::Equal,
            Relation::NotEqual => CompareResult::NotEqual,
            Relation::Greater => CompareResult::Greater,
            Relation::Less => CompareResult::Less,
        }
    }
}
