//! The scrub: verifies the store's [pages](crate::lmdb::page_scrub), and then all rows and tables, so
//! that damage is found before a client needs the data.
//!
//! The pages come first, because they are read from the file. A malformed or unreadable one is then
//! an error, whereas LMDB would crash on it. Each step has its own transaction, so a slow scrub keeps
//! no page from being reused.

use std::sync::Arc;

use super::store::Store;
use crate::lmdb::env::Environment;
use crate::lmdb::page_scrub::PagePosition;
use crate::pacing::{ROW_COST_BYTES, read_cost};
use crate::{ReadError, Revision, StorageError};

/// How many small rows one step reads: a megabyte at most.
const STEP_ROWS: usize = 2048;

/// One pass over the small tables and all rows that were durable when it began.
pub struct Scrub {
    store: Store,
    upto: i64,
    next: Step,
}

enum Step {
    Pages(PagePosition),
    Rows(Revision),
    Tables,
}

impl Store {
    /// Begins a scrub.
    pub fn begin_scrub(&self) -> Scrub {
        Scrub {
            store: self.clone(),
            upto: self.durable(),
            next: Step::Pages(PagePosition::default()),
        }
    }

    /// Runs a whole scrub, without pauses.
    ///
    /// # Errors
    /// Those of [`Scrub::step`].
    pub fn scrub(&self) -> Result<(), ReadError> {
        let mut scrub = self.begin_scrub();
        while scrub.step(&|_| {})? {}
        Ok(())
    }
}

impl Scrub {
    /// Verifies the next part of the store. Returns false after the last one. `pace` gets the cost of
    /// all work in bytes, a megabyte or one value at a time, and may pause.
    ///
    /// # Errors
    /// [`ReadError::Corrupt`] and [`ReadError::Storage`]. The next call repeats the step.
    pub fn step(&mut self, pace: &dyn Fn(usize)) -> Result<bool, ReadError> {
        let env = self.env();
        match &mut self.next {
            Step::Pages(position) => {
                if !position.step(&env, pace)? {
                    self.next = Step::Rows(Revision::default());
                }
            }
            Step::Rows(from) => {
                let from = *from;
                self.next = self
                    .rows(&env, from, pace)?
                    .map_or(Step::Tables, Step::Rows);
            }
            Step::Tables => {
                env.snapshot()?.check_row_count()?;
                env.snapshot()?.walk_tables(|key, value| {
                    pace(key.len() + value.len());
                    Ok(())
                })?;
                env.check_fit_for_copy()?;
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Counts the store as damaged, because a step has failed for too long with
    /// [`StorageError::Unreadable`].
    pub fn give_up(self, error: &StorageError) {
        self.env().count_damage(error);
    }

    /// Returns where the next step begins, if one is needed.
    fn rows(
        &self,
        env: &Arc<Environment>,
        from: Revision,
        pace: &dyn Fn(usize),
    ) -> Result<Option<Revision>, ReadError> {
        let step_rows = self.store.options().chunk_size(STEP_ROWS);
        let (mut next, mut rows) = (from, 0);
        env.snapshot()?
            .walk(from, self.upto, |revision, _, payload| {
                next = revision.next();
                rows += read_cost(payload);
                Ok(rows < step_rows)
            })?;
        pace(rows * ROW_COST_BYTES);
        Ok((rows >= step_rows).then_some(next))
    }

    fn env(&self) -> Arc<Environment> {
        self.store.0.state.read().env.clone()
    }
}
