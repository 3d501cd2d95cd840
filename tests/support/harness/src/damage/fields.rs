//! The pages of an intact LMDB file, and the fields of each.
//!
//! Fields are drawn by their kind, not by their size. Otherwise nearly every fault would hit a
//! value.

use std::fmt;
use std::ops::Range;

use fastrand::Rng;

const HEADER_BYTES: usize = 16;
const BRANCH: usize = 1;
const LEAF: usize = 2;
const META: usize = 8;
/// The flags of a node whose value is in overflow pages, and of one that describes a tree.
const OVERFLOW_NODE: usize = 1;
const TREE_NODE: usize = 2;

/// The name, offset and size of a field.
type Field = (&'static str, usize, usize);

const HEADER_FIELDS: [Field; 4] = [
    ("page number", 0, 8),
    ("page flags", 10, 2),
    ("end of the slots", 12, 2),
    ("start of the nodes", 14, 2),
];
const META_FIELDS: [Field; 6] = [
    ("magic number", 16, 4),
    ("version", 20, 4),
    ("map", 24, 16),
    ("page size", 40, 4),
    ("last page", 136, 8),
    ("transaction id", 144, 8),
];
const TREE_FIELDS: [Field; 7] = [
    ("tree's flags", 4, 2),
    ("tree's depth", 6, 2),
    ("tree's branch count", 8, 8),
    ("tree's leaf count", 16, 8),
    ("tree's overflow count", 24, 8),
    ("tree's entry count", 32, 8),
    ("tree's root", 40, 8),
];
/// Where a meta page describes the tree of free pages and the catalog.
const META_TREES: [(&str, usize); 2] = [("free list", 40), ("catalog", 88)];

/// The content of a data file.
pub(super) struct DataFile {
    pub bytes: Vec<u8>,
    pub page_bytes: usize,
}

/// A page that the newest transaction uses.
pub(super) struct Page {
    pub number: usize,
    owner: String,
}

impl fmt::Display for Page {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "page {} ({})", self.number, self.owner)
    }
}

impl DataFile {
    pub(super) fn new(bytes: Vec<u8>) -> Self {
        let mut file = Self {
            bytes,
            page_bytes: 0,
        };
        file.page_bytes = file.number(40, 4);
        file
    }

    pub(super) fn place(&self, page: usize) -> Range<usize> {
        page * self.page_bytes..(page + 1) * self.page_bytes
    }

    pub(super) fn pages_in_use(&self) -> Vec<Page> {
        let mut pages = Vec::from([0, 1].map(|number| Page {
            number,
            owner: "meta page".to_owned(),
        }));
        let newest = std::cmp::max_by_key(0, self.page_bytes, |at| self.number(at + 144, 8));
        for (name, offset) in META_TREES {
            self.add_tree(name, newest + offset, &mut pages);
        }
        pages
    }

    /// Draws a field of a page.
    pub(super) fn field(
        &self,
        page: usize,
        random: &mut Rng,
    ) -> Option<(&'static str, Range<usize>)> {
        let start = self.place(page).start;
        let flags = self.number(start + 10, 2);
        let (base, (name, offset, size)) = match (flags, random.u8(..4)) {
            (_, 0) => (start, random.choice(HEADER_FIELDS)?),
            (META, 1) => (start, random.choice(META_FIELDS)?),
            (META, _) => (
                start + random.choice(META_TREES)?.1,
                random.choice(TREE_FIELDS)?,
            ),
            (BRANCH | LEAF, _) => self.node_field(start, random)?,
            (_, 1) => (start, ("start of a large value", HEADER_BYTES, 24)),
            _ => (start, ("content", 0, self.page_bytes)),
        };
        (size > 0).then(|| (name, base + offset..base + offset + size))
    }

    /// A field of a node, and the position from which its offset counts.
    fn node_field(&self, start: usize, random: &mut Rng) -> Option<(usize, Field)> {
        let slot = random.choice(self.slots(start))?;
        let node = start + self.number(slot, 2);
        let (value, flags) = (self.value_of(node), self.number(node + 4, 2));
        let is_leaf = self.number(start + 10, 2) == LEAF;
        let value_bytes = match is_leaf {
            true if flags == OVERFLOW_NODE => 8,
            true => self.number(node, 4),
            false => 0,
        };
        Some(match random.u8(..7) {
            0 => (slot, ("slot", 0, 2)),
            1 if is_leaf => (node, ("length of a value", 0, 4)),
            1 => (node, ("child page", 0, 4)),
            2 => (node, ("node flags", 4, 2)),
            3 => (node, ("length of a key", 6, 2)),
            4 => (node, ("key", 8, value - node - 8)),
            _ if is_leaf && flags == TREE_NODE => (value, random.choice(TREE_FIELDS)?),
            5 => (value, ("start of a value", 0, value_bytes.min(24))),
            _ => (value, ("value", 0, value_bytes)),
        })
    }

    /// Adds the pages of the tree that the record at `record` describes.
    fn add_tree(&self, name: &str, record: usize, pages: &mut Vec<Page>) {
        if self.number(record + 6, 2) > 0 {
            self.add_page(name, self.number(record + 40, 8), pages);
        }
    }

    fn add_page(&self, tree: &str, number: usize, pages: &mut Vec<Page>) {
        let start = self.place(number).start;
        let is_branch = self.number(start + 10, 2) == BRANCH;
        let owner = format!("{} of {tree}", if is_branch { "branch" } else { "leaf" });
        pages.push(Page { number, owner });

        for slot in self.slots(start) {
            let node = start + self.number(slot, 2);
            let value = self.value_of(node);
            match self.number(node + 4, 2) {
                _ if is_branch => self.add_page(tree, self.number(node, 6), pages),
                TREE_NODE => {
                    let name = String::from_utf8_lossy(&self.bytes[node + 8..value]);
                    self.add_tree(&name, value, pages);
                }
                OVERFLOW_NODE => {
                    let first = self.number(value, 8);
                    let count = self.number(self.place(first).start + 12, 4);
                    pages.extend((first..first + count).map(|number| Page {
                        number,
                        owner: format!("overflow of {tree}"),
                    }));
                }
                _ => {}
            }
        }
    }

    /// The positions of the slots of the page at `start`. Each has the offset of a node.
    fn slots(&self, start: usize) -> impl ExactSizeIterator<Item = usize> {
        (start + HEADER_BYTES..start + self.number(start + 12, 2)).step_by(2)
    }

    fn value_of(&self, node: usize) -> usize {
        node + 8 + self.number(node + 6, 2)
    }

    fn number(&self, at: usize, size: usize) -> usize {
        let bytes = self.bytes[at..at + size].iter().rev();
        bytes.fold(0, |number, byte| number << 8 | usize::from(*byte))
    }
}
