//! Keeps the faults that a restart does not repair in the data directory.

use std::path::{Path, PathBuf};

use keystead_storage::blocking::run_blocking;
use keystead_storage::data_dir::{DataDirError, Marker};
use tokio::sync::watch;

use crate::health::faults::Faults;

/// The faults with which the member stopped.
pub(crate) fn load(data_dir: &Path) -> Result<Faults, DataDirError> {
    Ok(Faults {
        is_full: Marker::Full.is_set(data_dir)?,
        is_damaged: Marker::Damaged.is_set(data_dir)?,
        is_suspect: Marker::Suspect.is_set(data_dir)?,
        ..Faults::default()
    })
}

/// Runs until it is dropped.
pub(crate) async fn keep(data_dir: PathBuf, mut faults: watch::Receiver<Faults>) {
    faults.mark_changed();
    while faults.changed().await.is_ok() {
        let (data_dir, now) = (data_dir.clone(), *faults.borrow_and_update());
        if let Ok(Err(error)) = run_blocking(move || store(&data_dir, now)).await {
            tracing::warn!(%error, "could not record a disk fault for the next start");
        }
    }
}

fn store(data_dir: &Path, faults: Faults) -> Result<(), DataDirError> {
    for (marker, is_due) in [
        (Marker::Damaged, faults.is_damaged),
        (Marker::Full, faults.is_full),
    ] {
        match (marker.is_set(data_dir)?, is_due) {
            (false, true) => marker.set(data_dir)?,
            // The store sets the marker for damage too, just before the process ends.
            (true, false) if marker == Marker::Full => marker.clear(data_dir)?,
            _ => {}
        }
    }
    Ok(())
}
