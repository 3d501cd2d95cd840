//! The scrub's pass over LMDB's pages. It finds what a walk of the rows cannot: pages that a search
//! would not reach or a write would refuse, and pages that only the system's cache has intact.

use std::sync::Arc;

use super::disk_copy::DiskCopy;
use super::env::{DATA_FILE, Environment};
use super::page_check::PageCheck;
use super::roots::MetaPage;
use super::snapshot::Snapshot;
use crate::StorageError;

/// A step ends after this many reads of the disk, which are a megabyte.
const STEP_READS: usize = 16;

/// Where a pass continues.
#[derive(Default)]
pub(crate) struct PagePosition {
    /// The number of trees that are complete.
    tree: usize,
    key: Vec<u8>,
}

impl PagePosition {
    /// Checks the next pages. Returns false after the last one.
    pub(crate) fn step(&mut self, env: &Arc<Environment>) -> Result<bool, StorageError> {
        let (_pinned, meta_page) = last_commit(env)?;
        self.check(env, meta_page).map_err(|error| env.error(error))
    }

    fn check(&mut self, env: &Environment, meta_page: MetaPage) -> Result<bool, StorageError> {
        let disk = DiskCopy::open(&env.dir().join(DATA_FILE))?;
        let mut check = PageCheck::new(env.pages().compared_with(&disk), meta_page)?;
        let trees = [check.roots.history, check.roots.tables, check.roots.meta];
        let Some(tree) = trees.get(self.tree) else {
            return check.free_list().map(|()| false);
        };

        let last_read = disk.reads() + STEP_READS;
        match check.leaves_from(*tree, &self.key, || disk.reads() < last_read)? {
            Some(key) => self.key = key,
            None => (self.tree, self.key) = (self.tree + 1, Vec::new()),
        }
        Ok(true)
    }
}

/// The meta page of the last commit, and a transaction that keeps its pages from being reused.
fn last_commit(env: &Arc<Environment>) -> Result<(Snapshot, MetaPage), StorageError> {
    loop {
        let snapshot = env.snapshot()?;
        let meta_page = MetaPage::of(env.pages(), snapshot.id());
        // The commit after the next one overwrites that page.
        if env.snapshot()?.id() == snapshot.id() {
            return Ok((snapshot, meta_page.map_err(|error| env.error(error))?));
        }
    }
}
