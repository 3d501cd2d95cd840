//! Measures how much space a compaction at each revision would free.
//!
//! The measurement continues where it has stopped, until a compaction makes it obsolete. So a store
//! that is full of live data is read once, and not at each check.

use keystead_mvcc::{Read as _, ReadError, Revision, Superseded};
use keystead_state::Refusal;

use super::plan::Space;
use crate::member::local_member::LocalMember;

/// A compaction discards up to this part of the quota more than it was meant to.
const PRECISION_PART: u64 = 256;

/// The oldest history of a store.
pub(super) struct History {
    /// The compaction revision from which it was measured.
    compacted: i64,
    /// The first row that has not been read.
    next: Revision,
    /// Revisions in ascending order, each with all the bytes that a compaction at it frees.
    marks: Vec<(i64, u64)>,
}

impl History {
    pub(super) fn new(compacted: i64) -> Self {
        Self {
            compacted,
            next: Revision::new(compacted.max(0), 0),
            marks: Vec::new(),
        }
    }

    /// Returns the size of the history after `compacted`, or at least as much as `space` asks for.
    ///
    /// # Errors
    /// [`Refusal::Compacted`] and [`Refusal::Stopped`].
    pub(super) async fn measure(
        &mut self,
        member: &LocalMember,
        compacted: i64,
        space: &Space,
    ) -> Result<u64, Refusal> {
        if self.compacted != compacted {
            *self = Self::new(compacted);
        }
        let step_bytes = space.quota_bytes.div_ceil(PRECISION_PART);
        let current = member.reader.store().current();
        // Tombstones at the compaction revision stay until there is a later revision.
        if current <= compacted {
            return Ok(0);
        }

        while self.bytes() < space.history_to_measure() && self.next.main <= current {
            let (store, next) = (member.reader.store().clone(), self.next);
            let permit = member.readers.acquire().await;
            match permit
                .run(move || store.superseded(next, step_bytes))
                .await?
            {
                Ok(Some(found)) => self.add(found, step_bytes),
                Ok(None) => break,
                Err(ReadError::Compacted) => return Err(Refusal::Compacted),
                // The store reports its damage. History that cannot be read cannot be compacted.
                Err(error) => {
                    tracing::debug!(%error, "could not measure all of the history");
                    break;
                }
            }
        }
        Ok(self.bytes())
    }

    /// The oldest known revision whose compaction frees `bytes`, or else all that was measured.
    pub(super) fn revision_that_frees(&self, bytes: u64) -> i64 {
        let enough = self.marks.iter().find(|(_, freed)| *freed >= bytes);
        let mark = enough.or(self.marks.last());
        mark.map_or(self.compacted, |(revision, _)| *revision)
    }

    fn bytes(&self) -> u64 {
        self.marks.last().map_or(0, |(_, bytes)| *bytes)
    }

    fn add(&mut self, found: Superseded, step_bytes: u64) {
        self.next = found.next;
        if found.bytes == 0 {
            return;
        }
        let (before, bytes) = (
            self.revision_that_frees(u64::MAX),
            self.bytes() + found.bytes,
        );
        self.marks
            .pop_if(|(_, last)| *last / step_bytes == bytes / step_bytes);
        self.marks.push((found.revision.max(before), bytes));
    }
}
