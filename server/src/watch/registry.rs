//! Finds the watchers of a key: a hash map for watched keys and an interval tree for watched
//! ranges.
//!
//! Each shard has one registry for its watchers and one for its waits ([`super::wait`]). Catch-up
//! builds a temporary one for the watchers of a round. A registry knows key ranges and slot
//! numbers, but no revisions.

use std::collections::HashMap;

use bytes::Bytes;

use super::intervals::Intervals;
use super::key_range::KeyRange;

/// Maps key ranges to slots. A slot may be registered once.
pub(super) struct Registry {
    groups: Vec<Group>,
    free: Vec<u32>,
    keys: HashMap<Bytes, u32>,
    ranges: HashMap<KeyRange, u32>,
    intervals: Intervals,
    places: Vec<Location>,
    len: usize,
}

struct Group {
    range: KeyRange,
    slots: Vec<u32>,
}

#[derive(Clone, Copy)]
struct Location {
    group: u32,
    position: u32,
}

impl Registry {
    pub(super) fn new() -> Self {
        Registry {
            groups: Vec::new(),
            free: Vec::new(),
            keys: HashMap::new(),
            ranges: HashMap::new(),
            intervals: Intervals::new(),
            places: Vec::new(),
            len: 0,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Registers `slot` for `range`.
    pub(super) fn insert(&mut self, range: &KeyRange, slot: u32) {
        let known = match range {
            KeyRange::Key(key) => self.keys.get(key),
            range => self.ranges.get(range),
        };
        let group = known.copied().unwrap_or_else(|| self.add_group(range));
        let slots = &mut self.groups[group as usize].slots;
        let place = Location {
            group,
            position: slots.len() as u32,
        };
        slots.push(slot);
        if self.places.len() <= slot as usize {
            self.places.resize(slot as usize + 1, place);
        }
        self.places[slot as usize] = place;
        self.len += 1;
    }

    /// Removes a registered slot.
    pub(super) fn remove(&mut self, slot: u32) {
        let Location { group, position } = self.places[slot as usize];
        let slots = &mut self.groups[group as usize].slots;
        slots.swap_remove(position as usize);
        if let Some(moved) = slots.get(position as usize) {
            self.places[*moved as usize].position = position;
        }
        self.len -= 1;
        if slots.is_empty() {
            self.drop_group(group);
        }
    }

    /// Returns the range of a registered slot.
    pub(super) fn range(&self, slot: u32) -> &KeyRange {
        &self.groups[self.group(slot) as usize].range
    }

    /// Returns the group of a registered slot. Slots with the same range are in one group.
    pub(super) fn group(&self, slot: u32) -> u32 {
        self.places[slot as usize].group
    }

    /// Returns the slots of a group.
    pub(super) fn slots(&self, group: u32) -> &[u32] {
        &self.groups[group as usize].slots
    }

    /// Calls `found` once with every slot whose range contains `key`.
    pub(super) fn stab(&self, key: &[u8], found: &mut impl FnMut(u32)) {
        self.stab_groups(key, &mut |group| {
            self.slots(group).iter().for_each(|slot| found(*slot));
        });
    }

    /// Calls `found` once with every group whose range contains `key`.
    pub(super) fn stab_groups(&self, key: &[u8], found: &mut impl FnMut(u32)) {
        if !self.keys.is_empty()
            && let Some(group) = self.keys.get(key)
        {
            found(*group);
        }
        self.intervals.stab(key, found);
    }

    fn add_group(&mut self, range: &KeyRange) -> u32 {
        let new = Group {
            range: range.clone(),
            slots: Vec::new(),
        };
        let group = match self.free.pop() {
            Some(group) => {
                self.groups[group as usize] = new;
                group
            }
            None => {
                self.groups.push(new);
                (self.groups.len() - 1) as u32
            }
        };
        match range {
            KeyRange::Key(key) => self.keys.insert(key.clone(), group),
            KeyRange::Range { start, end } => {
                self.intervals.insert(start.clone(), end.clone(), group);
                self.ranges.insert(range.clone(), group)
            }
        };
        group
    }

    fn drop_group(&mut self, group: u32) {
        match &self.groups[group as usize].range {
            KeyRange::Key(key) => self.keys.remove(key),
            range @ KeyRange::Range { start, end } => {
                self.intervals.remove(start, end);
                self.ranges.remove(range)
            }
        };
        self.free.push(group);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use proptest::prelude::*;

    use super::*;

    fn range() -> impl Strategy<Value = KeyRange> {
        let key = proptest::collection::vec(0u8..4, 1..3);
        (key.clone(), key, 0..4u8).prop_map(|(key, end, kind)| {
            let end: &[u8] = match kind {
                0 => b"",
                1 => b"\0",
                _ => &end,
            };
            KeyRange::parse(&key, end).unwrap_or_else(|_| KeyRange::Key(key.into()))
        })
    }

    proptest! {
        #[test]
        fn a_lookup_finds_exactly_the_ranges_that_contain_the_key(
            steps in proptest::collection::vec((range(), any::<bool>(), 0usize..64), 1..200),
        ) {
            let mut registry = Registry::new();
            let mut model: Vec<Option<KeyRange>> = Vec::new();
            for (range, remove, pick) in steps {
                let filed: Vec<usize> = (0..model.len()).filter(|slot| model[*slot].is_some()).collect();
                if remove && !filed.is_empty() {
                    let slot = filed[pick % filed.len()];
                    prop_assert_eq!(Some(registry.range(slot as u32)), model[slot].as_ref());
                    registry.remove(slot as u32);
                    model[slot] = None;
                } else {
                    registry.insert(&range, model.len() as u32);
                    model.push(Some(range));
                }
                for key in [&[0u8][..], &[1], &[1, 2], &[2, 0], &[3, 3], &[3, 3, 3]] {
                    let mut found = HashSet::new();
                    registry.stab(key, &mut |slot| assert!(found.insert(slot as usize)));
                    let expected: HashSet<usize> = (0..model.len())
                        .filter(|slot| model[*slot].as_ref().is_some_and(|range| range.contains(key)))
                        .collect();
                    prop_assert_eq!(found, expected);
                }
            }
            prop_assert_eq!(registry.is_empty(), model.iter().all(Option::is_none));
        }
    }
}
