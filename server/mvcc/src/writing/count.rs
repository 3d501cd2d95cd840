//! Adds the rows that a release up to 0.6.0 has written to the manifest, in limited steps.
//!
//! Such a store opens without being read. Its rows form one uncounted section, from whose start each
//! step splits counted ones. Until then, only their own checksums protect these rows.

use super::flush::Flusher;
use crate::flush_error::FlushError;
use crate::lmdb::sections::{Section, SectionBuilder};
use crate::lmdb::snapshot::Snapshot;
use crate::pacing::{Pacer, read_cost};
use crate::{ReadError, Revision};

/// How many small rows one step reads, as a step of compaction may. Flushes wait for it.
const STEP_ROWS: usize = 64 << 10;

impl Flusher {
    /// Whether the manifest is known to cover all rows.
    pub fn is_counted(&self) -> bool {
        let uncounted = self.env().snapshot().and_then(|it| it.uncounted());
        matches!(uncounted, Ok(None))
    }

    /// Counts further rows. Returns true when the manifest covers all of them.
    ///
    /// # Errors
    /// Every kind of [`FlushError`]. This step counted nothing.
    pub fn count_step(&mut self) -> Result<bool, FlushError> {
        let env = self.env();
        let snapshot = env.snapshot()?;
        let Some(uncounted) = snapshot.uncounted()? else {
            return Ok(true);
        };
        let rows = self.shared.options.chunk_size(STEP_ROWS);
        let (counted, next) = count(&snapshot, uncounted, rows)?;
        drop(snapshot);

        self.retry_once(|flusher| {
            let mut txn = env.write_txn()?;
            txn.count(&counted, next)?;
            Ok(txn.commit(&flusher.durable)?)
        })?;
        self.shared.long_reads.count_commit(0);
        self.update_sizes(&env)?;
        Ok(next.is_none())
    }
}

/// The sections of the first `rows` uncounted rows, and the next uncounted row.
fn count(
    snapshot: &Snapshot,
    uncounted: Section,
    mut rows: usize,
) -> Result<(Vec<Section>, Option<Revision>), ReadError> {
    let (mut sections, mut next) = (SectionBuilder::default(), None);
    let mut pacer = Pacer::start();
    let walked = snapshot.walk_stored(uncounted.first, i64::MAX, |row| {
        if !uncounted.contains(row.revision) {
            return Ok(false);
        }
        if rows == 0 {
            next = Some(row.revision);
            return Ok(false);
        }
        rows = rows.saturating_sub(read_cost(row.payload));
        sections.add(&row);
        pacer.pause();
        Ok(true)
    });
    walked.or_else(ReadError::unless_mismatch)?;
    Ok((sections.sections, next))
}
