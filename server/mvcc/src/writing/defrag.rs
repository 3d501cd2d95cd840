//! Defragmentation: replaces the LMDB environment by a copy without free space.
//!
//! The rows are copied one by one. Compaction leaves pages of small rows up to three quarters
//! empty, and LMDB's own copy would keep these pages as they are: 256-byte values then use 5.7
//! times their size, instead of 1.5 times.
//!
//! ```text
//! begin     stops physical compaction, so that no row is removed during the copy
//! copy      runs on any thread; flushes continue into the old environment, and most of their rows are copied too
//! finish    writes the rows flushed since, and all tables, then switches `CURRENT` and the readers
//! ```
//! Readers wait only while one pointer is replaced. The old environment is removed after its last
//! reader.

use std::sync::Arc;

use super::flush::Flusher;
use crate::counters::AtomicCounters;
use crate::flush_error::FlushError;
use crate::lmdb::durable_state::DurableState;
use crate::lmdb::env::{self, EnvNumber, Environment};
use crate::lmdb::store_dir;
use crate::pacing::{CHUNK_BYTES, Pacer};
use crate::{Revision, Row, StorageError};

/// How often the copying thread adds the rows that were flushed meanwhile. Each round leaves less
/// for the flusher, which flushes nothing while it adds the rest.
const CATCH_UP_ROUNDS: usize = 8;

/// A defragmentation that has begun. [`copy`](Self::copy) makes the copy.
pub struct Defragment {
    source: Arc<Environment>,
    number: EnvNumber,
    options: crate::Options,
    dir: std::path::PathBuf,
    /// Physical compaction waits while this lives.
    copying: Arc<()>,
}

/// A finished copy. [`Flusher::finish_defragment`] puts it in place of the environment; dropping it
/// removes its files.
pub struct Copied {
    env: Arc<Environment>,
    /// The first row that the copy may lack.
    next: Revision,
    source: EnvNumber,
    _copying: Arc<()>,
}

/// The size of the data file before and after.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Defragmented {
    /// The size before, in bytes.
    pub before_bytes: u64,
    /// The size after, in bytes.
    pub after_bytes: u64,
}

impl Flusher {
    /// Defragments on this thread. Nothing is flushed until it returns.
    ///
    /// # Errors
    /// As [`finish_defragment`](Self::finish_defragment).
    pub fn defragment(&mut self) -> Result<Defragmented, FlushError> {
        let copied = self.begin_defragment().copy()?;
        self.finish_defragment(copied)
    }

    /// Begins a defragmentation. Run [`copy`](Defragment::copy) on another thread while this one
    /// continues to flush, then call [`finish_defragment`](Self::finish_defragment).
    pub fn begin_defragment(&mut self) -> Defragment {
        let copying = self.copying.upgrade().unwrap_or_default();
        self.copying = Arc::downgrade(&copying);
        Defragment {
            copying,
            source: self.env(),
            number: self.next_env(),
            options: self.shared.options.clone(),
            dir: self.shared.dir.clone(),
        }
    }

    /// Adds to the copy what was flushed since, and puts it in place of the environment.
    ///
    /// # Errors
    /// Every kind. After all but [`FlushError::Storage`] the old environment is still in place.
    pub fn finish_defragment(&mut self, copied: Copied) -> Result<Defragmented, FlushError> {
        let (old, env) = (self.env(), copied.env);
        if old.number() != copied.source {
            return Err(FlushError::Overtaken);
        }
        let before_bytes = old.file_bytes();
        self.catch_up(&old, &env, copied.next)
            .map_err(FlushError::in_copy)?;
        store_dir::switch(&self.shared.dir, old.number(), &env)?;
        self.shared.state.write().env = env.clone();
        AtomicCounters::add(&self.shared.counters.damaged_reads, old.damaged_reads());
        old.retire();
        self.retired.push(old);
        self.update_sizes_of_copy(&env)?;
        self.remove_retired();
        AtomicCounters::add(&self.shared.counters.defragmentations, 1);
        Ok(Defragmented {
            before_bytes,
            after_bytes: env.file_bytes(),
        })
    }

    /// Writes to `new` what was flushed to `old` after the copy: the rows from `next` on, and the
    /// tables.
    fn catch_up(
        &self,
        old: &Arc<Environment>,
        new: &Arc<Environment>,
        next: Revision,
    ) -> Result<(), FlushError> {
        let next = copy_rows(old, new, next, self.shared.options.flush_txn_bytes, || {
            Ok(())
        })?;
        old.check_fit_for_copy()?;
        let source = old.snapshot()?;
        // The manifest does not cover uncounted rows.
        if new.snapshot()?.rows()? != source.rows()? {
            return Err(source.damaged(next).into());
        }
        let mut txn = new.write_txn()?;
        txn.clear_tables()?;
        source.walk_tables(|key, value| txn.set(key, Some(value)))?;
        Ok(txn.commit(&self.durable)?)
    }
}

/// Appends to `new` the rows from `next` on that `old` has now, in transactions of `txn_bytes`.
/// Calls `committed` after each. Returns where the next call must continue.
fn copy_rows(
    old: &Arc<Environment>,
    new: &Environment,
    mut next: Revision,
    txn_bytes: usize,
    mut committed: impl FnMut() -> Result<(), FlushError>,
) -> Result<Revision, FlushError> {
    let durable = old.snapshot()?.durable().map_err(StorageError::from)?;
    let upto = durable.unwrap_or_else(DurableState::empty).revision;
    loop {
        let (mut txn, mut bytes) = (new.write_txn()?, 0);
        old.snapshot()?
            .walk(next, upto, |revision, header, payload| {
                let row = Row::new(revision, header, payload);
                txn.append(&row)?;
                bytes += row.cost();
                next = revision.next();
                Ok(bytes < txn_bytes)
            })?;
        if bytes == 0 {
            return Ok(next);
        }
        txn.commit(&DurableState::empty())?;
        committed()?;
    }
}

impl Defragment {
    /// Makes the copy. This may take minutes, and may run on any thread.
    ///
    /// # Errors
    /// [`FlushError::Overtaken`], [`FlushError::Full`], [`FlushError::Corrupt`] and
    /// [`FlushError::Abandoned`]. The partial copy is removed.
    pub fn copy(self) -> Result<Copied, FlushError> {
        self.copy_while(|| true)
    }

    /// Like [`copy`](Self::copy), and asks `is_wanted` after every few megabytes at most.
    ///
    /// # Errors
    /// Also [`FlushError::Cancelled`] when `is_wanted` returned false.
    pub fn copy_while(self, is_wanted: impl Fn() -> bool) -> Result<Copied, FlushError> {
        let check = || match (self.source.is_retired(), is_wanted()) {
            (true, _) => Err(FlushError::Overtaken),
            (_, false) => Err(FlushError::Cancelled),
            _ => Ok(()),
        };
        match self.write_copy(check) {
            Ok((env, next)) => {
                env.retire();
                Ok(Copied {
                    env,
                    next,
                    source: self.source.number(),
                    _copying: self.copying,
                })
            }
            Err(error) => {
                drop(self.copying);
                env::remove(&self.dir, self.number);
                Err(FlushError::in_copy(error))
            }
        }
    }

    /// Returns the copy, and the first row that it may lack.
    fn write_copy(
        &self,
        check: impl Fn() -> Result<(), FlushError>,
    ) -> Result<(Arc<Environment>, Revision), FlushError> {
        check()?;
        self.source.check_fit_for_copy()?;
        let mut next = self.copy_with_pauses(&check)?;
        let env = Arc::new(Environment::open(&self.dir, self.number, &self.options)?);
        for _ in 0..CATCH_UP_ROUNDS {
            next = copy_rows(
                &self.source,
                &env,
                next,
                self.options.flush_txn_bytes,
                &check,
            )?;
        }
        Ok((env, next))
    }

    /// Creates the new environment with the rows that are durable now, and closes it. Each chunk is
    /// synced once, where an ordinary commit would sync twice.
    fn copy_with_pauses(
        &self,
        check: impl Fn() -> Result<(), FlushError>,
    ) -> Result<Revision, FlushError> {
        let env = Environment::open(&self.dir, self.number, &self.options)?;
        env.defer_syncs()?;
        let mut pacer = Pacer::start();
        let txn_bytes = self.options.chunk_size(CHUNK_BYTES);
        copy_rows(&self.source, &env, Revision::new(0, 0), txn_bytes, || {
            env.sync()?;
            pacer.pause();
            check()
        })
    }
}
