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
}

/// A client that holds a lock or waits for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LockClient {
    /// Its process. `None` for users of Go's packages and for candidates of an election, whose keys have no room for
    /// it.
    pub process: Option<Process>,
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

/// A key of a queue.
struct Entry {
    sharing: Sharing,
    client: LockClient,
}

impl Client {
    /// Lists the locks whose names begin with `prefix` and that are held, with their holders and waiting clients. It
    /// reads all keys with this prefix, at one revision.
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
        let mut scan = self.scan(Scan::new(KeyRange::prefix(prefix)));
        let mut queues: BTreeMap<Bytes, Vec<Entry>> = BTreeMap::new();
        while let Some(kv) = scan.next().await? {
            if let Some((name, entry)) = read(&kv) {
                queues.entry(name).or_default().push(entry);
            }
        }
        let queues = queues.into_iter();
        Ok(queues.map(|(name, entries)| queue(name, entries)).collect())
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

fn queue(name: Bytes, mut entries: Vec<Entry>) -> LockQueue {
    entries.sort_by_key(|entry| entry.client.fencing_token);
    let mut lock = LockQueue {
        name,
        holders: Vec::new(),
        waiters: Vec::new(),
    };
    let mut writers = 0;
    for (older, Entry { sharing, client }) in entries.into_iter().enumerate() {
        let holds = match sharing {
            Sharing::Exclusive | Sharing::Write => older == 0,
            Sharing::Permits(permits) => older < permits.get() as usize,
            Sharing::Read => writers == 0,
        };
        writers += usize::from(sharing == Sharing::Write);
        match holds {
            true => lock.holders.push(client),
            false => lock.waiters.push(client),
        }
    }
    lock
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The holders and the waiters by the last part of their keys, for keys in the order of their creation.
    fn listed(kvs: &[(&'static str, i64, &str)]) -> Vec<String> {
        let mut queues: BTreeMap<Bytes, Vec<Entry>> = BTreeMap::new();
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
            if let Some((name, entry)) = read(&kv) {
                queues.entry(name).or_default().push(entry);
            }
        }
        let tokens = |clients: Vec<LockClient>| {
            let tokens = clients.iter().map(|client| client.fencing_token);
            tokens.collect::<Vec<_>>()
        };
        let locks = queues.into_iter().map(|(name, entries)| {
            let lock = queue(name, entries);
            let name = String::from_utf8_lossy(&lock.name).into_owned();
            format!(
                "{name} {:?} {:?}",
                tokens(lock.holders),
                tokens(lock.waiters)
            )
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
