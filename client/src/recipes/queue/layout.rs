//! The keys of a queue. This file does no I/O.
//!
//! ```text
//!   queues/jobs/1736000000000000000                  an item, as in Go's `recipes.Queue`
//!   queues/#claims/jobs/1736000000000000000/LEASE    the lock of the consumer that has claimed it
//! ```
//!
//! Go's consumers take every key that begins with the queue's name, so claims lie next to the queue and not below it.

use std::ops::RangeInclusive;
use std::time::{SystemTime, UNIX_EPOCH};

use bytes::Bytes;

use crate::key_range::KeyRange;

/// The id of an item is the time in nanoseconds since 1970, which has 19 digits. Go's producers write 18 on a host
/// whose clock was reset to the year 2000.
const ID_DIGITS: RangeInclusive<usize> = 18..=19;

/// The prefixes of a queue's items and claims.
#[derive(Clone)]
pub(super) struct Layout {
    items: Bytes,
    claims: Bytes,
}

impl Layout {
    pub(super) fn of(name: &[u8]) -> Layout {
        let last = name.iter().rposition(|&byte| byte != b'/').unwrap_or(0);
        let slash = name[..last].iter().rposition(|&byte| byte == b'/');
        let (parent, own) = name.split_at(slash.map_or(0, |slash| slash + 1));
        Layout {
            items: [name, b"/"].concat().into(),
            claims: [parent, b"#claims/", own, b"/"].concat().into(),
        }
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

    /// The id of the item that the key of a claim refers to.
    pub(super) fn claimed_id<'a>(&self, key: &'a [u8]) -> Option<&'a [u8]> {
        let rest = key.strip_prefix(&self.claims[..])?;
        Some(&rest[..rest.iter().rposition(|&byte| byte == b'/')?])
    }

    /// The prefix of the lock on the item with this key.
    pub(super) fn lock_of(&self, item: &[u8]) -> Bytes {
        [&self.claims, &item[self.items.len()..], b"/"]
            .concat()
            .into()
    }

    /// The key for a new item. The time only makes it unique: items are ordered by revision.
    pub(super) fn fresh_key(&self) -> Bytes {
        let now = SystemTime::now().duration_since(UNIX_EPOCH);
        let id = format!("{:019}", now.unwrap_or_default().as_nanos());
        [&self.items, id.as_bytes()].concat().into()
    }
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
