//! Plans to take back one revision, or all changes of some keys since a point in the past.

use std::collections::BTreeMap;

use bytes::Bytes;
use chrono::{DateTime, Utc};
use keystead_backup::{Archive, Target};
use keystead_client::{Client, KeyRange, Range};

use crate::batches;
use crate::error::Error;
use crate::listing::{Query, list};
use crate::past::{self, Backup, Keys, Touched};
use crate::plan::{Action, Plan, Wanted};
use crate::service::revision_at;

/// A point in the past.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum When {
    /// The state after this revision.
    Revision(i64),
    /// The state at this time.
    Time(DateTime<Utc>),
}

/// Where an undo may read and write.
pub struct Undo<'a> {
    /// The cluster.
    pub client: &'a Client,
    /// The only keys to read and change.
    pub keys: KeyRange,
    /// What to read if the cluster no longer has the state.
    pub backup: Option<&'a Archive>,
    /// Whether later writes are overwritten too.
    pub force: bool,
}

impl Undo<'_> {
    /// Plans to give the keys that `revision` has changed the state that they had before it. A key that was written or
    /// deleted later stays.
    ///
    /// # Errors
    /// [`Error::Compacted`] without a backup, [`Error::Backup`], [`Error::OtherCluster`] and [`Error::Cluster`].
    pub async fn revision(&self, revision: i64) -> Result<Plan, Error> {
        let touched = match past::touched(self.client, &self.keys, revision).await {
            Err(error) => {
                self.backup(error)
                    .await?
                    .touched(&self.keys, revision)
                    .await?
            }
            Ok(touched) => touched,
        };
        let names = Vec::from_iter(touched.iter().map(|it| it.key.clone()));
        let now = batches::read(self.client, &names, 0).await?;
        let still_deleted = touched.iter().zip(&now);
        let still_deleted = still_deleted.filter(|(it, now)| it.deleted && now.is_none());
        let still_deleted = Vec::from_iter(still_deleted.map(|(it, _)| &it.key));
        let deleted_again = self.changed_after(&still_deleted, revision).await?;
        let mut plan = Plan::default();
        for (touched, now) in touched.into_iter().zip(now) {
            let Touched {
                key,
                before,
                deleted,
            } = touched;
            let later = match &now {
                Some(kv) => (kv.mod_revision != revision).then_some(Some(kv.mod_revision)),
                None if deleted => deleted_again.get(&key).map(|revision| Some(*revision)),
                None => Some(None),
            };
            let obstacle = later.filter(|_| !self.force).map(Action::KeepLater);
            plan.add(Wanted::as_before(key, before), now.as_ref(), obstacle);
        }
        Ok(plan)
    }

    /// Plans to give all keys the state that they had then, and returns the revision of that state. Every value that was
    /// written since is a later write, so without `force` only deleted keys return.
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
                self.backup(error).await?.keys(&self.keys, target).await?
            }
        };
        let now = past::keys(self.client, &self.keys, 0).await?;
        let mut names = Vec::from_iter(then.keys().chain(now.keys()).cloned());
        names.sort();
        names.dedup();
        let mut plan = Plan::default();
        for key in names {
            let (before, now) = (then.remove(&key), now.get(&key));
            let later = now.filter(|_| !self.force);
            let obstacle = later.map(|kv| Action::KeepLater(Some(kv.mod_revision)));
            plan.add(Wanted::as_before(key, before), now, obstacle);
        }
        Ok((plan, revision))
    }

    async fn keys_in_cluster(&self, when: When) -> Result<(Keys, i64), Error> {
        let revision = match when {
            When::Revision(revision) => revision,
            When::Time(time) => revision_at(self.client, time, false).await?,
        };
        let keys = past::keys(self.client, &self.keys, revision).await?;
        Ok((keys, revision))
    }

    /// The last change after `revision` of those of these ascending keys that have one.
    async fn changed_after(
        &self,
        keys: &[&Bytes],
        revision: i64,
    ) -> Result<BTreeMap<Bytes, i64>, Error> {
        let (Some(first), Some(last)) = (keys.first(), keys.last()) else {
            return Ok(BTreeMap::new());
        };
        let range = match first == last {
            true => KeyRange::key(Bytes::clone(first)),
            false => KeyRange::between(Bytes::clone(first), [&last[..], b"\0"].concat()),
        };
        let later = list(self.client, &Query::all(range, revision + 1..=i64::MAX)).await?;
        let oldest_first = later.changes.into_iter().rev();
        Ok(oldest_first.map(|it| (it.key, it.revision)).collect())
    }

    /// The backup, if there is one and `error` says that the cluster lacks the state.
    async fn backup(&self, error: Error) -> Result<Backup<'_>, Error> {
        let Some(archive) = self.backup.filter(|_| error.needs_backup()) else {
            return Err(error);
        };
        let count = Range {
            count_only: true,
            ..Range::new(self.keys.clone())
        };
        Ok(Backup {
            archive,
            cluster_id: self.client.range(count).await?.header.cluster_id,
        })
    }
}
