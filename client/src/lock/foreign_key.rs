//! Detects a foreign key: one below the name of a lock that no client of that lock wrote, such as
//! the application's data. It blocks the lock like a holder that never releases it.

use bytes::Bytes;
use keystead_proto::mvccpb::KeyValue;

use super::value::handover_lease;
use crate::client::Client;

/// How many foreign keys a client remembers for its error messages. An application that works has
/// none.
const MAX_REMEMBERED: usize = 16;

impl Client {
    /// The foreign key that blocked the latest request for the lock `name`.
    #[doc(hidden)]
    pub fn foreign_key(&self, name: &[u8]) -> Option<Bytes> {
        let prefix = self.keys().key([name, b"/"].concat().into());
        let known = self.foreign_keys().lock();
        let mut key = known.iter().find(|it| it.starts_with(&prefix))?.clone();
        self.keys().strip(&mut key);
        Some(key)
    }

    /// Whether `kv`, which was read with its value, is a foreign key for the lock `name` above it.
    #[doc(hidden)]
    pub fn is_foreign_key(name: &[u8], kv: &KeyValue) -> bool {
        kv.lease == 0 || !is_named_as_entry(&[name, b"/"].concat(), kv)
    }

    /// Logs and remembers the first foreign key among `kvs`, the oldest keys below the prefix
    /// `lock`.
    pub(super) fn record_foreign_key(&self, lock: &Bytes, kvs: &[KeyValue]) {
        let mut known = self.foreign_keys().lock();
        known.retain(|it| !it.starts_with(&self.keys().key(lock.clone())));
        let Some(KeyValue { key, .. }) = first_foreign(lock, kvs) else {
            return;
        };

        known.insert(0, self.keys().key(key.clone()));
        known.truncate(MAX_REMEMBERED);
        drop(known);
        mistake!(
            ?lock,
            ?key,
            "a key below the name of a lock counts as its holder; rename the lock or that key"
        );
    }
}

fn first_foreign<'a>(prefix: &[u8], kvs: &'a [KeyValue]) -> Option<&'a KeyValue> {
    // Every entry has a lease, but a server need not report leases in a read without values.
    let shows_leases = kvs.iter().any(|kv| kv.lease != 0);
    kvs.iter()
        .find(|kv| (shows_leases && kv.lease == 0) || !is_named_as_entry(prefix, kv))
}

/// An entry is named after a lease or a time in nanoseconds, in a reader-writer lock after `read/`
/// or `write/`. The claim that delays a queue item is named 0.
fn is_named_as_entry(prefix: &[u8], kv: &KeyValue) -> bool {
    let own = String::from_utf8_lossy(kv.key.strip_prefix(prefix).unwrap_or(&kv.key));
    let own = own
        .strip_prefix("read/")
        .or(own.strip_prefix("write/"))
        .unwrap_or(&own);
    if !own
        .bytes()
        .all(|byte| byte.is_ascii_hexdigit() || byte == b'-')
    {
        return false;
    }

    let id = own.split_once('-').map_or(own, |(id, _)| id);
    let looks_generated = (14..=19).contains(&id.len());
    looks_generated
        || id == "0"
        || u64::from_str_radix(id, 16) == Ok(kv.lease.cast_unsigned())
        || kv.lease == handover_lease(kv.create_revision)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_is_foreign_even_if_its_name_is_a_number() {
        let kv = |name: &str, lease| KeyValue {
            key: format!("orders/{name}").into(),
            lease,
            create_revision: 5,
            ..KeyValue::default()
        };
        for (name, lease, is_foreign) in [
            ("alice", 0, true),
            ("1042", 0, true),
            ("1042", 7, true),
            ("1767225600000000000", 0, true),
            ("daily/7", 7, true),
            ("1042", 0x1042, false),
            ("1042-3", 0x1042, false),
            ("1042", handover_lease(5), false),
            ("read/1767225600000000000", 7, false),
            ("0", 7, false),
        ] {
            let kvs = [kv(name, lease), kv("9", 9)];
            assert_eq!(
                first_foreign(b"orders/", &kvs).is_some(),
                is_foreign,
                "{name}"
            );
        }
    }
}
