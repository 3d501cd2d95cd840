//! Writes the keys of a prefix as a [`File`], and plans to bring a cluster to the state of one.

use std::collections::HashSet;
use std::io::Write;

use bytes::Bytes;
use keystead_client::{Client, Kind, Range, Scan};

use crate::error::Error;
use crate::file::{File, Origin, Writer};
use crate::plan::{Plan, Wanted};
use crate::point_in_time::{self, Keys};
use crate::prefix::Prefix;
use crate::{batches, lists};

/// A list with more keys is read in pages, so that the response for a batch of lists stays small.
const BATCHED_LIST_KEYS: i64 = 100;

/// What an export has written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Exported {
    /// The keys in the file.
    pub keys: usize,
    /// The keys that were left out because they have a lease.
    pub leased: usize,
    /// The revision at which they were read.
    pub revision: i64,
}

/// Writes the keys with this prefix. `scan` gives the revision and the consistency. Its memory does
/// not grow with the keys.
///
/// # Errors
/// [`Error::AmbiguousPrefix`], [`Error::Cluster`] and [`Error::Output`]. What was written until then
/// is not valid JSON.
pub async fn export(
    client: &Client,
    prefix: &Prefix,
    scan: Scan,
    out: impl Write,
) -> Result<Exported, Error> {
    let keys = prefix.range();
    let mut scanner = client.scan(Scan { keys, ..scan });
    // A call that is refused leaves no output.
    let mut next = scanner.next().await?;
    let mut file = Writer::begin(out, &prefix.bytes)?;
    let (mut keys, mut leased) = (0, 0);
    while let Some(kv) = next {
        if kv.lease == 0 {
            prefix.check(&kv.key)?;
            file.add(&kv.key, &kv.value)?;
            keys += 1;
        } else {
            leased += 1;
        }
        next = scanner.next().await?;
    }
    file.finish()?;
    Ok(Exported {
        keys,
        leased,
        revision: scanner.revision(),
    })
}

/// How a file is imported.
#[derive(Clone, Debug, Default)]
pub struct Import {
    /// What replaces the file's prefix.
    pub prefix: Option<Bytes>,
    /// See [`Prefix::is_raw`].
    pub is_prefix_raw: bool,
    /// Whether the keys with the prefix that the file lacks are deleted.
    pub prune: bool,
    /// Whether the report has the old and new values.
    pub with_values: bool,
}

impl Import {
    /// Plans to write the keys of a file, and to delete the other keys of its lists.
    ///
    /// # Errors
    /// [`Error::NoPrefix`], [`Error::UnknownFormat`], [`Error::UnevenPrefixes`],
    /// [`Error::AmbiguousPrefix`], [`Error::UnreadableList`] and [`Error::Cluster`].
    pub async fn plan(&self, client: &Client, file: File) -> Result<Plan, Error> {
        let mut file = self.moved(file)?;
        let mut plan = Plan::new(self.with_values);
        let stored = match self.prune {
            true => self.read_prefix(client, &file).await?,
            false => read_keys_and_lists(client, &file).await?,
        };
        let replaced = stored
            .keys()
            .filter(|key| self.prune || file.lists.owner(key).is_some());
        let mut names = Vec::from_iter(file.keys.keys().chain(replaced).cloned());
        names.sort();
        names.dedup();

        for key in names {
            let now = stored.get(&key);
            let wanted = Wanted {
                value: file.keys.remove(&key),
                key,
                was_leased: false,
            };
            plan.add(wanted, now, None);
        }

        // Only the first write to a list checks it, because a split plan would conflict with itself.
        let mut guarded = HashSet::new();
        for write in &mut plan.writes {
            let list = file
                .lists
                .owner(&write.key)
                .filter(|it| guarded.insert(&it[..]));
            write.guard = list.map(|name| Box::new(lists::not_written_since(name, &stored)));
        }
        Ok(plan)
    }

    /// Reads the keys under the file's prefix, and checks that they may be pruned.
    async fn read_prefix(&self, client: &Client, file: &File) -> Result<Keys, Error> {
        if file.origin == Origin::Unknown {
            return Err(Error::UnknownFormat);
        }
        let prefix = file
            .prefix
            .clone()
            .filter(|it| self.is_prefix_raw || !it.is_empty());
        let prefix = self.prefix(prefix.ok_or(Error::NoPrefix)?);
        let stored = point_in_time::keys(client, &prefix.range(), 0).await?;
        stored
            .values()
            .filter(|kv| kv.lease == 0 && !file.keys.contains_key(&kv.key))
            .try_for_each(|kv| prefix.check(&kv.key))?;
        Ok(stored)
    }

    /// A slash that only one of the prefixes has would turn `staging/db` into `appdb` or `app//db`.
    fn moved(&self, file: File) -> Result<File, Error> {
        let Some(new) = self.prefix.clone().map(|it| self.prefix(it)) else {
            return Ok(file);
        };
        let old = self.prefix(file.prefix.clone().unwrap_or_default());
        if old.is_ambiguous() && new.bytes.ends_with(b"/") {
            return Err(Error::UnevenPrefixes(
                String::from_utf8_lossy(&old.bytes).into_owned(),
            ));
        }
        let file = file.moved_to(new.bytes.clone());
        file.keys
            .keys()
            .chain(&file.lists.names)
            .try_for_each(|key| new.check(key))?;
        Ok(file)
    }

    fn prefix(&self, bytes: Bytes) -> Prefix {
        Prefix {
            bytes,
            is_raw: self.is_prefix_raw,
        }
    }
}

/// Reads only what the file replaces: its prefix may be empty, or exceed the user's permissions.
async fn read_keys_and_lists(client: &Client, file: &File) -> Result<Keys, Error> {
    let outside = file.keys.keys().filter(|it| file.lists.owner(it).is_none());
    let single = Vec::from_iter(outside.cloned());
    let found = batches::read(client, &single, 0).await?.into_iter();
    let mut stored = Keys::from_iter(found.flatten().map(|kv| (kv.key.clone(), kv)));

    let lists = read_lists(client, &Vec::from_iter(file.lists.names.iter().cloned())).await;
    stored.extend(lists.map_err(|error| match error {
        // The user may have permission for exactly the keys of the file.
        Error::Cluster(error) if error.kind == Kind::PermissionDenied => {
            Error::UnreadableList(error)
        }
        other => other,
    })?);
    Ok(stored)
}

/// Reads the items of lists, and the keys that stand for empty ones.
async fn read_lists(client: &Client, names: &[Bytes]) -> Result<Keys, Error> {
    let found = batches::read(client, names, 0).await?.into_iter();
    let mut stored = Keys::from_iter(found.flatten().map(|kv| (kv.key.clone(), kv)));

    let request = |name: &Bytes| Range {
        limit: BATCHED_LIST_KEYS,
        ..Range::new(lists::items(name))
    };
    let found = batches::read_each(client, names, request, |it| (!it.more).then_some(it.kvs));
    for (name, items) in names.iter().zip(found.await?) {
        match items {
            Some(kvs) => stored.extend(kvs.into_iter().map(|kv| (kv.key.clone(), kv))),
            None => stored.extend(point_in_time::keys(client, &lists::items(name), 0).await?),
        }
    }
    Ok(stored)
}
