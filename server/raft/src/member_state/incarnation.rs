//! This member's incarnation, in memory and in its data directory. The state machine sets it from
//! the log, and the connections set it from what other members report (`peers/histories.rs`).

use std::collections::hash_map::RandomState;
use std::hash::BuildHasher as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use keystead_storage::blocking::run_blocking;
use keystead_storage::data_dir::{DataDirError, Incarnation};
use parking_lot::Mutex;

/// The incarnation. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct OwnIncarnation {
    current: Arc<Mutex<Incarnation>>,
    /// Locked while the file is written.
    data_dir: Arc<Mutex<Option<PathBuf>>>,
}

impl OwnIncarnation {
    /// Reads the incarnation from `data_dir`, and stores later changes there.
    pub(crate) fn open(&self, data_dir: &Path) -> Result<(), DataDirError> {
        *self.current.lock() = Incarnation::read(data_dir)?;
        *self.data_dir.lock() = Some(data_dir.to_owned());
        Ok(())
    }

    pub(crate) fn get(&self) -> Incarnation {
        *self.current.lock()
    }

    /// Replaces the incarnation durably, unless it has an id already.
    pub(crate) async fn set(&self, new: Incarnation) {
        if self.get().id == 0 && self.get() != new {
            let this = self.clone();
            // This fails only while the member stops.
            run_blocking(move || this.store(new)).await.ok();
        }
    }

    fn store(&self, new: Incarnation) {
        let data_dir = self.data_dir.lock();
        if self.get().id != 0 {
            return;
        }
        // A full disk must not stop the member. After a restart, it learns the incarnation from the
        // others again.
        if let Some(Err(error)) = data_dir.as_deref().map(|dir| new.write(dir)) {
            tracing::warn!(%error, "could not store the incarnation of the cluster");
        }
        *self.current.lock() = new;
    }
}

/// A random number that is neither 0 nor [`Incarnation::EMPTY`].
pub(crate) fn random_id() -> u64 {
    // `RandomState` is seeded with the system's random numbers.
    RandomState::new().hash_one(()).max(Incarnation::EMPTY + 1)
}
