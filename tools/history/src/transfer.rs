//! Writes the keys of a prefix as a [`File`], and plans to bring a cluster to the state of one.

use std::io::Write;

use bytes::Bytes;
use keystead_client::{Client, KeyRange, Scan};

use crate::error::Error;
use crate::file::{File, Origin, Writer};
use crate::plan::{Plan, Wanted};
use crate::prefix::Prefix;
use crate::{batches, point_in_time};

/// What an export has written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Exported {
    /// The keys in the file.
    pub keys: usize,
    /// The keys that were left out because they have a lease.
    pub leased: usize,
    /// The keys in the file that only begin like the prefix, as `app2/db` does with `app`.
    pub neighbours: usize,
    /// The revision at which they were read.
    pub revision: i64,
}

/// Writes the keys with this prefix. `scan` gives the revision and the consistency. Its memory does
/// not grow with the keys.
///
/// # Errors
/// [`Error::Cluster`] and [`Error::Output`]. What was written until then is not valid JSON.
pub async fn export(
    client: &Client,
    prefix: Bytes,
    scan: Scan,
    out: impl Write,
) -> Result<Exported, Error> {
    let keys = KeyRange::prefix(prefix.clone());
    let mut scanner = client.scan(Scan { keys, ..scan });
    // A call that is refused leaves no output.
    let mut next = scanner.next().await?;
    let mut file = Writer::begin(out, &prefix)?;
    let prefix = Prefix {
        bytes: prefix,
        is_raw: false,
    };
    let (mut keys, mut leased, mut neighbours) = (0, 0, 0);
    while let Some(kv) = next {
        if kv.lease == 0 {
            file.add(&kv.key, &kv.value)?;
            keys += 1;
            neighbours += usize::from(prefix.check(&kv.key).is_err());
        } else {
            leased += 1;
        }
        next = scanner.next().await?;
    }
    file.finish()?;
    Ok(Exported {
        keys,
        leased,
        neighbours,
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
}

impl Import {
    /// Plans to write the keys of a file.
    ///
    /// # Errors
    /// [`Error::NoPrefix`], [`Error::UnknownFormat`], [`Error::UnevenPrefixes`],
    /// [`Error::AmbiguousPrefix`] and [`Error::Cluster`].
    pub async fn plan(&self, client: &Client, file: File) -> Result<Plan, Error> {
        let File {
            prefix,
            mut keys,
            origin,
        } = self.moved(file)?;
        let mut names = Vec::from_iter(keys.keys().cloned());
        let now = if self.prune {
            if origin == Origin::Unknown {
                return Err(Error::UnknownFormat);
            }
            let prefix = prefix.filter(|it| origin == Origin::Export || !it.is_empty());
            let prefix = self.prefix(prefix.ok_or(Error::NoPrefix)?);
            let mut now = point_in_time::keys(client, &prefix.range(), 0).await?;
            for kv in now
                .values()
                .filter(|kv| kv.lease == 0 && !keys.contains_key(&kv.key))
            {
                prefix.check(&kv.key)?;
            }
            names.extend(now.keys().cloned());
            names.sort();
            names.dedup();
            names.iter().map(|key| now.remove(key)).collect()
        } else {
            batches::read(client, &names, 0).await?
        };
        let mut plan = Plan::default();
        for (key, now) in names.into_iter().zip(now) {
            let wanted = Wanted {
                value: keys.remove(&key),
                key,
                was_leased: false,
            };
            plan.add(wanted, now.as_ref(), None);
        }
        Ok(plan)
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
        file.keys.keys().try_for_each(|key| new.check(key))?;
        Ok(file)
    }

    fn prefix(&self, bytes: Bytes) -> Prefix {
        Prefix {
            bytes,
            is_raw: self.is_prefix_raw,
        }
    }
}
