//! Checks the pages that a write transaction is about to change, and those of a scrub.
//!
//! LMDB copies such a page to the heap, and moves its bytes by the offsets and lengths that it finds
//! there. A damaged one would make it overwrite other memory, which no checksum protects. Reads
//! need no such check: their results are verified, and the map is read-only.

use std::collections::{HashMap, HashSet};
use std::rc::Rc;

use super::page::{
    Node, PAGE_HEADER_BYTES, Page, Pages, TREE_NODE, Tree, free_pages, malformed, number,
};
use super::roots::{MetaPage, Roots};
use crate::StorageError;

/// So many checked pages are kept. Changes of neighbouring keys share their pages.
const KEPT_PAGES: usize = 256;
/// LMDB joins a leaf with a neighbour, or takes nodes from that, when it is less than a quarter
/// full.
const MIN_FILL_DIVISOR: usize = 4;

/// The pages of the last commit.
pub(super) struct PageCheck<'f> {
    pub roots: Roots,
    pages: Pages<'f>,
    meta_page: MetaPage,
    checked: HashMap<(u64, u64), Rc<Page>>,
    /// The bytes that each leaf may have lost in this transaction.
    freed_bytes: HashMap<u64, usize>,
    /// The leaves whose neighbours are checked.
    surrounded: HashSet<u64>,
}

/// A checked leaf, and the keys of the branch pages between which it lies.
#[derive(Clone)]
struct Leaf {
    number: u64,
    page: Rc<Page>,
    start: Option<Separator>,
    end: Option<Separator>,
}

/// A node of a branch page.
#[derive(Clone)]
struct Separator(Rc<Page>, usize);

impl Separator {
    fn key(&self) -> &[u8] {
        self.0.node(self.1).key
    }
}

#[derive(Clone, Copy)]
enum Side {
    Before,
    After,
}

impl<'f> PageCheck<'f> {
    /// Checks the catalog.
    pub(super) fn new(pages: Pages<'f>, meta_page: MetaPage) -> Result<Self, StorageError> {
        Ok(Self {
            roots: Roots::read(pages, meta_page)?,
            pages,
            meta_page,
            checked: HashMap::new(),
            freed_bytes: HashMap::new(),
            surrounded: HashSet::new(),
        })
    }

    /// Checks the leaves and the large values from `key` on, for as long as `goes_on`. Returns the key
    /// at which it has stopped.
    pub(super) fn leaves_from(
        &mut self,
        tree: Tree,
        key: &[u8],
        goes_on: impl Fn() -> bool,
    ) -> Result<Option<Vec<u8>>, StorageError> {
        let first = (tree.depth > 0).then(|| self.leaf(tree, |separator| separator <= key));
        let mut next = first.transpose()?;
        while let Some(leaf) = next {
            for node in leaf.page.nodes().filter(|node| node.key >= key) {
                if !goes_on() && node.key > key {
                    return Ok(Some(node.key.to_vec()));
                }
                if node.overflow_page().is_some() {
                    self.large_value(tree, &node)?;
                    self.pages.value(&node)?;
                }
            }
            next = self.neighbour(tree, &leaf, Side::After)?;
        }
        Ok(None)
    }

    /// Checks the pages that a write or a removal of `key` changes.
    pub(super) fn before_change(&mut self, tree: Tree, key: &[u8]) -> Result<(), StorageError> {
        if tree.depth == 0 {
            return Ok(());
        }
        let leaf = self.leaf(tree, |separator| separator <= key)?;
        let index = last_where(&leaf.page, |other| other <= key);
        let node = leaf.page.node(index);
        if node.key != key {
            // A damaged branch page may have led past the key's own leaf, which then fails its check.
            if key < node.key {
                self.neighbour(tree, &leaf, Side::Before)?;
            } else if index + 1 == leaf.page.len() {
                self.neighbour(tree, &leaf, Side::After)?;
            }
            return Ok(());
        }

        self.large_value(tree, &node)?;
        *self.freed_bytes.entry(leaf.number).or_default() += node.size_bytes();
        if self.may_be_underfull(&leaf) && self.surrounded.insert(leaf.number) {
            self.check_lenders(tree, leaf.clone(), Side::Before)?;
            self.check_lenders(tree, leaf, Side::After)?;
        }
        Ok(())
    }

    /// Checks the leaves on one side from which LMDB may refill `leaf`: all up to one that has enough.
    fn check_lenders(
        &mut self,
        tree: Tree,
        mut leaf: Leaf,
        side: Side,
    ) -> Result<(), StorageError> {
        while let Some(lender) = self.neighbour(tree, &leaf, side)? {
            let has_enough = !self.may_be_underfull(&lender);
            self.freed_bytes
                .insert(lender.number, lender.page.used_bytes());
            if has_enough || self.surrounded.contains(&lender.number) {
                break;
            }
            leaf = lender;
        }
        Ok(())
    }

    fn may_be_underfull(&self, leaf: &Leaf) -> bool {
        let freed_bytes = self.freed_bytes.get(&leaf.number).unwrap_or(&0);
        leaf.page.used_bytes() <= freed_bytes + self.pages.page_bytes as usize / MIN_FILL_DIVISOR
    }

    fn neighbour(
        &mut self,
        tree: Tree,
        leaf: &Leaf,
        side: Side,
    ) -> Result<Option<Leaf>, StorageError> {
        match (side, &leaf.start, &leaf.end) {
            (Side::Before, Some(start), _) => self.leaf(tree, |it| it < start.key()).map(Some),
            (Side::After, _, Some(end)) => self.leaf(tree, |it| it <= end.key()).map(Some),
            _ => Ok(None),
        }
    }

    /// Descends behind the last key of each branch page that `is_passed` accepts.
    fn leaf(
        &mut self,
        tree: Tree,
        is_passed: impl Fn(&[u8]) -> bool,
    ) -> Result<Leaf, StorageError> {
        let (mut number, mut start, mut end) = (tree.root, None, None);
        for height in (2..=tree.depth).rev() {
            let branch = self.page(number, height)?;
            let index = last_where(&branch, &is_passed);
            number = branch.node(index).child();
            if index > 0 {
                start = Some(Separator(branch.clone(), index));
            }
            if index + 1 < branch.len() {
                end = Some(Separator(branch, index + 1));
            }
        }

        let page = self.page(number, 1)?;
        let (first, last) = (page.node(0).key, page.node(page.len() - 1).key);
        if start.iter().any(|it| first < it.key()) || end.iter().any(|it| it.key() <= last) {
            return Err(malformed(number));
        }
        Ok(Leaf {
            number,
            page,
            start,
            end,
        })
    }

    fn page(&mut self, number: u64, height: u64) -> Result<Rc<Page>, StorageError> {
        if let Some(page) = self.checked.get(&(number, height)) {
            return Ok(page.clone());
        }
        let page = Rc::new(self.read(number, height)?);
        // With keys out of order, LMDB's search could take another path than this one.
        let keys = page.nodes().skip(usize::from(height > 1)).map(|it| it.key);
        if !keys.is_sorted_by(|one, next| one < next) {
            return Err(malformed(number));
        }
        if self.checked.len() == KEPT_PAGES {
            self.checked.clear();
        }
        self.checked.insert((number, height), page.clone());
        Ok(page)
    }

    /// Checks the number of a node's overflow pages. If it were too high, LMDB would free pages that are
    /// in use. A value has spare pages only if it has replaced a longer one within a transaction.
    /// That is rare, so the pages of the whole tree can then be counted.
    fn large_value(&mut self, tree: Tree, node: &Node<'_>) -> Result<(), StorageError> {
        let Some(first) = node.overflow_page() else {
            return Ok(());
        };
        let needed_bytes = PAGE_HEADER_BYTES as u64 + node.value_bytes();
        if self.overflow_pages(node)? == needed_bytes.div_ceil(self.pages.page_bytes) {
            return Ok(());
        }

        let mut total = 0;
        let mut next = Some(self.leaf(tree, |_| false)?);
        while let Some(leaf) = next {
            for node in leaf.page.nodes() {
                total += self.overflow_pages(&node)?;
            }
            next = self.neighbour(tree, &leaf, Side::After)?;
        }
        match total == tree.overflow_pages {
            true => Ok(()),
            false => Err(malformed(first)),
        }
    }

    /// The number of a node's overflow pages, according to their header.
    fn overflow_pages(&self, node: &Node<'_>) -> Result<u64, StorageError> {
        let Some(first) = node.overflow_page() else {
            return Ok(0);
        };
        let last = self.pages.overflow_end(first, node.value_bytes())?;
        match last <= self.meta_page.last_page {
            true => Ok(last + 1 - first),
            false => Err(malformed(first)),
        }
    }

    fn read(&self, number: u64, height: u64) -> Result<Page, StorageError> {
        let page = self.pages.read(number, height)?;
        // Only the catalog describes trees.
        let has_tree = height == 1 && page.nodes().any(|node| node.flags() == TREE_NODE);
        match number <= self.meta_page.last_page && !has_tree {
            true => Ok(page),
            false => Err(malformed(number)),
        }
    }

    /// Checks both ends of the free list, which has an entry for each commit with the pages that it has
    /// freed. The next commit takes pages from the oldest entries, and appends its own.
    pub(super) fn free_list(&self) -> Result<(), StorageError> {
        let (tree, txn_id) = (self.meta_page.free_list, self.meta_page.txn_id);
        if tree.depth > 1 {
            self.free_list_leaf(tree, |_| 0)?;
        }
        // An outdated list would hand out pages that are in use.
        if tree.depth > 0 && self.free_list_leaf(tree, |page| page.len() - 1)? != txn_id {
            return Err(malformed(tree.root));
        }
        Ok(())
    }

    /// Checks the leaf to which `choose` leads. Returns the commit of its last entry.
    fn free_list_leaf(&self, tree: Tree, choose: fn(&Page) -> usize) -> Result<u64, StorageError> {
        let mut page = tree.root;
        for height in (2..=tree.depth).rev() {
            let branch = self.read(page, height)?;
            page = branch.node(choose(&branch)).child();
        }

        // An outdated catalog has a root that is free, and that a later commit would overwrite.
        let roots = [self.roots.history, self.roots.tables, self.roots.meta].map(|it| it.root);
        let mut txn_id = 0;
        for node in self.read(page, 1)?.nodes() {
            let list = self.pages.value(&node)?;
            let is_possible = free_pages(&list).is_some_and(|listed| {
                // The pages descend, and the first two pages of the file are never free.
                let bounded = [self.meta_page.last_page + 1]
                    .into_iter()
                    .chain(listed)
                    .chain([1]);
                bounded.is_sorted_by(|one, next| one > next && !roots.contains(next))
            });
            if !is_possible || node.key.len() != 8 || number(node.key) <= txn_id {
                return Err(malformed(page));
            }
            self.overflow_pages(&node)?;
            txn_id = number(node.key);
        }
        Ok(txn_id)
    }
}

/// The index of the last node whose key passes `test`, or else 0.
fn last_where(page: &Page, test: impl Fn(&[u8]) -> bool) -> usize {
    let (mut found, mut end) = (0, page.len());
    while end - found > 1 {
        let middle = found.midpoint(end);
        match test(page.node(middle).key) {
            true => found = middle,
            false => end = middle,
        }
    }
    found
}
