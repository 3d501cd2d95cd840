//! Finds the busiest keys and prefixes in bounded memory.
//!
//! A call counts for the first few levels of its key. If that level's table is full, it counts for
//! the parent prefix. When the counts are read, each path with a small share is added to its parent
//! prefix. So one hot key appears by itself, and a load that is spread over a million keys appears
//! as their prefix. No call is lost or counted twice.

use std::collections::{BTreeMap, HashMap};

use keystead_proto::top::PathLoad;

use super::levels::{child, parent};

/// Enough for `/registry/pods/NAMESPACE/NAME`.
const LEVELS: usize = 4;
const PATHS_PER_LEVEL: usize = 256;
/// A longer key counts for its first bytes.
const PATH_BYTES: usize = 128;
/// A path is listed if it has at least this part of all calls or bytes.
const LISTED_PART: u64 = 25;

/// The counts of one shard in one period.
#[derive(Clone, Default)]
pub(super) struct Paths {
    /// Single keys, and then the directories of each level. So many keys cannot take the room of a
    /// directory beside them.
    levels: [HashMap<Box<[u8]>, Counts>; 1 + LEVELS],
    /// The calls for which no level had room.
    rest: Counts,
}

#[derive(Clone, Copy, Default)]
struct Counts {
    reads: u64,
    writes: u64,
    bytes: u64,
}

impl Paths {
    pub(super) fn count(&mut self, key: &[u8], is_write: bool, bytes: u64) {
        let call = Counts {
            reads: u64::from(!is_write),
            writes: u64::from(is_write),
            bytes,
        };
        let key = &key[..key.len().min(PATH_BYTES)];
        let (mut path, mut depth) = (&key[..0], 0);
        while depth < LEVELS && path.len() < key.len() {
            (path, depth) = (child(key, path.len()).0, depth + 1);
        }
        for depth in (1..=depth).rev() {
            let level = &mut self.levels[if path.ends_with(b"/") { depth } else { 0 }];
            if let Some(counts) = level.get_mut(path) {
                return counts.add(call);
            }
            if level.len() < PATHS_PER_LEVEL {
                level.insert(path.into(), call);
                return;
            }
            path = parent(path);
        }
        self.rest.add(call);
    }
}

/// Adds up the tables, and returns the paths with a large share.
pub(super) fn busiest(tables: &[Paths]) -> Vec<PathLoad> {
    let (mut sums, mut total) = (BTreeMap::<&[u8], Counts>::new(), Counts::default());
    for table in tables {
        let named = table.levels.iter().flatten();
        let named = named.map(|(path, counts)| (&path[..], counts));
        for (path, counts) in named.chain([(&[][..], &table.rest)]) {
            sums.entry(path).or_default().add(*counts);
            total.add(*counts);
        }
    }
    let mut listed = Vec::new();
    // A directory sorts before all that it contains.
    while let Some((path, counts)) = sums.pop_last() {
        let is_large = counts.calls() * LISTED_PART >= total.calls()
            || counts.bytes * LISTED_PART > total.bytes;
        if !is_large && !path.is_empty() {
            sums.entry(parent(path)).or_default().add(counts);
        } else if counts.calls() > 0 {
            listed.push(PathLoad {
                path: path.to_vec().into(),
                reads: counts.reads,
                writes: counts.writes,
                bytes: counts.bytes,
            });
        }
    }
    listed
}

impl Counts {
    fn calls(self) -> u64 {
        self.reads + self.writes
    }

    fn add(&mut self, more: Self) {
        self.reads += more.reads;
        self.writes += more.writes;
        self.bytes += more.bytes;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hot_key_stands_alone_and_a_spread_load_is_named_by_its_prefix() {
        let mut paths = Paths::default();
        paths.count(b"images/logo", false, 1_000_000);
        for number in 0..10_000 {
            paths.count(b"status/heartbeat", true, 10);
            paths.count(format!("users/{number}/profile").as_bytes(), false, 10);
            paths.count(format!("flat-{number}").as_bytes(), true, 10);
        }
        assert!(paths.levels.iter().all(|it| it.len() <= PATHS_PER_LEVEL));
        let listed = busiest(&[paths]);
        let listed = Vec::from_iter(listed.iter().map(|it| (&it.path[..], it.reads, it.writes)));
        let expected: [(&[u8], _, _); 4] = [
            (b"users/", 10_000, 0),
            (b"status/heartbeat", 0, 10_000),
            (b"images/logo", 1, 0),
            (b"", 0, 10_000),
        ];
        assert_eq!(listed, expected);
    }
}
