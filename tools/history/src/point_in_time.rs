//! Reads keys as they were at an earlier point in time: from the cluster's history, or from a
//! backup.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use keystead_backup::{Archive, PastState, Target};
use keystead_client::{Client, KeyRange, KeyValue, Kind, Range, Scan};

use crate::batches;
use crate::error::Error;
use crate::listing::{Query, list};

/// The keys that are read from a backup's state at a time.
const PAGE_KEYS: usize = 1000;

/// Keys with their values.
pub(crate) type Keys = BTreeMap<Bytes, KeyValue>;

/// What a revision did to one key.
pub(crate) struct Touched {
    pub key: Bytes,
    pub before: Option<KeyValue>,
    /// `None` if the revision has deleted it.
    pub after: Option<Bytes>,
}

/// The keys of a range at `revision`, or now for 0.
pub(crate) async fn keys(client: &Client, keys: &KeyRange, revision: i64) -> Result<Keys, Error> {
    let mut scanner = client.scan(Scan {
        revision,
        ..Scan::new(keys.clone())
    });
    let mut found = Keys::new();
    while let Some(kv) = scanner.next().await.map_err(compacted(revision))? {
        found.insert(kv.key.clone(), kv);
    }
    Ok(found)
}

/// The keys of a range that `revision` has changed, in their order.
pub(crate) async fn touched(
    client: &Client,
    keys: &KeyRange,
    revision: i64,
) -> Result<Vec<Touched>, Error> {
    let earlier = (revision - 1).max(1);
    // A listing does not fail for a revision that is compacted or does not exist yet.
    for revision in [revision, earlier] {
        let count = Range {
            revision,
            count_only: true,
            ..Range::new(keys.clone())
        };
        client.range(count).await.map_err(compacted(earlier))?;
    }
    let listing = list(client, &Query::all(keys.clone(), revision..=revision)).await?;
    if listing.compacted.is_some() {
        return Err(Error::Compacted(earlier));
    }
    // A transaction can change a key twice.
    let names = BTreeSet::from_iter(listing.changes.into_iter().map(|it| it.key));
    let names = Vec::from_iter(names);
    let read = async |at| {
        batches::read(client, &names, at)
            .await
            .map_err(compacted(earlier))
    };
    let states = read(earlier).await?.into_iter().zip(read(revision).await?);
    let touched = names
        .iter()
        .zip(states)
        .map(|(key, (before, after))| Touched {
            key: key.clone(),
            before,
            after: after.map(|kv| kv.value),
        });
    Ok(touched.collect())
}

fn compacted(revision: i64) -> impl Fn(keystead_client::Error) -> Error {
    move |error| match error.kind {
        Kind::Compacted => Error::Compacted(revision),
        _ => error.into(),
    }
}

/// A backup of the cluster with this id.
pub(crate) struct Backup<'a> {
    pub archive: &'a Archive,
    pub cluster_id: u64,
}

impl Backup<'_> {
    /// Like [`keys`]. Also returns the revision of the state.
    pub(crate) async fn keys(&self, keys: &KeyRange, target: Target) -> Result<(Keys, i64), Error> {
        let (state, mut found) = (self.state(target).await?, Keys::new());
        each_key(&state, keys, |kv| {
            found.insert(kv.key.clone(), kv);
            Ok(())
        })?;
        Ok((found, state.revision()))
    }

    /// Like [`touched`]. It compares two states, because the later one may be compacted too.
    pub(crate) async fn touched(
        &self,
        keys: &KeyRange,
        revision: i64,
    ) -> Result<Vec<Touched>, Error> {
        let after = self.state(Target::Revision(revision)).await?;
        let before = self.state(Target::Revision((revision - 1).max(1))).await?;
        let get = |state: &PastState, key: &[u8]| state.keys(key, b"", 1).map(|mut it| it.pop());
        let mut touched = Vec::new();
        each_key(&after, keys, |kv| {
            if kv.mod_revision == revision {
                touched.push(Touched {
                    before: get(&before, &kv.key)?,
                    key: kv.key,
                    after: Some(kv.value),
                });
            }
            Ok(())
        })?;
        each_key(&before, keys, |kv| {
            if get(&after, &kv.key)?.is_none() {
                touched.push(Touched {
                    key: kv.key.clone(),
                    before: Some(kv),
                    after: None,
                });
            }
            Ok(())
        })?;
        touched.sort_by(|a, b| a.key.cmp(&b.key));
        Ok(touched)
    }

    /// The keys of another cluster must not be written here by mistake. A restored cluster has a
    /// new id, so a user may name the chain.
    async fn state(&self, target: Target) -> Result<PastState, Error> {
        let state = self.archive.state(target).await?;
        if state.span().cluster_id != self.cluster_id && self.archive.chain.is_none() {
            return Err(Error::OtherCluster(state.span().chain));
        }
        Ok(state)
    }
}

fn each_key(
    state: &PastState,
    keys: &KeyRange,
    mut each: impl FnMut(KeyValue) -> Result<(), Error>,
) -> Result<(), Error> {
    let mut from = keys.key.to_vec();
    loop {
        let page = state.keys(&from, &keys.end, PAGE_KEYS)?;
        let next = page
            .get(PAGE_KEYS - 1)
            .map(|kv| [&kv.key[..], b"\0"].concat());
        page.into_iter().try_for_each(&mut each)?;
        match next {
            Some(next) => from = next,
            None => return Ok(()),
        }
    }
}
