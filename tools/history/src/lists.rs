//! The lists of a configuration file. A list is one value, although each item has its own keys, so
//! an import replaces it whole. Otherwise an item would inherit the fields of the item that had its
//! index before.

use std::collections::BTreeSet;

use bytes::Bytes;
use keystead_client::{Compare, KeyRange, Relation};

use crate::point_in_time::Keys;

/// The names of lists: `users` for the key `users[0]/name`. An empty list is stored under its name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Lists {
    pub names: BTreeSet<Bytes>,
}

impl Lists {
    /// Adds a list, unless it is inside a known one.
    pub(crate) fn add(&mut self, name: &str) {
        if !name.is_empty() && self.owner(name.as_bytes()).is_none() {
            self.names.insert(name.to_owned().into());
        }
    }

    /// Adds the list that a key begins, or that an empty value empties. Only the index 0 implies a
    /// list: `pages[404]` is the entry of a map.
    pub(crate) fn add_implied(&mut self, key: &str, value: &str) {
        match key.split_once("[0]") {
            Some((name, _)) => self.add(name),
            None if value.is_empty() => self.add(key),
            None => {}
        }
    }

    /// The name of the outermost list that a key belongs to.
    pub(crate) fn owner(&self, key: &[u8]) -> Option<&Bytes> {
        let indexes = (0..key.len()).filter(|at| starts_with_index(&key[*at..]));
        indexes
            .chain([key.len()])
            .find_map(|end| self.names.get(&key[..end]))
    }
}

fn starts_with_index(text: &[u8]) -> bool {
    matches!(text, [b'[', b'0'..=b'9', rest @ ..]
        if rest.iter().find(|it| !it.is_ascii_digit()) == Some(&b']'))
}

/// A range that includes the keys of all items of a list. In ASCII, `:` follows `9`.
pub(crate) fn items(name: &[u8]) -> KeyRange {
    KeyRange {
        key: [name, b"[0"].concat().into(),
        end: [name, b"[:"].concat().into(),
    }
}

/// The condition that no item of a list was written after `stored` was read.
pub(crate) fn not_written_since(name: &[u8], stored: &Keys) -> Compare {
    let items = items(name);
    let seen = stored.range(items.key.clone()..items.end.clone());
    let newest = seen.map(|(_, kv)| kv.mod_revision).max().unwrap_or(0);
    Compare::mod_revision(Bytes::new(), Relation::Less, newest + 1).over(items)
}
