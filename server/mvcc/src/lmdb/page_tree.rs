//! Finds the pages of rows in LMDB's file, and asks the system to read them. Used by
//! [`crate::lmdb::read_ahead`].
//!
//! LMDB can locate a row only by accessing one page after another. So this file reads the tree
//! itself, level by level, and asks for all pages of a level before it waits for the first. It
//! reads the file, not the map, and what it finds is only advice: if a page is damaged or LMDB's
//! layout changes, reads are slower and stay correct.

use std::ops::RangeInclusive;

use super::page::{Node, PAGE_HEADER_BYTES, Pages, Tree};
use crate::Revision;
use crate::row::revision_of;

/// How many branch pages of one level are followed, beside one for each span. Each has more than a
/// hundred children.
const SPARE_BRANCHES: usize = 8;

/// Consecutive revisions.
type Span = RangeInclusive<Revision>;

/// The tree of the history, as one read transaction sees it. Its pages do not change while the
/// transaction is open.
pub(crate) struct PageTree<'a> {
    pages: Pages<'a>,
    tree: Tree,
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

impl<'a> PageTree<'a> {
    /// `record` is what LMDB's unnamed database stores under the history's name. `None` if the tree
    /// is empty.
    pub(super) fn new(pages: Pages<'a>, record: &[u8]) -> Option<Self> {
        let tree = Tree::decode(record.try_into().ok()?);
        (tree.depth > 0).then_some(Self { pages, tree })
    }

    /// The number of pages in `bytes`.
    pub(crate) fn pages_in(&self, bytes: u64) -> usize {
        (bytes / self.pages.page_bytes) as usize
    }

    /// How many leaves have `bytes` on average, with their overflow pages. At least two.
    pub(crate) fn leaves_in(&self, bytes: u64) -> usize {
        let pages_per_leaf =
            (self.tree.overflow_pages / self.tree.leaf_pages.max(1)).saturating_add(1);
        (self.pages_in(bytes) / pages_per_leaf as usize).max(2)
    }

    /// Asks for the pages of the wanted rows. Waits for the branch pages, and for the leaves if any
    /// row has overflow pages. `None` if a page could not be read or understood.
    pub(crate) fn ask(&self, wanted: &Wanted<'_>) -> Option<Asked> {
        let mut asked = Asked { next: None };
        let mut level = vec![Visit {
            page: self.tree.root,
            first: Revision::new(0, 0),
            spans: wanted.spans,
        }];
        for height in (1..self.tree.depth).rev() {
            let most = match height {
                1 => wanted.max_leaves,
                _ => wanted.spans.len() + SPARE_BRANCHES,
            };
            level = self.children(&level, height + 1, most)?;
            if let Some(left_out) = level.get(most) {
                asked.next = Some(left_out.first);
                level.truncate(most);
            }
            self.ask_for_runs(level.iter().map(|visit| (visit.page, 1)).collect());
        }
        if self.tree.overflow_pages == 0 {
            return Some(asked);
        }
        let runs = self.overflow_runs(&level, wanted, &mut asked)?;
        self.ask_for_runs(runs);
        Some(asked)
    }

    /// The children of `branches` that may hold wanted rows. Stops after the branch with which
    /// there are more than `most`.
    fn children<'s>(
        &self,
        branches: &[Visit<'s>],
        height: u64,
        most: usize,
    ) -> Option<Vec<Visit<'s>>> {
        let mut children = Vec::new();
        for branch in branches {
            let page = self.pages.read(branch.page, height).ok()?;
            let nodes = Vec::from_iter(page.nodes());
            let mut spans = branch.spans;
            for (at, node) in nodes.iter().enumerate() {
                let first = if at == 0 {
                    branch.first
                } else {
                    revision(node)
                };
                while spans.first().is_some_and(|span| *span.end() < first) {
                    spans = &spans[1..];
                }

                let end = nodes.get(at + 1).map(revision);
                let begins_here = |span: &&Span| end.is_none_or(|end| *span.start() < end);
                let within = spans.iter().take_while(begins_here).count();
                if within > 0 {
                    children.push(Visit {
                        page: node.child(),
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
    ) -> Option<Vec<(u64, u64)>> {
        let (mut runs, mut overflow_bytes) = (Vec::new(), 0);
        let max_pages = wanted
            .pages_per_row
            .min(wanted.max_bytes / self.pages.page_bytes);
        for leaf in leaves {
            for node in self.pages.read(leaf.page, 1).ok()?.nodes() {
                let is_wanted = |span: &Span| span.contains(&revision(&node));
                let Some(first) = node.overflow_page() else {
                    continue;
                };
                if max_pages == 0 || !leaf.spans.iter().any(is_wanted) {
                    continue;
                }
                if overflow_bytes >= wanted.max_bytes {
                    asked.next = Some(revision(&node));
                    return Some(runs);
                }

                let bytes = PAGE_HEADER_BYTES as u64 + node.value_bytes();
                let pages = bytes.div_ceil(self.pages.page_bytes).min(max_pages);
                runs.push((first, pages));
                overflow_bytes += pages * self.pages.page_bytes;
            }
        }
        Some(runs)
    }

    /// Asks for runs of pages, each given by its first page and its length.
    fn ask_for_runs(&self, mut runs: Vec<(u64, u64)>) {
        for (offset, bytes) in byte_ranges(&mut runs, self.pages.page_bytes) {
            keystead_platform::read_ahead(self.pages.file, offset, bytes);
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

fn revision(node: &Node<'_>) -> Revision {
    node.key.first_chunk().map(revision_of).unwrap_or_default()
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
            max_bytes: max_pages * tree.pages.page_bytes,
            pages_per_row,
        });
        let next = asked.expect("the pages are understood").next;
        next.map(|revision| revision.main as u64)
    }

    #[test]
    fn only_leaves_with_wanted_rows_count_against_the_limit() {
        with_tree(&[1500; 600], |tree| {
            let per_leaf = 600_u64.div_ceil(tree.tree.leaf_pages);
            let first_of = |leaf| 2 + leaf * per_leaf;
            for leaf in 0..tree.tree.leaf_pages - 3 {
                let spans = [span(first_of(leaf), 999)];
                assert_eq!(left_out(&tree, &spans, 3, 0, 0), Some(first_of(leaf + 3)));
            }

            let last = tree.tree.leaf_pages - 1;
            let scattered = [1, 4, last].map(|leaf| span(first_of(leaf), first_of(leaf)));
            assert_eq!(left_out(&tree, &scattered, 2, 0, 0), Some(first_of(last)));
            assert_eq!(left_out(&tree, &scattered, 3, 0, 0), None);
            assert_eq!(tree.leaves_in(7 * tree.pages.page_bytes), 7);
        });
    }

    #[test]
    fn only_overflow_pages_of_wanted_rows_count_against_the_limit() {
        // The rows with even revisions are large.
        with_tree(&[100_000, 1].repeat(5), |tree| {
            let row_pages = tree.tree.overflow_pages / 5;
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

            let leaf_bytes = (1 + tree.tree.overflow_pages) * tree.pages.page_bytes;
            assert_eq!([0, 900].map(|it| tree.leaves_in(it * leaf_bytes)), [2, 900]);
        });
    }

    #[test]
    fn a_page_of_another_kind_is_not_followed() {
        with_tree(&[1], |PageTree { pages, tree }| {
            assert!(pages.read(tree.root, 1).is_ok());
            assert!(pages.read(tree.root, 2).is_err());
        });
    }

    #[test]
    fn adjacent_runs_become_one_request() {
        let ranges = Vec::from_iter(byte_ranges(&mut [(9, 1), (5, 2), (2, 3)], 100));
        assert_eq!(ranges, [(200, 500), (900, 100)]);
    }
}
