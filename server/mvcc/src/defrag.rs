//! Defragmentation: replaces the LMDB environment by a copy without free pages.
//!
//! ```text
//! begin     pins physical compaction, so that no row is removed during the copy
//! copy      runs on any thread; flushes continue into the old environment, and most of their rows are copied too
//! finish    writes the rows flushed since, and all tables, then switches `CURRENT` and the readers
//! ```
//! Readers wait only while one pointer is replaced. The old environment is removed after its last reader.

use std::io;
use std::sync::Arc;

use crate::compaction_pin::CompactionPin;
use crate::counters::AtomicCounters;
use crate::durable_state::DurableState;
use crate::env::{self, EnvNumber, Environment, Snapshot};
use crate::flush::{FlushError, Flusher};
use crate::read_ahead::CopyAhead;
use crate::store_dir;
use crate::{ReadError, Revision, Row, StorageError};

/// How often the copying thread adds the rows that were flushed meanwhile. Each round leaves less for the flusher, which
/// flushes nothing while it adds the rest.
const CATCH_UP_ROUNDS: usize = 8;

/// A defragmentation that has begun. [`copy`](Self::copy) makes the copy.
pub struct Defragment {
    source: Arc<Environment>,
    number: EnvNumber,
    options: crate::Options,
    dir: std::path::PathBuf,
    pin: CompactionPin,
}

/// A finished copy. [`Flusher::finish_defragment`] puts it in place of the environment; dropping it removes its files.
pub struct Copied {
    env: Arc<Environment>,
    pin: CompactionPin,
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

    /// Begins a defragmentation. Run [`copy`](Defragment::copy) on another thread while this one continues to flush,
    /// then call [`finish_defragment`](Self::finish_defragment).
    pub fn begin_defragment(&mut self) -> Defragment {
        Defragment {
            pin: self.shared.compaction_pins.pin(),
            source: self.env(),
            number: self.next_env(),
            options: self.shared.options.clone(),
            dir: self.shared.dir.clone(),
        }
    }

    /// Adds to the copy what was flushed since, and puts it in place of the environment.
    ///
    /// # Errors
    /// [`FlushError::Overtaken`] when physical compaction removed rows during the copy: try again. Otherwise every
    /// kind. The old environment is still in place.
    pub fn finish_defragment(&mut self, copied: Copied) -> Result<Defragmented, FlushError> {
        let Copied { env, pin } = copied;
        // Only this thread breaks pins.
        if pin.is_broken() {
            return Err(FlushError::Overtaken);
        }
        let old = self.env();
        let before_bytes = old.sizes()?.0;
        self.catch_up(&old, &env)?;
        store_dir::write(&self.shared.dir, env.number())?;
        env.keep();
        self.shared.state.write().env = env.clone();
        AtomicCounters::add(&self.shared.counters.damaged_reads, old.damaged_reads());
        old.retire();
        self.retired.push(old);
        self.update_sizes(&env)?;
        self.remove_retired();
        AtomicCounters::add(&self.shared.counters.defragmentations, 1);
        Ok(Defragmented {
            before_bytes,
            after_bytes: env.sizes()?.0,
        })
    }

    /// Writes to `new` what was flushed to `old` after the copy.
    fn catch_up(&self, old: &Arc<Environment>, new: &Arc<Environment>) -> Result<(), FlushError> {
        append_newer_rows(old, new, self.shared.options.flush_txn_bytes, || Ok(()))?;
        let mut txn = new.write_txn()?;
        txn.clear_tables()?;
        let source = old.snapshot()?;
        source.walk_tables(|key, value| txn.set(key, Some(value)))?;
        Ok(txn.commit(&self.durable)?)
    }
}

/// Appends to `new` the rows that `old` has now and `new` lacks, in transactions of `txn_bytes`. Calls `check` before each.
fn append_newer_rows(
    old: &Arc<Environment>,
    new: &Arc<Environment>,
    txn_bytes: usize,
    check: impl Fn() -> Result<(), FlushError>,
) -> Result<(), FlushError> {
    let (upto, mut durable) = (durable_state(old)?.revision, durable_state(new)?);
    while durable.revision < upto {
        let source = old.snapshot()?;
        check()?;
        let rows = rows_after(&source, durable.revision, txn_bytes)?;
        drop(source);
        let Some(last) = rows.last() else {
            break;
        };
        durable.revision = last.revision.main;
        let mut txn = new.write_txn()?;
        for row in &rows {
            txn.append(row)?;
        }
        txn.commit(&durable)?;
    }
    Ok(())
}

fn durable_state(env: &Arc<Environment>) -> Result<DurableState, StorageError> {
    let durable = env.snapshot()?.durable()?;
    Ok(durable.unwrap_or_else(DurableState::empty))
}

/// Reads whole revisions above `revision`, about `max_bytes` of them.
fn rows_after(source: &Snapshot, revision: i64, max_bytes: usize) -> Result<Vec<Row>, ReadError> {
    let (mut rows, mut bytes) = (Vec::<Row>::new(), 0);
    source.walk(
        Revision::new(revision + 1, 0),
        i64::MAX,
        |revision, header, payload| {
            let begins = rows
                .last()
                .is_some_and(|last| last.revision.main != revision.main);
            if begins && bytes >= max_bytes {
                return Ok(false);
            }
            bytes += payload.len();
            rows.push(Row::new(revision, header, payload));
            Ok(true)
        },
    )?;
    Ok(rows)
}

impl Defragment {
    /// Makes the copy. This may take minutes, and may run on any thread.
    ///
    /// # Errors
    /// [`FlushError::Overtaken`], [`FlushError::Full`], [`FlushError::Corrupt`] and [`FlushError::Storage`]. The partial
    /// copy is removed.
    pub fn copy(self) -> Result<Copied, FlushError> {
        self.copy_while(|| true)
    }

    /// Like [`copy`](Self::copy), and asks `is_wanted` after every few megabytes at most.
    ///
    /// # Errors
    /// Also [`FlushError::Cancelled`] when `is_wanted` returned false.
    pub fn copy_while(self, is_wanted: impl Fn() -> bool) -> Result<Copied, FlushError> {
        let check = || match (self.pin.is_broken(), is_wanted()) {
            (true, _) => Err(FlushError::Overtaken),
            (_, false) => Err(FlushError::Cancelled),
            _ => Ok(()),
        };
        match self.write_copy(check) {
            Ok(env) => {
                env.retire();
                Ok(Copied { env, pin: self.pin })
            }
            Err(error) => {
                drop(self.pin);
                let dir = self.dir.join(self.number.name());
                while !env::free_space(&dir) {}
                // If this fails, the next start removes the directory.
                let _ = std::fs::remove_dir_all(&dir);
                Err(error)
            }
        }
    }

    fn write_copy(
        &self,
        check: impl Fn() -> Result<(), FlushError>,
    ) -> Result<Arc<Environment>, FlushError> {
        let (mut ahead, mut checked) = (CopyAhead::new(), Ok(()));
        let dir = self.dir.join(self.number.name());
        let copied = self.source.copy_to(&dir, |copied_bytes| {
            checked = check();
            if checked.is_err() {
                return Err(io::ErrorKind::Interrupted.into());
            }
            if let Ok(snapshot) = self.source.snapshot() {
                ahead.reach(&snapshot, copied_bytes);
            }
            Ok(())
        });
        checked?;
        copied?;
        let env = Arc::new(Environment::open(&self.dir, self.number, &self.options)?);
        for _ in 0..CATCH_UP_ROUNDS {
            append_newer_rows(&self.source, &env, self.options.flush_txn_bytes, &check)?;
        }
        Ok(env)
    }
}
