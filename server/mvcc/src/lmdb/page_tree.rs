//! Finds the pages of rows in LMDB's file, and asks the system to read them. Used by
//! [`crate::lmdb::read_ahead`].
//!
//! LMDB can locate a row only by accessing one page after another. So this file reads the tree
//! itself, level by level, and asks for all pages of a level before it waits for the first. It
//! reads the file, not the map, and what it finds is only advice: if a page is damaged or LMDB's
//! layout changes, reads are slower and stay correct. [`crate::lmdb::truncation`] reads the tree of
//! free pages here too.
//!
//! ```text
//! tree     unused 4 | flags 2 | depth 2 | branch pages 8 | leaf pages 8 | overflow pages 8 | entries 8 | root page 8
//! page     number 8 | unused 2 | flags 2 | end of the offsets 2 | unused 2 | offsets of the nodes, 2 each
//! branch   child page 6 | key length 2 | key                    the first node's key is empty
//! leaf     value length 4 | flags 2 | key length 2 | key | value, or its first overflow page 8
//! free     count 8 | page numbers, 8 each                       a value in the tree of free pages
//! ```
//! Numbers are little-endian, as are all supported machines.

use std::collections::HashSet;
use std::fs::File;
use std::ops::RangeInclusive;
use std::os::unix::fs::FileExt as _;

use crate::Revision;
use crate::row::revision_of;

const PAGE_HEADER_BYTES: usize = 16;
const NODE_HEADER_BYTES: usize = 8;
const BRANCH_PAGE: u64 = 1;
const LEAF_PAGE: u64 = 2;
const OVERFLOW_NODE: u64 = 1;
/// How many branch pages of one level are followed, beside one for each span. Each has more than a
/// hundred children.
const SPARE_BRANCHES: usize = 8;

/// Consecutive revisions.
type Span = RangeInclusive<Revision>;

/// The tree of the history, as one read transaction sees it. Its pages do not change while the
/// transaction is open.
pub(crate) struct PageTree<'a> {
    file: &'a File,
    page_bytes: u64,
    depth: u64,
    leaf_pages: u64,
    overflow_pages: u64,
    root: u64,
}

/// What to ask for.
pub(crate) struct Wanted<'a> {
    /// In order, and without overlaps.
    pub spans: &'a [Span],
    pub max_leaves: usize,
    /// No further row is asked for once its predecessors have this much in overflow pages.
    pub max_bytes: u64,
    /// The most overflow pages of one row.
    pub pages_per_row: u64,
}

/// What was asked for.
#[derive(Clone, Copy)]
pub(crate) struct Asked {
    /// The first wanted row that a limit left out.
    pub next: Option<Revision>,
}

/// A page that may hold wanted rows.
struct Visit<'a> {
    page: u64,
    /// No row in or below the page is older.
    first: Revision,
    spans: &'a [Span],
}

/// An entry of a page.
struct Node<'a> {
    header: &'a [u8],
    revision: Revision,
    /// The page from the end of the key on.
    rest: &'a [u8],
}

impl<'a> PageTree<'a> {
    /// `record` is what LMDB's unnamed database stores under the history's name. `None` if the tree
    /// is empty.
    pub(crate) fn new(file: &'a File, page_bytes: u64, record: &[u8]) -> Option<Self> {
        let tree = Self {
            file,
            page_bytes,
            depth: number(record, 6, 2)?,
            leaf_pages: number(record, 16, 8)?,
            overflow_pages: number(record, 24, 8)?,
            root: number(record, 40, 8)?,
        };
        (tree.depth > 0).then_some(tree)
    }

    /// The number of pages in `bytes`.
    pub(crate) fn pages_in(&self, bytes: u64) -> usize {
        (bytes / self.page_bytes) as usize
    }

    /// How many leaves have `bytes` on average, with their overflow pages. At least two.
    pub(crate) fn leaves_in(&self, bytes: u64) -> usize {
        let pages_per_leaf = 1 + self.overflow_pages / self.leaf_pages.max(1);
        (self.pages_in(bytes) / pages_per_leaf as usize).max(2)
    }

    /// Asks for the pages of the wanted rows. Waits for the branch pages, and for the leaves if any
    /// row has overflow pages. `None` if a page could not be read or understood.
    pub(crate) fn ask(&self, wanted: &Wanted<'_>) -> Option<Asked> {
        let mut buffer = vec![0; self.page_bytes as usize];
        let mut asked = Asked { next: None };
        let mut level = vec![Visit {
            page: self.root,
            first: Revision::new(0, 0),
            spans: wanted.spans,
        }];
        for height in (1..self.depth).rev() {
            let most = match height {
                1 => wanted.max_leaves,
                _ => wanted.spans.len() + SPARE_BRANCHES,
            };
            level = self.children(&level, most, &mut buffer)?;
            if let Some(left_out) = level.get(most) {
                asked.next = Some(left_out.first);
                level.truncate(most);
            }
            self.ask_for_runs(level.iter().map(|visit| (visit.page, 1)).collect());
        }
        if self.overflow_pages == 0 {
            return Some(asked);
        }
        let runs = self.overflow_runs(&level, wanted, &mut asked, &mut buffer)?;
        self.ask_for_runs(runs);
        Some(asked)
    }

    /// The children of `branches` that may hold wanted rows. Stops after the branch with which
    /// there are more than `most`.
    fn children<'s>(
        &self,
        branches: &[Visit<'s>],
        most: usize,
        buffer: &mut [u8],
    ) -> Option<Vec<Visit<'s>>> {
        let mut children = Vec::new();
        for branch in branches {
            let nodes = self.nodes(branch.page, BRANCH_PAGE, buffer)?;
            let mut spans = branch.spans;
            for (at, node) in nodes.iter().enumerate() {
                let first = if at == 0 { branch.first } else { node.revision };
                while spans.first().is_some_and(|span| *span.end() < first) {
                    spans = &spans[1..];
                }

                let end = nodes.get(at + 1).map(|next| next.revision);
                let begins_here = |span: &&Span| end.is_none_or(|end| *span.start() < end);
                let within = spans.iter().take_while(begins_here).count();
                if within > 0 {
                    children.push(Visit {
                        page: number(node.header, 0, 6)?,
                        first,
                        spans: &spans[..within],
                    });
                }
            }

            if children.len() > most {
                break;
            }
        }
        Some(children)
    }

    /// The first overflow page and the number of pages of each wanted row in `leaves`.
    fn overflow_runs(
        &self,
        leaves: &[Visit<'_>],
        wanted: &Wanted<'_>,
        asked: &mut Asked,
        buffer: &mut [u8],
    ) -> Option<Vec<(u64, u64)>> {
        let (mut runs, mut overflow_bytes) = (Vec::new(), 0);
        let max_pages = wanted.pages_per_row.min(wanted.max_bytes / self.page_bytes);
        for leaf in leaves {
            for node in self.nodes(leaf.page, LEAF_PAGE, buffer)? {
                let is_wanted = |span: &Span| span.contains(&node.revision);
                if number(node.header, 4, 2)? & OVERFLOW_NODE == 0
                    || max_pages == 0
                    || !leaf.spans.iter().any(is_wanted)
                {
                    continue;
                }
                if overflow_bytes >= wanted.max_bytes {
                    asked.next = Some(node.revision);
                    return Some(runs);
                }

                let bytes = PAGE_HEADER_BYTES as u64 + number(node.header, 0, 4)?;
                let pages = bytes.div_ceil(self.page_bytes).min(max_pages);
                runs.push((number(node.rest, 0, 8)?, pages));
                overflow_bytes += pages * self.page_bytes;
            }
        }
        Some(runs)
    }

    /// The pages from `end` on that the tree of free pages lists. `None` if the tree is damaged or
    /// not wholly before `end`.
    pub(crate) fn free_pages_from(&self, end: u64) -> Option<HashSet<u64>> {
        let mut buffer = vec![0; self.page_bytes as usize];
        let mut level = HashSet::from([self.root]);
        for _ in 1..self.depth {
            for branch in std::mem::take(&mut level) {
                for node in self.nodes(branch, BRANCH_PAGE, &mut buffer)? {
                    level.insert(number(node.header, 0, 6)?);
                }
            }
        }
        let mut free = HashSet::new();
        for leaf in level {
            for node in self.nodes(leaf, LEAF_PAGE, &mut buffer)? {
                let list = self.value(&node, end)?;
                for index in 1..=number(&list, 0, 8)? as usize {
                    let page = number(&list, 8 * index, 8)?;
                    if page >= end {
                        free.insert(page);
                    }
                }
            }
        }
        Some(free)
    }

    /// The value of a leaf's node, if it lies before the page `end`.
    fn value(&self, node: &Node<'_>, end: u64) -> Option<Vec<u8>> {
        let size_bytes = number(node.header, 0, 4)?;
        if number(node.header, 4, 2)? & OVERFLOW_NODE == 0 {
            return Some(node.rest.get(..size_bytes as usize)?.to_vec());
        }
        let offset = number(node.rest, 0, 8)?.min(end) * self.page_bytes + PAGE_HEADER_BYTES as u64;
        if offset + size_bytes > end * self.page_bytes {
            return None;
        }
        let mut value = vec![0; size_bytes as usize];
        self.file.read_exact_at(&mut value, offset).ok()?;
        Some(value)
    }

    /// Reads a page of the given kind.
    fn nodes<'b>(&self, page: u64, kind: u64, buffer: &'b mut [u8]) -> Option<Vec<Node<'b>>> {
        let offset = page.checked_mul(self.page_bytes)?;
        self.file.read_exact_at(buffer, offset).ok()?;
        let bytes: &'b [u8] = buffer;
        if number(bytes, 0, 8)? != page || number(bytes, 10, 2)? & kind == 0 {
            return None;
        }
        let offsets = PAGE_HEADER_BYTES..number(bytes, 12, 2)? as usize;
        let node = |at| {
            let node = bytes.get(number(bytes, at, 2)? as usize..)?;
            let (header, node) = node.split_at_checked(NODE_HEADER_BYTES)?;
            let (key, rest) = node.split_at_checked(number(header, 6, 2)? as usize)?;
            Some(Node {
                header,
                revision: key.first_chunk().map(revision_of).unwrap_or_default(),
                rest,
            })
        };
        offsets.step_by(2).map(node).collect()
    }

    /// Asks for runs of pages, each given by its first page and its length.
    fn ask_for_runs(&self, mut runs: Vec<(u64, u64)>) {
        for (offset, bytes) in byte_ranges(&mut runs, self.page_bytes) {
            keystead_platform::read_ahead(self.file, offset, bytes);
        }
    }
}

/// The offsets and sizes of runs of pages. Adjacent runs become one range.
fn byte_ranges(runs: &mut [(u64, u64)], page_bytes: u64) -> impl Iterator<Item = (u64, u64)> {
    runs.sort_unstable();
    let groups = runs.chunk_by(|(page, pages), (next, _)| next - page == *pages);
    groups.map(move |adjacent| {
        let pages: u64 = adjacent.iter().map(|(_, pages)| pages).sum();
        (adjacent[0].0.saturating_mul(page_bytes), pages * page_bytes)
    })
}

/// The number of `len` bytes at `at`.
pub(super) fn number(bytes: &[u8], at: usize, len: usize) -> Option<u64> {
    let mut number = [0; 8];
    number[..len].copy_from_slice(bytes.get(at..at + len)?);
    Some(u64::from_le_bytes(number))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Options, Store};

    /// Runs `check` on the tree of rows with values of these sizes, from revision 2 on.
    fn with_tree(sizes: &[usize], check: impl FnOnce(PageTree<'_>)) {
        let dir = tempfile::tempdir().expect("a directory");
        let mut opened = Store::open(dir.path(), &Options::default()).expect("opens");
        for size in sizes {
            opened.writer.begin().put(b"key", &vec![0; *size], 0);
        }
        opened.writer.seal(1, "".into());
        opened.flusher.flush(1).expect("flushed");

        let snapshot = opened.flusher.env().snapshot().expect("readable");
        check(snapshot.page_tree().expect("it has rows"));
    }

    fn span(first: u64, last: u64) -> Span {
        Revision::new(first as i64, 0)..=Revision::new(last as i64, 0)
    }

    /// The first row that the limits leave out.
    fn left_out(
        tree: &PageTree<'_>,
        spans: &[Span],
        max_leaves: usize,
        max_pages: u64,
        pages_per_row: u64,
    ) -> Option<u64> {
        let asked = tree.ask(&Wanted {
            spans,
            max_leaves,
            max_bytes: max_pages * tree.page_bytes,
            pages_per_row,
        });
        let next = asked.expect("the pages are understood").next;
        next.map(|revision| revision.main as u64)
    }

    #[test]
    fn only_leaves_with_wanted_rows_count_against_the_limit() {
        with_tree(&[1500; 600], |tree| {
            let per_leaf = 600_u64.div_ceil(tree.leaf_pages);
            let first_of = |leaf| 2 + leaf * per_leaf;
            for leaf in 0..tree.leaf_pages - 3 {
                let spans = [span(first_of(leaf), 999)];
                assert_eq!(left_out(&tree, &spans, 3, 0, 0), Some(first_of(leaf + 3)));
            }

            let last = tree.leaf_pages - 1;
            let scattered = [1, 4, last].map(|leaf| span(first_of(leaf), first_of(leaf)));
            assert_eq!(left_out(&tree, &scattered, 2, 0, 0), Some(first_of(last)));
            assert_eq!(left_out(&tree, &scattered, 3, 0, 0), None);
            assert_eq!(tree.leaves_in(7 * tree.page_bytes), 7);
        });
    }

    #[test]
    fn only_overflow_pages_of_wanted_rows_count_against_the_limit() {
        // The rows with even revisions are large.
        with_tree(&[100_000, 1].repeat(5), |tree| {
            let row_pages = tree.overflow_pages / 5;
            for (max_pages, pages_per_row, expected) in [
                (1, u64::MAX, Some(6)),
                (2 * row_pages, u64::MAX, Some(8)),
                (2 * row_pages + 1, u64::MAX, Some(10)),
                (3, 1, Some(10)),
                (4, 1, None),
                (1, 0, None),
            ] {
                let found = left_out(&tree, &[span(4, 99)], 1, max_pages, pages_per_row);
                assert_eq!(found, expected, "{max_pages} and {pages_per_row} pages");
            }

            let leaf_bytes = (1 + tree.overflow_pages) * tree.page_bytes;
            assert_eq!([0, 900].map(|it| tree.leaves_in(it * leaf_bytes)), [2, 900]);
        });
    }

    #[test]
    fn a_page_of_another_kind_is_not_followed() {
        with_tree(&[1], |tree| {
            let mut buffer = vec![0; tree.page_bytes as usize];
            assert!(tree.nodes(tree.root, BRANCH_PAGE, &mut buffer).is_none());
        });
    }

    #[test]
    fn adjacent_runs_become_one_request() {
        let ranges = Vec::from_iter(byte_ranges(&mut [(9, 1), (5, 2), (2, 3)], 100));
        assert_eq!(ranges, [(200, 500), (900, 100)]);
    }
}
