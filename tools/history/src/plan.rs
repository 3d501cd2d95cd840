//! The writes that bring keys to a wanted state, and their execution.
//!
//! Every write compares its key with what the plan has read, so it overwrites nothing that the plan
//! has not seen. A key that is as wanted needs no write, so after an error a plan can be made and
//! applied again.

use bytes::Bytes;
use keystead_client::{Client, KeyValue};

use crate::commit::{Write, commit};
use crate::error::Error;
use crate::prefix::Prefix;
use crate::values::Values;

/// The writes to perform. Nothing is written until the plan is [applied](Self::apply).
#[derive(Debug, Default)]
pub struct Plan {
    pub(crate) writes: Vec<Write>,
    report: Report,
    with_values: bool,
}

/// What was done with each key, or would be.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// The keys that differed from the target state, in key order.
    pub items: Vec<Item>,
    /// The number of keys that already matched the target state.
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
    /// Its values, if it is written and they were requested.
    pub values: Option<Box<Values>>,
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
    /// The key is skipped, because it has or had a lease. Such a key signals that a client is
    /// alive, so only that client may write it.
    KeepLeased,
    /// An undo skips the key, because it belongs to a queue or a job.
    KeepWork,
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
    pub(crate) fn new(with_values: bool) -> Plan {
        Plan {
            with_values,
            ..Plan::default()
        }
    }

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
        let values = (self.with_values && obstacle.is_none()).then(|| {
            Box::new(Values {
                before: now.map(|kv| kv.value.clone()),
                after: value.clone(),
            })
        });
        if obstacle.is_none() {
            self.writes.push(Write {
                key: key.clone(),
                value,
                expected: now.map_or(0, |kv| kv.mod_revision),
                guard: None,
            });
        }
        self.report.items.push(Item {
            key,
            action,
            values,
        });
    }

    /// Refuses a plan that would change a neighbour of the prefix.
    pub(crate) fn within(self, prefix: &Prefix) -> Result<Plan, Error> {
        self.writes
            .iter()
            .try_for_each(|write| prefix.check(&write.key))?;
        Ok(self)
    }

    /// What applying the plan would do.
    pub fn preview(self) -> Report {
        self.report
    }

    /// Makes all writes in one revision. Writes that exceed one request take several if they only
    /// create keys, or with `may_split`.
    ///
    /// # Errors
    /// [`Error::Conflict`] and [`Error::Interrupted`] say how many keys were changed. After
    /// [`Error::TooLarge`], [`Error::ValueTooLarge`], [`Error::Quota`] and [`Error::Cluster`], none
    /// was.
    pub async fn apply(mut self, client: &Client, may_split: bool) -> Result<Report, Error> {
        self.report.revisions = commit(client, &self.writes, may_split).await?;
        Ok(self.report)
    }
}
