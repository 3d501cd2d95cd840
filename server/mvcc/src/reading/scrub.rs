//! The scrub: verifies all rows and tables, and then their [pages](crate::lmdb::page_scrub), so that
//! damage is found before a client needs the data.
//!
//! Each step has its own transaction, so a slow scrub keeps no page from being reused.

use std::sync::Arc;

use super::store::Store;
use crate::lmdb::env::Environment;
use crate::lmdb::page_scrub::PagePosition;
use crate::lmdb::snapshot::Snapshot;
use crate::pacing::read_cost;
use crate::{ReadError, Revision};

/// How many small rows one step reads: a megabyte at most.
const STEP_ROWS: usize = 2048;

impl Store {
    /// Verifies the small tables and all rows that are durable now. Before each step of up to a
    /// megabyte it calls `goes_on`, which may pause. Returns false if that has stopped the scrub.
    ///
    /// # Errors
    /// [`ReadError::Corrupt`] and [`ReadError::Storage`], at the first damage.
    pub fn scrub(&self, mut goes_on: impl FnMut() -> bool) -> Result<bool, ReadError> {
        let (upto, step_rows) = (self.durable(), self.options().chunk_size(STEP_ROWS));
        let mut next = Some(Revision::default());
        while let Some(from) = next {
            if !goes_on() {
                return Ok(false);
            }
            next = scrub_rows(&self.env().snapshot()?, from, upto, step_rows)?;
        }
        self.env().snapshot()?.check_row_count()?;
        self.env().snapshot()?.walk_tables(|_, _| Ok(()))?;

        let mut pages = PagePosition::default();
        while pages.step(&self.env())? {
            if !goes_on() {
                return Ok(false);
            }
        }
        self.env().check_fit_for_copy()?;
        Ok(true)
    }

    fn env(&self) -> Arc<Environment> {
        self.0.state.read().env.clone()
    }
}

/// Returns where the next step begins, if one is needed.
fn scrub_rows(
    snapshot: &Snapshot,
    from: Revision,
    upto: i64,
    mut rows: usize,
) -> Result<Option<Revision>, ReadError> {
    let mut next = from;
    snapshot.walk(from, upto, |revision, _, payload| {
        next = revision.next();
        rows = rows.saturating_sub(read_cost(payload));
        Ok(rows > 0)
    })?;
    Ok((rows == 0).then_some(next))
}
