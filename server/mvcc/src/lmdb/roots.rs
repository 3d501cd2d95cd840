//! The pages at which every transaction begins: a meta page, and the catalog of the store's trees.
//!
//! ```text
//! meta page   header 16 | magic 4 | unused 20 | tree of the free list 48 | catalog's tree 48 | last page 8 | transaction 8
//! ```
//! A file begins with two meta pages, which the commits write in turns. The free list's tree begins
//! with the page size, 4 bytes.

use std::fs::File;

use super::page::{Pages, TREE_NODE, Tree, malformed, number};
use crate::StorageError;

const MAGIC: u64 = 0xBEEF_C0DE;
const META_BYTES: usize = 152;
/// The free list has this flag, because its keys are numbers.
const INTEGER_KEYS: u64 = 8;
/// LMDB's cursors do not reach deeper.
const MAX_DEPTH: u64 = 32;

/// The names of the store's trees, in the order of the catalog.
pub(super) const HISTORY: &str = "history";
pub(super) const META: &str = "meta";
pub(super) const TABLES: &str = "tables";

/// What a commit has written last.
#[derive(Clone, Copy)]
pub(super) struct MetaPage {
    pub page_bytes: u64,
    pub free_list: Tree,
    catalog: Tree,
    pub last_page: u64,
    pub txn_id: u64,
}

impl MetaPage {
    /// The meta page that LMDB chooses when it opens the file.
    pub(super) fn newest(file: &File) -> Result<Self, StorageError> {
        let first = Self::read(Pages::new(file, 0), 0)?;
        let pages = first.pages(file);
        let txn_id = first.txn_id.max(Self::read(pages, 1)?.txn_id);
        Self::of(pages, txn_id)
    }

    /// The meta page of a commit, which must be one of the last two.
    pub(super) fn of(pages: Pages<'_>, txn_id: u64) -> Result<Self, StorageError> {
        let meta = Self::read(pages, txn_id % 2)?;
        match (meta.txn_id, meta.page_bytes) == (txn_id, pages.page_bytes) {
            true => Ok(meta),
            false => Err(malformed(txn_id % 2)),
        }
    }

    pub(super) fn pages(self, file: &File) -> Pages<'_> {
        Pages::new(file, self.page_bytes)
    }

    fn read(pages: Pages<'_>, page: u64) -> Result<Self, StorageError> {
        let mut bytes = [0; META_BYTES];
        pages.read_start(page, &mut bytes)?;
        let tree = |at: usize| Tree::decode(bytes[at..].first_chunk().expect("it is long enough"));
        let meta = Self {
            page_bytes: number(&bytes[40..44]),
            free_list: tree(40),
            catalog: tree(88),
            last_page: number(&bytes[136..144]),
            txn_id: number(&bytes[144..]),
        };
        let is_page_size = (9..=16).any(|power| meta.page_bytes == 1 << power);
        match number(&bytes[16..20]) == MAGIC && is_page_size {
            true => Ok(meta),
            false => Err(malformed(page)),
        }
    }
}

/// The trees of one commit.
pub(super) struct Roots {
    pub history: Tree,
    pub meta: Tree,
    pub tables: Tree,
    /// The offset in the file of the catalog's first key.
    pub first_name_offset: u64,
}

impl Roots {
    /// Reads the catalog, and checks that the trees are possible. LMDB would create a tree that the
    /// catalog lacks.
    pub(super) fn read(pages: Pages<'_>, meta_page: MetaPage) -> Result<Self, StorageError> {
        let (free_list, catalog) = (meta_page.free_list, meta_page.catalog);
        if (free_list.flags, catalog.flags, catalog.depth) != (INTEGER_KEYS, 0, 1) {
            return Err(malformed(meta_page.txn_id % 2));
        }

        let page = pages.read(catalog.root, 1)?;
        let tree = |index: usize, name: &str| {
            let node = page.nodes().nth(index);
            let node = node.filter(|it| it.key == name.as_bytes() && it.flags() == TREE_NODE);
            let tree = node.and_then(|it| Some(Tree::decode(it.data.try_into().ok()?)));
            tree.filter(|it| it.flags == 0 && is_possible(it, meta_page.last_page))
                .ok_or_else(|| malformed(catalog.root))
        };
        let roots = Self {
            history: tree(0, HISTORY)?,
            meta: tree(1, META)?,
            tables: tree(2, TABLES)?,
            first_name_offset: catalog.root * meta_page.page_bytes + page.node(0).key_offset as u64,
        };
        match is_possible(&free_list, meta_page.last_page) && catalog.root <= meta_page.last_page {
            true => Ok(roots),
            false => Err(malformed(meta_page.txn_id % 2)),
        }
    }
}

fn is_possible(tree: &Tree, last_page: u64) -> bool {
    let counts = [tree.branch_pages, tree.leaf_pages, tree.overflow_pages];
    let has_root = tree.root != u64::MAX;
    has_root == (tree.depth > 0)
        && tree.depth <= MAX_DEPTH
        && counts.into_iter().fold(0, u64::saturating_add) <= last_page
}
