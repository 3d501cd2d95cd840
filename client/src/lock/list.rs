//! Lists locks with their holders and waiting clients, from the keys of the queues.

use std::collections::BTreeMap;

use bytes::Bytes;
use keystead_proto::mvccpb::KeyValue;

use super::value::{EntryValue, Sharing, handover_lease};
use crate::client::Client;
use crate::kv::scan::Scan;
use crate::process::Process;
use crate::types::error::Result;
use crate::types::key_range::KeyRange;

/// A lock that is held, with its queue. It may also be a semaphore, a reader-writer lock or an
/// election.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::exhaustive_structs)]
pub struct LockQueue {
    /// The name of the lock.
    pub name: Bytes,
    /// The clients that hold the lock: one, or several readers or holders of permits.
    pub holders: Vec<LockClient>,
    /// The clients that wait for it, in the order in which they get it.
    pub waiters: Vec<LockClient>,
    /// Other keys below the lock's name that are older than one of its waiters, such as data or the
    /// holders of a lock with a longer name. They count as holders, so a lock with such keys may
    /// have waiters and no holder.
    pub blockers: Vec<Bytes>,
}

/// A client that holds a lock or waits for it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::exhaustive_structs)]
pub struct LockClient {
    /// Its process. `None` for users of Go's packages and for candidates of an election, whose keys
    /// have no room for it.
    pub process: Option<Process>,
    /// The value of its key if that does not describe a process: what a candidate has proclaimed.
    /// Otherwise empty.
    pub value: Bytes,
    /// Its key in the queue. Deleting the key hands the lock over at once;
    /// [`Client::force_release`] waits for the holder.
    pub key: Bytes,
    /// The lease of its session, or that of the handover while the lock is being taken away.
    pub lease: i64,
    /// Its fencing token.
    pub fencing_token: i64,
}

impl LockClient {
    /// Whether an operator has begun to take the lock away from this holder.
    pub fn is_being_released(&self) -> bool {
        self.lease == handover_lease(self.fencing_token)
    }

    /// The earlier name of [`LockClient::is_being_released`].
    #[doc(hidden)]
    pub fn is_being_taken_away(&self) -> bool {
        self.is_being_released()
    }
}

/// The keys below the name of a lock.
#[derive(Default)]
struct Keys {
    entries: Vec<Entry>,
    /// The create revisions and names of the keys that are not its entries.
    others: Vec<(i64, Bytes)>,
}

/// A key of a queue.
struct Entry {
    sharing: Sharing,
    client: LockClient,
}

impl Client {
    /// Lists the locks whose names begin with `prefix` and that are held, with their holders and
    /// waiting clients. It reads all keys with this prefix. A prefix that selects some keys of a
    /// lock's queue lists that whole lock.
    ///
    /// ```no_run
    /// # async fn example(client: keystead_client::Client) -> keystead_client::Result<()> {
    /// for lock in client.locks("locks/").await? {
    ///     println!("{:?} is held by {:?}", lock.name, lock.holders);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// See [`Client::range`].
    pub async fn locks(&self, prefix: impl Into<Bytes>) -> Result<Vec<LockQueue>> {
        let client = self.for_bulk_call();
        let prefix = prefix.into();
        let mut keys = KeyRange::prefix(prefix.clone());
        let mut queues = client.queues(keys.clone()).await?;
        if let Some(wider) = queues.wider_prefix(&prefix) {
            keys = KeyRange::prefix(wider);
            queues = client.queues(keys.clone()).await?;
            queues.retain(&prefix);
        }

        // A second pass, because a key may precede the entries of its lock, and the keys may not
        // fit in memory.
        let mut scan = client.scan(Scan {
            keys_only: true,
            ..Scan::new(keys)
        });
        while !queues.0.is_empty()
            && let Some(kv) = scan.next().await?
        {
            queues.add_other(&kv);
        }
        Ok(queues.into_locks())
    }

    async fn queues(&self, keys: KeyRange) -> Result<Queues> {
        let mut queues = Queues::default();
        let mut scan = self.scan(Scan::new(keys));
        while let Some(kv) = scan.next().await? {
            queues.add_entry(&kv);
        }
        Ok(queues)
    }
}

#[derive(Default)]
struct Queues(BTreeMap<Bytes, Keys>);

impl Queues {
    /// Call it in key order.
    fn add_entry(&mut self, kv: &KeyValue) {
        if let Some((name, entry)) = read(kv) {
            self.0.entry(name).or_default().entries.push(entry);
        }
    }

    /// The prefix of the whole queues, if the keys with `prefix` may be only a part of one. Who
    /// holds a lock depends on all of its queue.
    fn wider_prefix(&self, prefix: &[u8]) -> Option<Vec<u8>> {
        let mut whole = self.0.keys().map(|name| [name, &b"/"[..]].concat());
        whole.find(|whole| !whole.starts_with(prefix))
    }

    /// Keeps the locks that have an entry with `prefix`.
    fn retain(&mut self, prefix: &[u8]) {
        let has_prefix = |entry: &Entry| entry.client.key.starts_with(prefix);
        self.0.retain(|_, keys| keys.entries.iter().any(has_prefix));
    }

    /// Adds `kv` to each lock above it whose entry it is not.
    fn add_other(&mut self, kv: &KeyValue) {
        for (slash, _) in kv.key.iter().enumerate().filter(|(_, byte)| **byte == b'/') {
            if let Some(Keys { entries, others }) = self.0.get_mut(&kv.key[..slash])
                && entries
                    .binary_search_by(|it| it.client.key.cmp(&kv.key))
                    .is_err()
            {
                others.push((kv.create_revision, Bytes::copy_from_slice(&kv.key)));
            }
        }
    }

    fn into_locks(self) -> Vec<LockQueue> {
        let queues = self.0.into_iter();
        queues.map(|(name, keys)| queue(name, keys)).collect()
    }
}

/// The name of the lock and the entry. `None` if the key does not belong to a queue: its last part
/// must be the key's own lease, or for Go's `recipes.RWMutex` a time. During a handover the key has
/// another lease.
fn read(kv: &KeyValue) -> Option<(Bytes, Entry)> {
    let slash = kv.key.iter().rposition(|&byte| byte == b'/')?;
    let (queue, own) = (kv.key.slice(..slash), &kv.key[slash + 1..]);
    if is_line_of_consumers(&queue) {
        return None;
    }

    let lease = format!("{:x}", kv.lease);
    let named_by_lease = kv.lease != 0
        && own
            .strip_prefix(lease.as_bytes())
            .is_some_and(|number| number.is_empty() || number.starts_with(b"-"));
    let in_handover = kv.lease == handover_lease(kv.create_revision);
    let value = EntryValue::read(&kv.value);
    let sharing = match &value {
        _ if !named_by_lease && !in_handover => of_go(&queue, own).filter(|_| kv.lease != 0)?,
        Some(value) => value.sharing,
        None if named_by_lease => Sharing::Exclusive,
        None => of_go(&queue, own).unwrap_or_default(),
    };

    let part = match sharing {
        Sharing::Exclusive | Sharing::Permits(_) => "",
        Sharing::Read => "/read",
        Sharing::Write => "/write",
    };
    let name = queue.slice(..queue.strip_suffix(part.as_bytes())?.len());

    let client = LockClient {
        value: value
            .as_ref()
            .map_or_else(|| kv.value.clone(), |_| Bytes::new()),
        process: value.map(|value| value.process),
        key: kv.key.clone(),
        lease: kv.lease,
        fencing_token: kv.create_revision,
    };
    Some((name, Entry { sharing, client }))
}

/// The idle consumers of a work queue have keys like those of a lock, and hold nothing.
fn is_line_of_consumers(queue: &[u8]) -> bool {
    queue.ends_with(b"/waiting")
        && queue
            .split(|byte| *byte == b'/')
            .any(|part| part == b"#claims")
}

/// How an entry of Go's `recipes.RWMutex` shares the lock.
fn of_go(queue: &[u8], own: &[u8]) -> Option<Sharing> {
    let is_time = !own.is_empty() && own.iter().all(u8::is_ascii_digit);
    match is_time {
        true if queue.ends_with(b"/read") => Some(Sharing::Read),
        true if queue.ends_with(b"/write") => Some(Sharing::Write),
        _ => None,
    }
}

fn queue(
    name: Bytes,
    Keys {
        mut entries,
        mut others,
    }: Keys,
) -> LockQueue {
    entries.sort_by_key(|entry| entry.client.fencing_token);
    others.sort();
    let of_writers = [&name[..], b"/write/"].concat();

    let (mut holders, mut waiters) = (Vec::new(), Vec::new());
    let (mut writers, mut smallest_limit, mut blocking) = (0, usize::MAX, 0);
    for (older, Entry { sharing, client }) in entries.into_iter().enumerate() {
        let others =
            &others[..others.partition_point(|(created, _)| *created < client.fencing_token)];
        smallest_limit = smallest_limit.min(sharing.permits().unwrap_or(usize::MAX));
        let holds = match sharing {
            Sharing::Read => {
                writers == 0 && !others.iter().any(|(_, key)| key.starts_with(&of_writers))
            }
            _ => older + others.len() < smallest_limit,
        };

        writers += usize::from(sharing == Sharing::Write);
        if holds {
            holders.push(client);
        } else {
            blocking = others.len();
            waiters.push(client);
        }
    }

    LockQueue {
        name,
        holders,
        waiters,
        blockers: others
            .into_iter()
            .take(blocking)
            .map(|(_, key)| key)
            .collect(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    #[derive(serde::Deserialize)]
    struct Case {
        name: String,
        /// The key, its lease in hex and its value, in the order of creation from revision 1.
        keys: Vec<(String, String, Value)>,
        #[serde(default)]
        prefix: String,
        /// The name, the fencing tokens of the holders and of the waiters, and the blockers.
        locks: Vec<String>,
    }

    fn describe(lock: &LockQueue) -> String {
        let tokens = |clients: &[LockClient]| {
            let tokens = Vec::from_iter(clients.iter().map(|it| it.fencing_token.to_string()));
            format!("[{}]", tokens.join(","))
        };
        let name = lock.name.escape_ascii().to_string();
        let mut words = vec![name, tokens(&lock.holders), tokens(&lock.waiters)];
        words.extend(lock.blockers.iter().map(|it| it.escape_ascii().to_string()));
        words.join(" ")
    }

    /// The web UI runs the same cases.
    #[test]
    fn locks_are_listed_from_the_keys_of_their_queues() {
        let table = include_str!("../../tests/locks.json");
        for case in serde_json::from_str::<Vec<Case>>(table).expect("the table is valid") {
            let mut stored = Vec::new();
            for (create_revision, (key, lease, value)) in (1..).zip(case.keys) {
                let value = match value {
                    Value::String(text) => text,
                    json => json.to_string(),
                };
                stored.push(KeyValue {
                    key: key.into(),
                    value: value.into(),
                    lease: i64::from_str_radix(&lease, 16).expect("the lease is in hex"),
                    create_revision,
                    ..KeyValue::default()
                });
            }
            stored.sort_by_key(|kv| kv.key.clone());
            let scan = |prefix: &[u8]| {
                let mut queues = Queues::default();
                let selected = stored.iter().filter(|kv| kv.key.starts_with(prefix));
                selected.for_each(|kv| queues.add_entry(kv));
                queues
            };
            let prefix = case.prefix.as_bytes();
            let wider = scan(prefix).wider_prefix(prefix);
            let mut queues = scan(wider.as_deref().unwrap_or(prefix));
            queues.retain(prefix);
            stored.iter().for_each(|kv| queues.add_other(kv));
            let listed = Vec::from_iter(queues.into_locks().iter().map(describe));
            assert_eq!(listed, case.locks, "{}", case.name);
        }
    }
}
