//! Lists locks with their holders and waiting clients, from the keys of the queues.

use std::collections::BTreeMap;

use bytes::Bytes;
use keystead_proto::mvccpb::KeyValue;

use super::value::{EntryValue, Sharing, handover_lease};
use crate::client::Client;
use crate::error::Result;
use crate::key_range::KeyRange;
use crate::kv::scan::Scan;
use crate::process::Process;

/// A lock that is held, with its queue. It may also be a semaphore, a reader-writer lock or an election.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LockQueue {
    /// The name of the lock.
    pub name: Bytes,
    /// The clients that hold the lock: one, or several readers or holders of permits.
    pub holders: Vec<LockClient>,
    /// The clients that wait for it, in the order in which they get it.
    pub waiters: Vec<LockClient>,
    /// Other keys below the lock's name that are older than one of its waiters, such as data or the holders of a lock
    /// with a longer name. They count as holders, so a lock with such keys may have waiters and no holder.
    pub blockers: Vec<Bytes>,
}

/// A client that holds a lock or waits for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LockClient {
    /// Its process. `None` for users of Go's packages and for candidates of an election, whose keys have no room for
    /// it.
    pub process: Option<Process>,
    /// The value of its key if that does not describe a process: what a candidate has proclaimed. Otherwise empty.
    pub value: Bytes,
    /// Its key in the queue. Deleting the key hands the lock over at once; [`Client::take_away`] waits for the holder.
    pub key: Bytes,
    /// The lease of its session, or that of the handover while the lock is being taken away.
    pub lease: i64,
    /// Its fencing token.
    pub fencing_token: i64,
}

impl LockClient {
    /// Whether an operator has begun to take the lock away from this holder.
    pub fn is_being_taken_away(&self) -> bool {
        self.lease == handover_lease(self.fencing_token)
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
    /// Lists the locks whose names begin with `prefix` and that are held, with their holders and waiting clients. It
    /// reads all keys with this prefix.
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
        let keys = KeyRange::prefix(prefix);
        let mut queues = Queues::default();
        let mut scan = self.scan(Scan::new(keys.clone()));
        while let Some(kv) = scan.next().await? {
            queues.add_entry(&kv);
        }
        // A second pass, because a key may precede the entries of its lock, and the keys may not fit in memory.
        let mut scan = self.scan(Scan {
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

/// The name of the lock and the entry. `None` if the key does not belong to a queue: its last part must be the key's
/// own lease, or for Go's `recipes.RWMutex` a time. During a handover the key has another lease.
fn read(kv: &KeyValue) -> Option<(Bytes, Entry)> {
    let slash = kv.key.iter().rposition(|&byte| byte == b'/')?;
    let (queue, own) = (kv.key.slice(..slash), &kv.key[slash + 1..]);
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
    use super::*;

    /// The holders and the waiters by the last part of their keys, for keys in the order of their creation.
    fn listed(kvs: &[(&'static str, i64, &str)]) -> Vec<String> {
        let mut stored = Vec::new();
        for (revision, (key, lease, sharing)) in kvs.iter().enumerate() {
            let value = match *sharing {
                "" => String::new(),
                sharing => {
                    format!(r#"{{"host":"a","program":"b","pid":1,"since":1,"sharing":{sharing}}}"#)
                }
            };
            let kv = KeyValue {
                key: Bytes::from_static(key.as_bytes()),
                value: value.into(),
                lease: *lease,
                create_revision: revision as i64 + 1,
                ..KeyValue::default()
            };
            stored.push(kv);
        }
        stored.sort_by_key(|kv| kv.key.clone());
        let mut queues = Queues::default();
        stored.iter().for_each(|kv| queues.add_entry(kv));
        stored.iter().for_each(|kv| queues.add_other(kv));
        let tokens = |clients: Vec<LockClient>| {
            let tokens = clients.iter().map(|client| client.fencing_token);
            tokens.collect::<Vec<_>>()
        };
        let locks = queues.into_locks().into_iter().map(|lock| {
            let blockers = lock
                .blockers
                .iter()
                .map(|key| format!(" {}", key.escape_ascii()));
            let name = String::from_utf8_lossy(&lock.name).into_owned();
            format!(
                "{name} {:?} {:?}",
                tokens(lock.holders),
                tokens(lock.waiters)
            ) + &String::from_iter(blockers)
        });
        locks.collect()
    }

    #[test]
    fn the_oldest_key_holds_a_lock() {
        let keys = [("x/2b", 0x2b, ""), ("x/2a", 0x2a, ""), ("y/2a-1", 0x2a, "")];
        assert_eq!(listed(&keys), ["x [1] [2]", "y [3] []"]);
    }

    #[test]
    fn permits_and_readers_share_a_lock() {
        let permits = r#"{"permits":2}"#;
        let semaphore =
            [1, 2, 3].map(|lease| (["", "s/1", "s/2", "s/3"][lease], lease as i64, permits));
        assert_eq!(listed(&semaphore), ["s [1, 2] [3]"]);
        let (read, write) = (r#""read""#, r#""write""#);
        let rwlock = [
            ("t/read/1", 1, read),
            ("t/read/1736000000000000000", 2, ""),
            ("t/write/3", 3, write),
            ("t/read/4", 4, read),
        ];
        assert_eq!(listed(&rwlock), ["t [1, 2] [3, 4]"]);
        assert_eq!(listed(&rwlock[2..]), ["t [1] [2]"]);
    }

    #[test]
    fn a_client_behind_another_key_or_a_smaller_limit_is_a_waiter() {
        let stored = [
            ("x/last-run", 0, ""),
            ("x/2a", 0x2a, ""),
            ("x/later", 0, ""),
        ];
        assert_eq!(listed(&stored), ["x [] [2] x/last-run"]);
        let nested = [("x/y/2b", 0x2b, ""), ("x/2a", 0x2a, "")];
        assert_eq!(listed(&nested), ["x [] [2] x/y/2b", "x/y [1] []"]);
        let (two, five) = (r#"{"permits":2}"#, r#"{"permits":5}"#);
        let semaphore = [("s/1", 1, two), ("s/2", 2, five), ("s/3", 3, five)];
        assert_eq!(listed(&semaphore), ["s [1, 2] [3]"]);
    }

    #[test]
    fn a_holder_stays_listed_during_a_handover() {
        let keys = [
            ("x/2a", handover_lease(1), ""),
            ("x/2b", 0x2b, ""),
            ("t/read/1736000000000000000", handover_lease(3), ""),
        ];
        assert_eq!(listed(&keys), ["t [3] []", "x [1] [2]"]);
    }

    #[test]
    fn other_keys_are_no_locks() {
        let others = [
            ("x/2a", 0, ""),
            ("x/2a", 0x2b, ""),
            ("x/2ab", 0x2a, ""),
            ("2a", 0x2a, ""),
            ("x/1736000000000000000", 0x2a, ""),
            ("read/1736000000000000000", 0x2a, ""),
            ("x/", 0x2a, ""),
        ];
        assert_eq!(listed(&others), Vec::<String>::new());
    }
}
