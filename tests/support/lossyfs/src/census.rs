//! What a sweep over all operations needs from the disk: more operations that can fail, and the
//! critical ones among them.

use crate::LossyFs;

/// The disk's state for a sweep.
#[derive(Default)]
pub(crate) struct Census {
    /// Whether opens, truncations and allocations are counted and can fail.
    pub(crate) counts_all: bool,
    is_after_rename: bool,
    commit_points: Vec<u64>,
}

impl Census {
    pub(crate) fn renamed(&mut self) {
        self.is_after_rename = true;
    }

    pub(crate) fn syncs_directory(&mut self, operation: u64) {
        if std::mem::take(&mut self.is_after_rename) {
            self.commit_points.push(operation);
        }
    }
}

impl LossyFs {
    /// From now on, opening a file or a directory, truncating and allocating are operations that a
    /// fault can hit.
    pub fn count_all_operations(&self) {
        self.disk.lock().census.counts_all = true;
    }

    /// The numbers of the operations so far that were the first sync of a directory after a rename.
    pub fn commit_points(&self) -> Vec<u64> {
        self.disk.lock().census.commit_points.clone()
    }
}
