//! openraft's snapshot: the store as of its last flush, identified by the applied state that the
//! flush saved.
//!
//! The sender does not build anything: its store is the snapshot. The receiver builds a separate
//! store (in `serving/snapshot.rs`) before openraft learns of the snapshot, and installing it only
//! replaces the store in use.

use std::io;

use keystead_mvcc::{Import, Imported, Store};

use crate::types::encoding::AppliedState;
use crate::types::type_config::{SnapshotMeta, SnapshotOf};

/// Row bytes that are in memory at once while a store is copied.
const STEP_BYTES: usize = 1 << 20;

/// The contents of a snapshot.
pub(crate) enum SnapshotData {
    /// This member's own store, as of its last flush.
    Here(Store),
    /// A store that was built from another member's rows, and its applied state.
    Received(Box<Imported>, AppliedState),
}

pub(crate) type Snapshot = SnapshotOf<SnapshotData>;

/// The snapshot of `store`, whose last flush saved `applied_state`.
pub(crate) fn of(store: &Store, applied_state: &AppliedState) -> Snapshot {
    named(applied_state, SnapshotData::Here(store.clone()))
}

/// A snapshot that another member sent.
pub(crate) fn received(applied_state: &AppliedState, imported: Imported) -> Snapshot {
    named(
        applied_state,
        SnapshotData::Received(Box::new(imported), applied_state.clone()),
    )
}

fn named(applied_state: &AppliedState, snapshot: SnapshotData) -> Snapshot {
    let meta = SnapshotMeta {
        last_log_id: applied_state.last,
        last_membership: applied_state.membership().clone(),
    };
    Snapshot { meta, snapshot }
}

/// Copies a store within this process. Only tests need it. Blocks on both disks.
pub(crate) fn copy_store(
    store: &Store,
    mut import: Import,
) -> io::Result<(AppliedState, Imported)> {
    let mut export = store.export().map_err(io::Error::other)?;
    loop {
        let rows = export.rows(STEP_BYTES).map_err(io::Error::other)?;
        if rows.is_empty() {
            break;
        }
        import.rows(rows).map_err(io::Error::other)?;
    }
    let cut = export.cut();
    let nothing = || {
        io::Error::new(
            io::ErrorKind::InvalidData,
            "the snapshot's store has no applied log entry",
        )
    };
    let applied_state =
        AppliedState::decode(cut.applied.clone().ok_or_else(nothing)?).map_err(io::Error::other)?;
    let imported = import
        .finish(cut, export.tables())
        .map_err(io::Error::other)?;
    Ok((applied_state, imported))
}
