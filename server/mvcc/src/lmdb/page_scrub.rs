//! The scrub's pass over LMDB's pages. It finds what a walk of the rows cannot: pages that a search
//! would not reach or a write would refuse, and pages that only the system's cache has intact.

use std::io::ErrorKind;
use std::sync::Arc;

use super::disk_copy::DiskCopy;
use super::env::{DATA_FILE, Environment};
use super::page_check::PageCheck;
use super::roots::MetaPage;
use super::snapshot::Snapshot;
use crate::StorageError;

/// A step ends after it has read this much from the disk.
const STEP_BYTES: usize = 1 << 20;

/// Where a pass continues.
#[derive(Default)]
pub(crate) struct PagePosition {
    /// The number of trees that are complete.
    tree: usize,
    key: Vec<u8>,
}

impl PagePosition {
    /// Checks the next pages, and gives `pace` the cost of each read. Returns false after the last
    /// page.
    pub(crate) fn step(
        &mut self,
        env: &Arc<Environment>,
        pace: &dyn Fn(usize),
    ) -> Result<bool, StorageError> {
        let disk = DiskCopy::open(&env.dir().join(DATA_FILE), env.page_bytes as usize, pace);
        let disk = disk.map_err(|error| env.error(error))?;
        let (_pinned, meta_page) = last_commit(env)?;
        self.check(env, &disk, meta_page)
            .map_err(|error| match error {
                // A disk with larger sectors than the store's pages refuses the read, but is not at fault.
                StorageError::Io(error) if error.kind() != ErrorKind::InvalidInput => {
                    StorageError::Unreadable(error)
                }
                other => env.error(other),
            })
    }

    fn check(
        &mut self,
        env: &Environment,
        disk: &DiskCopy<'_>,
        meta_page: MetaPage,
    ) -> Result<bool, StorageError> {
        let mut check = PageCheck::new(env.pages().compared_with(disk), meta_page)?;
        let trees = [check.roots.history, check.roots.tables, check.roots.meta];
        let Some(tree) = trees.get(self.tree) else {
            return check.free_list().map(|()| false);
        };

        match check.leaves_from(*tree, &self.key, || disk.read_bytes() < STEP_BYTES)? {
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
