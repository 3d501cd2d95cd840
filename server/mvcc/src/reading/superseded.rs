//! Estimates how much space a compaction would free, in steps from the oldest history on.

use super::store::Store;
use crate::{Read as _, ReadError, Revision};

/// The most memory that the rows of one step take.
const STEP_BYTES: usize = 1 << 20;

/// What one step has found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Superseded {
    /// The space of the versions that the step's rows have replaced, and of its tombstones.
    pub bytes: u64,
    /// A compaction at this revision frees it. That is one above the store's revision if the
    /// newest rows are tombstones. 0 without any bytes.
    pub revision: i64,
    /// Where the next step begins.
    pub next: Revision,
}

impl Store {
    /// Reads some rows from `from` on, and stops early once it has found `enough_bytes`. None if
    /// there are no further rows. It may wait for the disk.
    ///
    /// # Errors
    /// Those of [`rows`](Self::rows).
    pub fn superseded(
        &self,
        from: Revision,
        enough_bytes: u64,
    ) -> Result<Option<Superseded>, ReadError> {
        let compacted = self.compacted();
        let rows = self.rows(from, i64::MAX, self.0.options.chunk_size(STEP_BYTES))?;
        let mut found = Superseded {
            bytes: 0,
            revision: 0,
            next: from,
        };
        for some in rows.chunks(self.0.keys_per_lock()) {
            let state = self.0.state.read();
            let recent = |it: Revision| Some(state.recent_rows.get(it)?.stored_bytes());
            let recent = Vec::from_iter(some.iter().map(|row| row.previous.and_then(recent)));
            let env = state.env.clone();
            let snapshot = env.snapshot()?;
            drop(state);

            for (row, recent) in some.iter().zip(recent) {
                // The last compaction removes what the rows of its own revision have replaced.
                if let Some(previous) = row.previous.filter(|_| row.revision.main > compacted) {
                    let stored_bytes = recent.map_or_else(|| snapshot.row_bytes(previous), Ok)?;
                    found.bytes += env.space_of_row(stored_bytes);
                    found.revision = row.revision.main;
                }
                if row.tombstone {
                    found.bytes += env.space_of_row(row.stored_bytes());
                    found.revision = row.revision.main + 1;
                }
                found.next = row.revision.next();
                if found.bytes >= enough_bytes {
                    return Ok(Some(found));
                }
            }
        }
        Ok((!rows.is_empty()).then_some(found))
    }
}
