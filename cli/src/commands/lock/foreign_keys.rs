//! Reports foreign keys: keys below the name of a lock that none of its clients wrote. Such a key
//! blocks the lock like a holder that never releases it.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::future::pending;
use std::time::Duration;

use keystead_client::bytes::Bytes;
use keystead_client::{Client, KeyRange, LockQueue, Scan};

use crate::command_error::Result;
use crate::output::coordination::text;
use crate::terminal::notice;

/// How often a waiting command asks its client for a foreign key. That sends no request.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The names that `--list` warns of. Its prefix may contain any amount of ordinary data.
const MAX_WARNINGS: usize = 10;

pub fn explain(name: &[u8], key: &[u8]) -> String {
    let (name, key) = (text(name, false), text(key, false));
    format!("the key {key} counts as a holder of the lock {name}; rename the lock or that key")
}

/// Warns once if the client's request for the lock waits behind a foreign key.
pub async fn warn_while_waiting(client: &Client, name: &[u8]) -> Infallible {
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        if let Some(key) = client.foreign_key(name) {
            notice(&explain(name, &key));
            return pending().await;
        }
    }
}

/// The first foreign key of a lock, whether or not a client waits for it.
pub async fn first(client: &Client, name: &[u8]) -> Result<Option<Bytes>> {
    let mut scan = client.scan(Scan::new(KeyRange::prefix([name, b"/"].concat())));
    while let Some(kv) = scan.next().await? {
        if Client::is_foreign_key(name, &kv) {
            return Ok(Some(kv.key));
        }
    }
    Ok(None)
}

/// Warns of the keys with this prefix that would block a lock, unless `listed` shows it as blocked.
/// They are not part of the list, because nothing distinguishes an unused lock from ordinary data.
pub async fn warn_below(client: &Client, prefix: Bytes, listed: &[LockQueue]) -> Result<()> {
    let blocked = listed.iter().filter(|lock| !lock.blockers.is_empty());
    let mut reported = BTreeSet::from_iter(blocked.map(|lock| lock.name.to_vec()));
    let limit = reported.len() + MAX_WARNINGS;
    let mut scan = client.scan(Scan::new(KeyRange::prefix(prefix)));
    while let Some(kv) = scan.next().await? {
        let Some(slash) = kv.key.iter().rposition(|byte| *byte == b'/') else {
            continue;
        };
        let name = &kv.key[..slash];
        if !Client::is_foreign_key(name, &kv) || !reported.insert(name.to_vec()) {
            continue;
        }
        if reported.len() > limit {
            notice("there are more such keys; list a longer prefix");
            break;
        }
        let (name, key) = (text(name, false), text(&kv.key, false));
        notice(&format!("the key {key} would block a lock named {name}"));
    }
    Ok(())
}
