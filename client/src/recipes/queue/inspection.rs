//! Inspects and repairs a queue without consuming it.

use std::collections::HashMap;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use keystead_proto::mvccpb::KeyValue;

use super::layout::{ItemRef, Layout};
use super::store::{Store, delete, unchanged};
use crate::client::Client;
use crate::kv::delete::Delete;
use crate::kv::put::Put;
use crate::kv::range::{Range, count, keys_only};
use crate::kv::scan::Scan;
use crate::lock::value::EntryValue;
use crate::process::Process;
use crate::txn::compare::Compare;
use crate::txn::{Op, Txn};
use crate::types::error::{Error, Result};
use crate::types::key_range::KeyRange;

/// How many keys [`length`] reads at a time.
const PAGE: usize = 256;
/// The leading digits that the ids of about one day have in common.
const DAY_DIGITS: usize = 5;

/// The state of a queue: see [`Queue::status`](crate::Queue::status).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct QueueStatus {
    /// The number of items that a consumer can take now.
    pub ready: u64,
    /// The items that consumers have claimed.
    pub claims: Vec<ItemClaim>,
    /// The ids of the items that wait for a retry.
    pub delayed: Vec<String>,
    /// The number of items in the dead-letter queue.
    pub dead: u64,
    /// When the oldest item that is not dead was first enqueued, by its producer's clock.
    pub oldest: Option<SystemTime>,
}

/// A consumer's claim on an item.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ItemClaim {
    /// The id of the item.
    pub id: String,
    /// The consumer.
    pub process: Process,
}

/// Counts the items. It skips each nested directory, and each day of a backlog, with one request.
pub(super) async fn length(client: &Client, layout: &Layout) -> Result<u64> {
    let (mut keys, mut length) = (layout.items(), 0);
    while keys.key < keys.end {
        let page = Range {
            limit: PAGE as i64,
            ..keys_only(keys.clone())
        };
        let page = client.range(page).await?;
        let items = page.kvs.iter().filter_map(|kv| layout.id(&kv.key)).count();
        length += items as u64;
        let Some(last) = page.kvs.last().filter(|_| page.more) else {
            break;
        };

        let (name, next) = (layout.id_of(&last.key), [&last.key[..], b"\0"].concat());
        let after = |bytes: usize| KeyRange::prefix(layout.item(&name[..bytes])).end;
        keys.key = match name.iter().position(|byte| *byte == b'/') {
            Some(slash) => after(slash + 1),
            None if items < PAGE => next.into(),
            None => {
                let rest_of_day = count(KeyRange::between(next, after(DAY_DIGITS)));
                length += client.range(rest_of_day).await?.count.unsigned_abs();
                after(DAY_DIGITS)
            }
        };
    }
    Ok(length)
}

pub(super) async fn status(store: &Store) -> Result<QueueStatus> {
    let (client, layout) = (&store.client.for_bulk_call(), &store.layout);
    let (mut claims, mut holders) = (client.scan(Scan::new(layout.claims())), HashMap::new());
    while let Some(KeyValue { key, value, .. }) = claims.next().await? {
        holders.extend(
            layout
                .claimed_item(&key)
                .map(|item| (item, EntryValue::read(&value))),
        );
    }

    let mut status = QueueStatus::default();
    for item in items(client, layout, claims.revision()).await? {
        let id = String::from_utf8_lossy(layout.id_of(&item.key)).into_owned();
        match holders.remove(&item.key) {
            Some(Some(EntryValue { process, .. })) => {
                status.claims.push(ItemClaim { id, process });
            }
            Some(None) => status.delayed.push(id),
            None => status.ready += 1,
        }
        let enqueued = layout
            .nanos_of(&item.key)
            .map(|it| UNIX_EPOCH + Duration::from_nanos(it as u64));
        status.oldest = status.oldest.into_iter().chain(enqueued).min();
    }
    status.dead = length(client, &store.dead_letters()).await?;
    Ok(status)
}

pub(super) async fn force_release(Store { client, layout, .. }: &Store, id: &str) -> Result<bool> {
    let item = layout.item(id.as_bytes());
    if layout.id(&item).is_none() {
        return Err(Error::invalid(format!(
            "{id:?} is not the id of an item, which has 19 digits"
        )));
    }
    let claims = Delete::new(KeyRange::prefix(layout.lock_of(&item)));
    Ok(client.delete_with(claims).await?.deleted > 0)
}

pub(super) async fn redrive(store: &Store) -> Result<u64> {
    let store = Store {
        client: store.client.for_bulk_call(),
        ..store.clone()
    };
    let (dead, mut moved) = (store.dead_letters(), 0);
    // Only the present ones, because consumers may bury them again at once.
    for item in items(&store.client, &dead, 0).await? {
        match move_back(&store, &dead, &item).await {
            Ok(has_moved) => moved += u64::from(has_moved),
            Err(error) if moved > 0 => return Err(error.after_write()),
            Err(error) => return Err(error),
        }
    }
    Ok(moved)
}

/// Appends one dead letter to the queue. Returns false if it is claimed or gone.
async fn move_back(store: &Store, dead: &Layout, item: &ItemRef) -> Result<bool> {
    let Some(letter) = store.read(item).await? else {
        return Ok(false);
    };
    let claims = KeyRange::prefix(dead.lock_of(&item.key));
    let is_unclaimed = Compare::missing(Bytes::new()).over(claims);

    // With its old id it would lie among the delayed items, where consumers are slow to find it.
    let key = store.layout.fresh_key();
    let txn = Txn::when([unchanged(item), is_unclaimed, Compare::missing(key.clone())]).then([
        Op::Put(Put::new(key, letter.value)),
        Op::Delete(Delete::new(dead.counter_and_refund_of(&item.key))),
        delete(&item.key),
    ]);
    Ok(store.client.txn(txn).await?.succeeded)
}

/// All items at `revision`, in the order of the queue.
async fn items(client: &Client, layout: &Layout, revision: i64) -> Result<Vec<ItemRef>> {
    let mut scan = client.scan(Scan {
        revision,
        keys_only: true,
        ..Scan::new(layout.items())
    });
    let mut items = Vec::new();
    while let Some(kv) = scan.next().await? {
        items.extend(layout.id(&kv.key).map(|_| ItemRef::from(&kv)));
    }
    items.sort_by_key(|it| it.revision);
    Ok(items)
}
