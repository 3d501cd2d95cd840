//! Computes the cursor that follows a batch.

use keystead_proto::internal::Cursor;
use keystead_proto::replication::Batch;

/// The position after the last change of a batch.
pub fn end(batch: &Batch) -> Cursor {
    let after = batch.after.unwrap_or_default();
    batch.changes.last().map_or(after, |last| Cursor {
        position: last.position,
        digest: last.digest,
        ..after
    })
}
