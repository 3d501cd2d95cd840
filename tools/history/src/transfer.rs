//! Writes the keys of a prefix as a [`File`], and plans to bring a cluster to the state of one.

use std::io::Write;

use bytes::Bytes;
use keystead_client::{Client, KeyRange, Scan};

use crate::error::Error;
use crate::file::{File, Writer};
use crate::plan::{Plan, Wanted};
use crate::{batches, past};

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

/// Writes the keys with this prefix. `scan` gives the revision and the consistency. Its memory does not grow with the keys.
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
    let (mut keys, mut leased) = (0, 0);
    while let Some(kv) = next {
        if kv.lease == 0 {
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

/// Plans to write the keys of a file. With `prune`, all other keys with the file's prefix are deleted.
///
/// # Errors
/// [`Error::NoPrefix`] and [`Error::Cluster`].
pub async fn import(client: &Client, file: File, prune: bool) -> Result<Plan, Error> {
    let File { prefix, mut keys } = file;
    let mut names = Vec::from_iter(keys.keys().cloned());
    let now = if prune {
        let prefix = KeyRange::prefix(prefix.ok_or(Error::NoPrefix)?);
        let mut now = past::keys(client, &prefix, 0).await?;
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
