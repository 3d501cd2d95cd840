//! Sends the writes of a plan as one transaction: either all keys change in one revision, or none
//! does.
//!
//! A server limits the operations along each path through nested transactions, so a tree of them
//! holds as many writes as fit into a request. A failed comparison normally skips only the writes
//! of its own leaf. Here it selects a put with a lease that does not exist, for which the server
//! refuses the whole request before it writes anything.
//!
//! ```text
//! then ─┬─ if 16 keys are unchanged then write them else put with a missing lease
//!       └─ …
//! ```

use bytes::Bytes;
use keystead_client::{Client, Compare, Delete, KeyRange, Kind, Op, Put, Relation, Txn};

use crate::batches::is_too_large;
use crate::error::Error;

/// The operations on each level. Servers allow 128 on a path by default, which is enough for
/// billions of keys.
const FAN_OUT: usize = 16;

/// The change of one key.
#[derive(Debug)]
pub(crate) struct Write {
    pub key: Bytes,
    /// `None` deletes the key.
    pub value: Option<Bytes>,
    /// The revision that the key must still have; 0 if it must not exist.
    pub expected: i64,
    /// A further condition, on other keys.
    pub guard: Option<Box<Compare>>,
}

/// Makes the writes, and returns the first and the last revision. Writes that exceed one request
/// take several if `may_split` is set, or if they only create keys: no reader can then see a mix of
/// old and new values.
pub(crate) async fn commit(
    client: &Client,
    writes: &[Write],
    may_split: bool,
) -> Result<Option<(i64, i64)>, Error> {
    if writes.is_empty() {
        return Ok(None);
    }
    if !may_split {
        match send(client, &[writes]).await {
            Err(Error::Interrupted { cause, .. }) if is_too_large(&cause) => {
                if !writes.iter().all(Write::creates_key) {
                    return Err(too_large(writes, cause));
                }
            }
            outcome => return outcome,
        }
    }
    send(client, &split(client, writes).await?).await
}

/// Sends each part as one transaction.
async fn send(client: &Client, parts: &[&[Write]]) -> Result<Option<(i64, i64)>, Error> {
    let (mut revisions, mut written) = (None, 0);
    for part in parts {
        let revision = match client.txn(transaction(part)).await {
            Ok(response) => response.header.revision,
            Err(error) if error.kind == Kind::LeaseNotFound => {
                return Err(Error::Conflict { written });
            }
            Err(cause) => return Err(Error::Interrupted { written, cause }),
        };
        revisions.get_or_insert((revision, revision)).1 = revision;
        written += part.len();
    }
    Ok(revisions)
}

/// Divides the writes into parts that the server accepts. It checks the size and the permissions of
/// a transaction even if that does not run, so a part that it would refuse is found before any
/// other is written.
async fn split<'a>(client: &Client, writes: &'a [Write]) -> Result<Vec<&'a [Write]>, Error> {
    let (mut parts, mut untried) = (Vec::new(), vec![writes]);
    while let Some(part) = untried.pop() {
        let never = Compare::version(part[0].key.clone(), Relation::Less, 0);
        let trial = Txn::when([never]).then([Op::Txn(transaction(part))]);
        match client.txn(trial).await {
            Ok(_) => parts.push(part),
            Err(error) if !is_too_large(&error) => return Err(error.into()),
            Err(error) if part.len() == 1 => return Err(too_large(part, error)),
            Err(_) => {
                let (first, second) = part.split_at(part.len() / 2);
                untried.extend([second, first]);
            }
        }
    }
    if parts.len() > 1 {
        check_quota(client, writes).await?;
    }
    Ok(parts)
}

/// Refuses writes that cannot fit even without overhead. A server may hide its status or not report
/// its quota.
async fn check_quota(client: &Client, writes: &[Write]) -> Result<(), Error> {
    let status = client.status().await.ok();
    let Some(status) = status.filter(|it| it.db_size_quota_bytes > 0) else {
        return Ok(());
    };
    let free_bytes = status.db_size_quota_bytes - status.db_size_in_use_bytes;
    let free_bytes = usize::try_from(free_bytes).unwrap_or(0);
    let needed_bytes = writes.iter().map(Write::size_bytes).sum();
    match needed_bytes > free_bytes {
        true => Err(Error::Quota {
            needed_bytes,
            free_bytes,
        }),
        false => Ok(()),
    }
}

fn transaction(writes: &[Write]) -> Txn {
    if writes.len() > FAN_OUT {
        let subtrees = writes.chunks(FAN_OUT.pow((writes.len() - 1).ilog(FAN_OUT)));
        return Txn::default().then(subtrees.map(|it| Op::Txn(transaction(it))));
    }
    let abort = Put {
        // Servers choose only positive ids, and no client can guess this one.
        lease: fastrand::i64(..0),
        ..Put::new(writes[0].key.clone(), Bytes::new())
    };
    let guards = writes.iter().filter_map(|it| it.guard.as_deref().cloned());
    Txn::when(writes.iter().map(Write::compare).chain(guards))
        .then(writes.iter().map(Write::op))
        .otherwise([Op::Put(abort)])
}

fn too_large(writes: &[Write], cause: keystead_client::Error) -> Error {
    match writes {
        [write] => Error::ValueTooLarge {
            key: String::from_utf8_lossy(&write.key).into_owned(),
            cause,
        },
        _ => Error::TooLarge {
            keys: writes.len(),
            cause,
        },
    }
}

impl Write {
    fn creates_key(&self) -> bool {
        self.expected == 0
    }

    fn compare(&self) -> Compare {
        Compare::mod_revision(self.key.clone(), Relation::Equal, self.expected)
    }

    fn op(&self) -> Op {
        match &self.value {
            Some(value) => Op::Put(Put::new(self.key.clone(), value.clone())),
            None => Op::Delete(Delete::new(KeyRange::key(self.key.clone()))),
        }
    }

    fn size_bytes(&self) -> usize {
        self.key.len() + self.value.as_ref().map_or(0, Bytes::len)
    }
}
