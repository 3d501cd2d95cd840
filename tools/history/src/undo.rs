//! Plans to revert one revision, or all changes of some keys since a point in the past.

use jiff::Timestamp;
use keystead_backup::{Archive, Target};
use keystead_client::{Client, KeyValue, Range};

use crate::batches;
use crate::error::Error;
use crate::plan::{Action, Plan, Wanted};
use crate::point_in_time::{self, Backup, Keys, Touched};
use crate::prefix::Prefix;
use crate::service::revision_at;
use crate::work::is_work;

/// A point in the past.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum When {
    /// The state after this revision.
    Revision(i64),
    /// The state at this time.
    Time(Timestamp),
}

/// Where an undo may read and write.
pub struct Undo<'a> {
    /// The cluster.
    pub client: &'a Client,
    /// The only keys to read and change.
    pub prefix: Prefix,
    /// What to read if the cluster no longer has the state.
    pub backup: Option<&'a Archive>,
    /// What is restored although it is skipped by default.
    pub overrides: Overrides,
}

/// The keys that an undo changes only on request.
#[derive(Clone, Copy, Debug, Default)]
pub struct Overrides {
    /// Those that were written later.
    pub later: bool,
    /// The items of queues and the records of jobs.
    pub work: bool,
}

impl Overrides {
    /// Why a key stays as it is. `later` is the action for one that was written later.
    fn obstacle(self, key: &[u8], later: Option<Action>) -> Option<Action> {
        let work = (!self.work && is_work(key)).then_some(Action::KeepWork);
        work.or(later.filter(|_| !self.later))
    }
}

impl Undo<'_> {
    /// Plans to restore the keys that `revision` changed to their previous state. A key is skipped
    /// if its value is no longer the one that the revision wrote. Values are compared, not
    /// revisions, so that consecutive undos work.
    ///
    /// # Errors
    /// [`Error::Compacted`] without a backup, [`Error::Backup`], [`Error::OtherCluster`],
    /// [`Error::AmbiguousPrefix`] and [`Error::Cluster`].
    pub async fn revision(&self, revision: i64) -> Result<Plan, Error> {
        let keys = self.prefix.range();
        let touched = match point_in_time::touched(self.client, &keys, revision).await {
            Ok(touched) => touched,
            Err(error) => self.backup(error).await?.touched(&keys, revision).await?,
        };
        let names = Vec::from_iter(touched.iter().map(|it| it.key.clone()));
        let now = batches::read(self.client, &names, 0).await?;
        let mut plan = Plan::default();
        for (touched, now) in touched.into_iter().zip(&now) {
            revert(&mut plan, touched, now.as_ref(), self.overrides);
        }
        plan.within(&self.prefix)
    }

    /// Plans to restore all keys to their state at a past point, and returns the revision of that
    /// state. Every value written since then counts as a later write, so by default only
    /// deleted keys are restored.
    ///
    /// # Errors
    /// Those of [`revision`](Self::revision), and without a backup those of [`revision_at`].
    pub async fn back_to(&self, when: When) -> Result<(Plan, i64), Error> {
        let (mut then, revision) = match self.keys_in_cluster(when).await {
            Ok(found) => found,
            Err(error) => {
                let target = match when {
                    When::Revision(revision) => Target::Revision(revision),
                    When::Time(time) => Target::Time(time.into()),
                };
                self.backup(error)
                    .await?
                    .keys(&self.prefix.range(), target)
                    .await?
            }
        };
        let now = point_in_time::keys(self.client, &self.prefix.range(), 0).await?;
        let mut names = Vec::from_iter(then.keys().chain(now.keys()).cloned());
        names.sort();
        names.dedup();
        let mut plan = Plan::default();
        for key in names {
            let (before, now) = (then.remove(&key), now.get(&key));
            let later = now.map(|kv| Action::KeepLater(Some(kv.mod_revision)));
            let obstacle = self.overrides.obstacle(&key, later);
            plan.add(Wanted::as_before(key, before), now, obstacle);
        }
        Ok((plan.within(&self.prefix)?, revision))
    }

    async fn keys_in_cluster(&self, when: When) -> Result<(Keys, i64), Error> {
        let revision = match when {
            When::Revision(revision) => revision,
            When::Time(time) => revision_at(self.client, time, false).await?,
        };
        let keys = point_in_time::keys(self.client, &self.prefix.range(), revision).await?;
        Ok((keys, revision))
    }

    /// The backup, if there is one and `error` says that the cluster lacks the state.
    async fn backup(&self, error: Error) -> Result<Backup<'_>, Error> {
        let Some(archive) = self.backup.filter(|_| error.needs_backup()) else {
            return Err(error);
        };
        let count = Range {
            count_only: true,
            ..Range::new(self.prefix.range())
        };
        Ok(Backup {
            archive,
            cluster_id: self.client.range(count).await?.header.cluster_id,
        })
    }
}

/// Adds the undo of one key's change to `plan`.
fn revert(plan: &mut Plan, touched: Touched, now: Option<&KeyValue>, overrides: Overrides) {
    let Touched { key, before, after } = touched;
    let is_later = now.map(|kv| &kv.value) != after.as_ref();
    let keep = Action::KeepLater(now.map(|kv| kv.mod_revision));
    let obstacle = overrides.obstacle(&key, is_later.then_some(keep));
    plan.add(Wanted::as_before(key, before), now, obstacle);
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    /// A state is the key's value, mod revision and lease. It is missing if the key does not exist.
    fn state(state: &Value) -> Option<KeyValue> {
        Some(KeyValue {
            value: state[0].as_str()?.to_owned().into(),
            mod_revision: state[1].as_i64()?,
            lease: state[2].as_i64()?,
            ..KeyValue::default()
        })
    }

    /// The web UI runs the same cases.
    #[test]
    fn an_undo_writes_only_keys_that_are_as_the_revision_left_them_and_have_no_lease() {
        let table = include_str!("../tests/undo.json");
        for case in serde_json::from_str::<Vec<Value>>(table).expect("the table is JSON") {
            let touched = Touched {
                key: case["key"].as_str().unwrap_or("k").to_owned().into(),
                before: state(&case["before"]),
                after: state(&case["after"]).map(|kv| kv.value),
            };
            let mut plan = Plan::default();
            let now = state(&case["now"]);
            revert(&mut plan, touched, now.as_ref(), Overrides::default());
            let write = plan.writes.first().map_or_else(String::new, |write| {
                let operation = match &write.value {
                    Some(value) => format!("put {}", value.escape_ascii()),
                    None => "delete".to_owned(),
                };
                format!(": {operation} if modified at {}", write.expected)
            });
            let action = match plan.preview().items.first().map(|item| item.action) {
                Some(Action::Create) => "create",
                Some(Action::Update) => "update",
                Some(Action::Delete) => "delete",
                Some(Action::KeepLater(_)) => "later",
                Some(Action::KeepLeased) => "leased",
                Some(Action::KeepWork) => "work",
                None => "unchanged",
            };
            assert_eq!(case["plan"], format!("{action}{write}"), "{case}");
        }
    }
}
