//! Adds up the versions below a prefix by its children. The keys come in order, so only the parent
//! prefixes of the current key and the largest children are in memory.

use std::cmp::Reverse;

use bytes::Bytes;
use keystead_mvcc::VersionSize;
use keystead_proto::top::Usage;

use super::levels::child;

const LISTED_CHILDREN: usize = 50;
/// How far below the prefix the largest part of a child is searched.
const LEVELS: usize = 8;
/// A longer path is cut in the result.
const PATH_BYTES: usize = 1 << 10;

/// The sums so far.
pub(super) struct Tally {
    root: Node,
    /// The child of the prefix that has the current key, its own child, and so on.
    open: Vec<Node>,
    children: Vec<Usage>,
}

#[derive(Default)]
struct Node {
    usage: Usage,
    /// The size of its largest child so far. `usage.mostly` lies in that child.
    largest_bytes: u64,
}

impl Tally {
    pub(super) fn new(prefix: Bytes) -> Self {
        Self {
            root: Node::new(prefix, true),
            open: Vec::new(),
            children: Vec::new(),
        }
    }

    pub(super) fn add(&mut self, version: VersionSize<'_>) {
        let key = version.key;
        while self.open.last().is_some_and(|node| !node.contains(key)) {
            self.close();
        }
        loop {
            let last = self.open.last();
            let at = last.unwrap_or(&self.root).usage.path.len();
            if last.is_some() && (at == key.len() || self.open.len() == LEVELS) {
                break;
            }
            let (path, is_folder) = child(key, at);
            let path = Bytes::copy_from_slice(path);
            self.open.push(Node::new(path, is_folder));
        }
        let usage = &mut self.open.last_mut().unwrap_or(&mut self.root).usage;
        if version.is_current {
            usage.keys += 1;
            usage.current_bytes += version.bytes;
        } else {
            usage.versions += 1;
            usage.history_bytes += version.bytes;
        }
    }

    /// Returns the sum of all versions, and the largest children.
    pub(super) fn finish(mut self) -> (Usage, Vec<Usage>) {
        while !self.open.is_empty() {
            self.close();
        }
        self.keep_largest();
        (self.root.finish(), self.children)
    }

    fn close(&mut self) {
        let Some(closed) = self.open.pop().map(Node::finish) else {
            return;
        };
        let parent = self.open.last_mut().unwrap_or(&mut self.root);
        parent.take(&closed);
        if self.open.is_empty() {
            self.children.push(closed);
            if self.children.len() == 4 * LISTED_CHILDREN {
                self.keep_largest();
            }
        }
    }

    fn keep_largest(&mut self) {
        self.children.sort_by_key(|child| Reverse(size(child)));
        self.children.truncate(LISTED_CHILDREN);
    }
}

impl Node {
    fn new(path: Bytes, is_folder: bool) -> Self {
        let mut node = Self::default();
        (node.usage.path, node.usage.is_folder) = (path, is_folder);
        node
    }

    fn contains(&self, key: &[u8]) -> bool {
        match self.usage.is_folder {
            true => key.starts_with(&self.usage.path),
            false => self.usage.path == key,
        }
    }

    fn take(&mut self, child: &Usage) {
        let usage = &mut self.usage;
        usage.keys += child.keys;
        usage.current_bytes += child.current_bytes;
        usage.versions += child.versions;
        usage.history_bytes += child.history_bytes;
        if size(child) > self.largest_bytes {
            self.largest_bytes = size(child);
            (usage.mostly, usage.mostly_bytes) = match child.mostly.is_empty() {
                true => (child.path.clone(), size(child)),
                false => (child.mostly.clone(), child.mostly_bytes),
            };
        }
    }

    fn finish(self) -> Usage {
        let mut usage = self.usage;
        if 2 * self.largest_bytes <= size(&usage) {
            (usage.mostly, usage.mostly_bytes) = (Bytes::new(), 0);
        }
        if usage.path.len() > PATH_BYTES {
            usage.path = Bytes::copy_from_slice(&usage.path[..PATH_BYTES]);
        }
        usage
    }
}

fn size(usage: &Usage) -> u64 {
    usage.current_bytes + usage.history_bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tally(prefix: &'static str, versions: &[(&str, u64, bool)]) -> (Usage, Vec<String>) {
        let mut tally = Tally::new(prefix.into());
        for &(key, bytes, is_current) in versions {
            tally.add(VersionSize {
                key: key.as_bytes(),
                bytes,
                is_current,
            });
        }
        let (total, children) = tally.finish();
        let text = |it: &Usage| {
            let (path, mostly) = (it.path.escape_ascii(), it.mostly.escape_ascii());
            format!("{path} {}+{} {mostly}", it.current_bytes, it.history_bytes)
        };
        (total, children.iter().map(text).collect())
    }

    #[test]
    fn the_children_are_ordered_by_their_size_with_history_and_name_their_largest_part() {
        let (total, children) = tally(
            "a/",
            &[
                ("a/", 1, true),
                ("a/even/1", 20, true),
                ("a/even/2", 20, true),
                ("a/status", 2, true),
                ("a/status/", 3, true),
                ("a/status/deep/beat", 90, false),
                ("a/status/deep/beat", 5, true),
                ("a/status/other", 4, true),
            ],
        );
        let expected = [
            "a/status/ 12+90 a/status/deep/beat",
            "a/even/ 40+0 ",
            "a/status 2+0 ",
            "a/ 1+0 ",
        ];
        assert_eq!(children, expected);
        assert_eq!((total.keys, total.versions, total.mostly_bytes), (7, 1, 95));
    }

    #[test]
    fn of_many_children_the_largest_are_kept() {
        let keys = Vec::from_iter((0..1000).map(|number| format!("{number:03}")));
        let versions = keys.iter().zip((1..=1000).rev());
        let versions = Vec::from_iter(versions.map(|(key, bytes)| (key.as_str(), bytes, true)));
        let (total, children) = tally("", &versions);
        assert_eq!((total.keys, children.len()), (1000, LISTED_CHILDREN));
        assert_eq!(children[0], "000 1000+0 ");
    }
}
