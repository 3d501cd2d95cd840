//! The writes that bring keys to a wanted state, and their execution.
//!
//! Every write compares its key with what the plan has read, so it overwrites nothing that the plan has not seen. A key
//! that is as wanted needs no write, so a plan that was interrupted can be made and applied again.

use bytes::Bytes;
use keystead_client::{Client, Compare, Delete, KeyRange, KeyValue, Op, Put, Relation, Txn};

use crate::batches::{OPERATIONS, is_too_large};
use crate::error::Error;

/// A transaction ends before it exceeds this size. Servers take 1.5 MiB by default.
const TRANSACTION_BYTES: usize = 1 << 20;

/// What must be written. Nothing is, until it is [applied](Self::apply).
#[derive(Debug, Default)]
pub struct Plan {
    writes: Vec<Write>,
    report: Report,
}

/// What was done with each key, or would be.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// The keys that were not as wanted, in their order.
    pub items: Vec<Item>,
    /// The number of keys that were.
    pub unchanged: usize,
    /// The revisions of the first and the last write, if any was made.
    pub revisions: Option<(i64, i64)>,
}

/// One key of a report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Item {
    /// The key.
    pub key: Bytes,
    /// What was done with it.
    pub action: Action,
}

/// What is done with a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// It does not exist, and is put.
    Create,
    /// It gets another value.
    Update,
    /// It is deleted.
    Delete,
    /// It stays, because it was changed later: at this revision, if that is known.
    KeepLater(Option<i64>),
    /// It stays, because it has or had a lease. Such a key says that a client is alive, which only that client may say.
    KeepLeased,
}

#[derive(Debug)]
struct Write {
    /// Its place in the report.
    item: usize,
    key: Bytes,
    /// `None` deletes the key.
    value: Option<Bytes>,
    /// The revision that the key must still have; 0 if it must not exist.
    expected: i64,
}

/// One key that a plan must consider.
pub(crate) struct Wanted {
    pub key: Bytes,
    /// The state that it must get.
    pub value: Option<Bytes>,
    /// Whether it had a lease in that state.
    pub was_leased: bool,
}

impl Wanted {
    /// The key must become as it was.
    pub(crate) fn as_before(key: Bytes, before: Option<KeyValue>) -> Self {
        Self {
            key,
            was_leased: before.as_ref().is_some_and(|kv| kv.lease != 0),
            value: before.map(|kv| kv.value),
        }
    }
}

impl Plan {
    /// Adds a key that is `now` as given. `obstacle` is done instead of a write.
    pub(crate) fn add(&mut self, wanted: Wanted, now: Option<&KeyValue>, obstacle: Option<Action>) {
        let Wanted {
            key,
            value,
            was_leased,
        } = wanted;
        if value.as_ref() == now.map(|kv| &kv.value) {
            self.report.unchanged += 1;
            return;
        }
        let is_leased = was_leased || now.is_some_and(|kv| kv.lease != 0);
        let obstacle = is_leased.then_some(Action::KeepLeased).or(obstacle);
        let action = obstacle.unwrap_or(match (&value, now) {
            (None, _) => Action::Delete,
            (Some(_), None) => Action::Create,
            (Some(_), Some(_)) => Action::Update,
        });
        if obstacle.is_none() {
            self.writes.push(Write {
                item: self.report.items.len(),
                key: key.clone(),
                value,
                expected: now.map_or(0, |kv| kv.mod_revision),
            });
        }
        self.report.items.push(Item { key, action });
    }

    /// What applying the plan would do.
    pub fn preview(self) -> Report {
        self.report
    }

    /// Makes the writes, in one transaction if they fit. A key that has changed since the plan was made stays.
    ///
    /// # Errors
    /// [`Error::Interrupted`].
    pub async fn apply(mut self, client: &Client) -> Result<Report, Error> {
        let (mut rest, mut written) = (&self.writes[..], 0);
        let (mut allowed, mut most) = (OPERATIONS, OPERATIONS);
        while !rest.is_empty() {
            let some = next_batch(rest, most);
            let txn = Txn::when(some.iter().map(Write::compare)).then(some.iter().map(Write::op));
            match client.txn(txn).await {
                Ok(answer) if answer.succeeded => {
                    let revision = answer.header.revision;
                    self.report.revisions.get_or_insert((revision, revision)).1 = revision;
                    (rest, written) = (&rest[some.len()..], written + some.len());
                    most = allowed.min(2 * most);
                }
                Ok(_) if some.len() > 1 => most = some.len() / 2,
                Ok(_) => {
                    self.report.items[some[0].item].action = Action::KeepLater(None);
                    rest = &rest[1..];
                }
                Err(error) if is_too_large(&error) && some.len() > 1 => {
                    (allowed, most) = (some.len() / 2, some.len() / 2);
                }
                Err(cause) => return Err(Error::Interrupted { written, cause }),
            }
        }
        Ok(self.report)
    }
}

/// The first writes that fit into one transaction: at least one.
fn next_batch(writes: &[Write], most: usize) -> &[Write] {
    let mut bytes = 0;
    let fitting = writes.iter().take(most).take_while(|write| {
        bytes += 2 * write.key.len() + write.value.as_ref().map_or(0, Bytes::len);
        bytes <= TRANSACTION_BYTES
    });
    &writes[..fitting.count().max(1)]
}

impl Write {
    fn compare(&self) -> Compare {
        Compare::mod_revision(self.key.clone(), Relation::Equal, self.expected)
    }

    fn op(&self) -> Op {
        match &self.value {
            Some(value) => Op::Put(Put::new(self.key.clone(), value.clone())),
            None => Op::Delete(Delete::new(KeyRange::key(self.key.clone()))),
        }
    }
}
