//! The keys of a queue. This file does no I/O.
//!
//! ```text
//!   queues/jobs/ID                       an item, as in Go's `recipes.Queue`
//!   queues/#claims/jobs/ID/LEASE         the lock of the consumer that has claimed it
//!   queues/#claims/jobs/ID/0             a claim that delays a retry until its lease expires
//!   queues/#claims/jobs/deliveries/ID    a counter: its version is the number of the item's deliveries
//!   queues/#claims/jobs/deliveries/ID/-  a refund: the last claim that was counted reached no application
//!   queues/#claims/jobs/waiting/LEASE    a ticket of the line; an offer changes its value to "ID REVISION"
//!   queues/#claims/jobs/window           "ID REVISION": the bounds of the oldest items of a long backlog
//!   queues/#dead/jobs/ID                 an item of the default dead-letter queue
//! ```
//!
//! Go's consumers take every key that begins with the queue's name, so claims lie next to the queue
//! and not below it.

use std::ops::RangeInclusive;
use std::time::{SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use keystead_proto::mvccpb::KeyValue;

use crate::types::key_range::KeyRange;

/// The id of an item is the time in nanoseconds since 1970, which has 19 digits. Go's producers
/// write 18 on a host whose clock was reset to the year 2000.
const ID_DIGITS: RangeInclusive<usize> = 18..=19;

/// The prefixes of a queue's items and claims.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Layout {
    items: Bytes,
    claims: Bytes,
}

/// An item without its value.
#[derive(Clone)]
pub(super) struct ItemRef {
    pub(super) key: Bytes,
    /// The revision at which it was written.
    pub(super) revision: i64,
}

impl From<&KeyValue> for ItemRef {
    fn from(kv: &KeyValue) -> ItemRef {
        ItemRef {
            key: kv.key.clone(),
            revision: kv.mod_revision,
        }
    }
}

impl Layout {
    pub(super) fn of(name: &[u8]) -> Layout {
        Layout {
            items: [name, b"/"].concat().into(),
            claims: [&sibling(name, b"#claims/")[..], b"/"].concat().into(),
        }
    }

    fn name(&self) -> &[u8] {
        &self.items[..self.items.len() - 1]
    }

    /// The default dead-letter queue.
    pub(super) fn dead_letters(&self) -> Layout {
        Layout::of(&sibling(self.name(), b"#dead/"))
    }

    /// A range with all items. It may contain other keys too: see [`Layout::id`].
    pub(super) fn items(&self) -> KeyRange {
        if failpoint!(TakeForeignKey) {
            return KeyRange::prefix(self.items.clone());
        }
        numbered(&self.items)
    }

    /// A range with all claims.
    pub(super) fn claims(&self) -> KeyRange {
        numbered(&self.claims)
    }

    /// The id of the item with this key. `None` if the key is not an item of this queue.
    pub(super) fn id<'a>(&self, key: &'a [u8]) -> Option<&'a [u8]> {
        let id = key.strip_prefix(&self.items[..])?;
        let is_id = ID_DIGITS.contains(&id.len()) && id.iter().all(u8::is_ascii_digit);
        (is_id || failpoint!(TakeForeignKey)).then_some(id)
    }

    /// The id in a key that is known to be an item's.
    pub(super) fn id_of<'a>(&self, item: &'a [u8]) -> &'a [u8] {
        &item[self.items.len()..]
    }

    /// The key of the item with this id.
    pub(super) fn item(&self, id: &[u8]) -> Bytes {
        [&self.items, id].concat().into()
    }

    /// The id of an item as a number.
    pub(super) fn nanos_of(&self, item: &[u8]) -> Option<u128> {
        str::from_utf8(self.id(item)?).ok()?.parse().ok()
    }

    /// The key of the item that the key of a claim refers to.
    pub(super) fn claimed_item(&self, key: &[u8]) -> Option<Bytes> {
        let rest = key.strip_prefix(&self.claims[..])?;
        Some(self.item(&rest[..rest.iter().position(|&byte| byte == b'/')?]))
    }

    /// The prefix of the lock on the item with this key.
    pub(super) fn lock_of(&self, item: &[u8]) -> Bytes {
        self.below_claims(self.id_of(item), b"/")
    }

    /// The key that hides this item until its retry.
    pub(super) fn delay_of(&self, item: &[u8]) -> Bytes {
        self.below_claims(self.id_of(item), b"/0")
    }

    /// The key that counts the deliveries of this item.
    pub(super) fn counter_of(&self, item: &[u8]) -> Bytes {
        self.below_claims(b"deliveries/", self.id_of(item))
    }

    /// The key that makes the next claim of this item free, because a version cannot be
    /// decremented.
    pub(super) fn refund_of(&self, item: &[u8]) -> Bytes {
        [&self.counter_of(item)[..], b"/-"].concat().into()
    }

    /// The counter of this item together with its refund.
    pub(super) fn counter_and_refund_of(&self, item: &[u8]) -> KeyRange {
        let counter = self.counter_of(item);
        KeyRange::between(counter.clone(), [&counter[..], b"0"].concat())
    }

    pub(super) fn counters(&self) -> KeyRange {
        KeyRange::prefix(self.counter_of(&self.items))
    }

    /// The counters of the items below this one.
    pub(super) fn counters_below(&self, item: &[u8]) -> KeyRange {
        KeyRange::between(self.counters().key, self.counter_of(item))
    }

    /// The item that a counter or a refund belongs to.
    pub(super) fn counted_item(&self, key: &[u8]) -> Bytes {
        let id = &key[self.counters().key.len()..];
        self.item(id.strip_suffix(b"/-").unwrap_or(id))
    }

    /// The prefix of the tickets.
    pub(super) fn line(&self) -> Bytes {
        self.below_claims(b"waiting", b"/")
    }

    pub(super) fn window(&self) -> Bytes {
        self.below_claims(b"window", b"")
    }

    fn below_claims(&self, first: &[u8], second: &[u8]) -> Bytes {
        [&self.claims, first, second].concat().into()
    }

    /// The value of an offer or of the window.
    pub(super) fn encode(&self, item: &ItemRef) -> Bytes {
        let revision = format!(" {}", item.revision);
        [self.id_of(&item.key), revision.as_bytes()].concat().into()
    }

    /// `None` unless [`Layout::encode`] made the value.
    pub(super) fn decode(&self, value: &[u8]) -> Option<ItemRef> {
        let (id, revision) = str::from_utf8(value).ok()?.split_once(' ')?;
        let (key, revision) = (self.item(id.as_bytes()), revision.parse().ok()?);
        self.id(&key)?;
        Some(ItemRef { key, revision })
    }

    /// The key for a new item. The time only makes it unique: items are ordered by revision.
    pub(super) fn fresh_key(&self) -> Bytes {
        let now = SystemTime::now().duration_since(UNIX_EPOCH);
        self.item(format!("{:019}", now.unwrap_or_default().as_nanos()).as_bytes())
    }
}

/// `name` with `directory` before its last part.
fn sibling(name: &[u8], directory: &[u8]) -> Vec<u8> {
    let last = name.iter().rposition(|&byte| byte != b'/').unwrap_or(0);
    let slash = name[..last].iter().rposition(|&byte| byte == b'/');
    let (parent, own) = name.split_at(slash.map_or(0, |slash| slash + 1));
    [parent, directory, own].concat()
}

/// The keys in which a digit follows `prefix`.
fn numbered(prefix: &[u8]) -> KeyRange {
    KeyRange::between([prefix, b"0"].concat(), [prefix, b":"].concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_keys_that_a_producer_writes_are_items() {
        let jobs = Layout::of(b"jobs");
        assert!(jobs.id(&jobs.fresh_key()).is_some());
        for other in [
            "jobs/config",
            "jobs/42",
            "jobs/1234567812345678",
            "jobs/2026/1736000000000000000",
            "jobs2/1736000000000000000",
        ] {
            assert_eq!(jobs.id(other.as_bytes()), None, "{other}");
        }
    }

    #[test]
    fn claims_lie_outside_the_prefix_that_go_consumes() {
        for (name, claims) in [
            ("jobs", "#claims/jobs/"),
            ("app/jobs", "app/#claims/jobs/"),
            ("app/jobs/", "app/#claims/jobs//"),
            ("/jobs", "/#claims/jobs/"),
        ] {
            assert_eq!(Layout::of(name.as_bytes()).claims, claims);
        }
    }
}
