//! Compare and swap: changes a key only if it is in the expected state, in one call.

use bytes::Bytes;
use keystead_proto::mvccpb::KeyValue;

use crate::client::Client;
use crate::kv::delete::Delete;
use crate::kv::put::Put;
use crate::kv::range::Range;
use crate::txn::compare::{Compare, Relation};
use crate::txn::{Op, OpResult, Txn};
use crate::types::error::Result;
use crate::types::header::Header;
use crate::types::key_range::KeyRange;

/// A change to a key, and the state that it requires.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::exhaustive_structs)]
pub struct Swap {
    /// The key.
    pub key: Bytes,
    /// The required state of the key.
    pub expected: Expected,
    /// The change to make.
    pub change: Change,
}

/// The required state of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Expected {
    /// The key does not exist.
    Missing,
    /// The key exists, with any value.
    Present,
    /// The key was last written at this revision.
    ModRevision(i64),
    /// The key exists and has this value.
    Value(Bytes),
}

/// A change to a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// Write this value. The key stays attached to its lease.
    Put(Bytes),
    /// Write this value and attach the key to this lease; 0 for none.
    PutLeased {
        /// The value.
        value: Bytes,
        /// The lease.
        lease: i64,
    },
    /// Delete the key.
    Delete,
    /// Leave the key unchanged.
    Keep,
}

/// The response to a [`Swap`].
#[derive(Clone, Debug, Default, PartialEq)]
#[expect(clippy::exhaustive_structs)]
pub struct Swapped {
    /// The response header. If the swap succeeded, its revision is that of the change.
    pub header: Header,
    /// The key was in the expected state and has been changed.
    pub succeeded: bool,
    /// If the swap did not succeed: the current key, read in the same transaction.
    pub current: Option<KeyValue>,
}

impl Expected {
    pub(crate) fn compare(self, key: Bytes) -> Compare {
        match self {
            Expected::Missing => Compare::missing(key),
            Expected::Present => Compare::present(key),
            Expected::ModRevision(revision) => {
                Compare::mod_revision(key, Relation::Equal, revision)
            }
            Expected::Value(value) => Compare::value(key, Relation::Equal, value),
        }
    }
}

impl Change {
    /// The operation for this change; `None` to keep the key. `exists` means that the compare holds
    /// only for an existing key.
    fn into_op(self, key: Bytes, exists: bool) -> Option<Op> {
        match self {
            Change::Put(value) => Some(Op::Put(Put {
                ignore_lease: exists,
                ..Put::new(key, value)
            })),
            Change::PutLeased { value, lease } => Some(Op::Put(Put {
                lease,
                ..Put::new(key, value)
            })),
            Change::Delete => Some(Op::Delete(Delete::new(KeyRange::key(key)))),
            Change::Keep => None,
        }
    }
}

impl Swap {
    fn into_txn(self) -> Txn {
        let exists = match self.expected {
            // In etcd, a key that does not exist has revision 0.
            Expected::Missing | Expected::ModRevision(0) => false,
            Expected::Present | Expected::ModRevision(_) | Expected::Value(_) => true,
        };
        let read = Op::Range(Range::new(KeyRange::key(self.key.clone())));
        Txn {
            when: vec![self.expected.compare(self.key.clone())],
            then: self.change.into_op(self.key, exists).into_iter().collect(),
            otherwise: vec![read],
        }
    }
}

impl Client {
    /// Changes a key if it is in the expected state, and returns its current state otherwise. Both
    /// happen atomically.
    ///
    /// ```no_run
    /// # async fn example(client: keystead_client::Client) -> keystead_client::Result<()> {
    /// # use keystead_client::{Change, Expected, Swap};
    /// let swapped = client.compare_and_swap(Swap {
    ///     key: "leader".into(),
    ///     expected: Expected::Missing,
    ///     change: Change::Put("me".into()),
    /// }).await?;
    /// if !swapped.succeeded {
    ///     println!("it is {:?}", swapped.current);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// See [`Client::txn`]. It is not an error if the key is not in the expected state.
    pub async fn compare_and_swap(&self, swap: Swap) -> Result<Swapped> {
        let done = self.txn(swap.into_txn()).await?;
        let read = done.results.into_iter().next();
        Ok(Swapped {
            header: done.header,
            succeeded: done.succeeded,
            current: match read {
                Some(OpResult::Range(read)) => read.kvs.into_iter().next(),
                _ => None,
            },
        })
    }
}
