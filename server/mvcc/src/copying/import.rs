//! Builds a second store from an export, alongside the open store, and then replaces the open store
//! with it.
//!
//! ```text
//! Flusher::begin_import, Import::rows, Import::finish     on any thread; the old store continues to serve
//! Imported::store().hash_kv                               compares the new store with its source
//! Flusher::install, then Writer::reload                   switches `CURRENT`; readers see the new store
//! ```
//! After a crash before the switch the old store is in place, and the next start removes the new
//! directory.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

use crate::counters::AtomicCounters;
use crate::flush_error::FlushError;
use crate::hashing::compaction_hash::HashedRows;
use crate::lmdb::durable_state::DurableState;
use crate::lmdb::env::{self, EnvNumber, Environment, sync_dir};
use crate::lmdb::store_dir;
use crate::open::{assemble, build_index};
use crate::writing::flush::{Flushed, Flusher};
use crate::{Cut, Options, Revision, Row, StorageError, Store, TableEntry};

/// A store that is being built. Dropping it removes its files.
pub struct Import {
    env: Arc<Environment>,
    dir: PathBuf,
    options: Options,
    pending: Vec<Row>,
    pending_bytes: usize,
}

/// A complete store that is not in use yet.
pub struct Imported {
    env: Arc<Environment>,
    durable: DurableState,
    store: Store,
}

impl Flusher {
    /// Begins to build a second store.
    ///
    /// # Errors
    /// [`FlushError::Full`] and [`FlushError::Abandoned`].
    pub fn begin_import(&mut self) -> Result<Import, FlushError> {
        let number = self.next_env();
        let (dir, options) = (self.shared.dir.clone(), self.shared.options.clone());
        Import::begin(dir, number, options)
    }

    /// Replaces this store by an imported one: rows, tables and revisions. Entries that were not
    /// flushed are dropped. The writer must not be used until it has
    /// [reloaded](crate::Writer::reload). Returns the position of the new store.
    ///
    /// # Errors
    /// [`FlushError::Full`] and [`FlushError::Abandoned`]: the old store is still in use.
    /// [`FlushError::Storage`].
    pub fn install(&mut self, imported: Imported) -> Result<Flushed, FlushError> {
        let Imported {
            env,
            durable,
            store,
        } = imported;
        let fresh = Arc::try_unwrap(store.0).map_err(|_| FlushError::Storage(still_read()))?;
        self.hashing = None;
        self.within_target = None;
        self.hashed_rows = HashedRows::default();
        self.discard_checkpoints()?;
        store_dir::switch(&self.shared.dir, self.env().number(), &env)?;
        self.copying = Weak::new();
        let fresh = fresh.state.into_inner();
        let mut state = self.shared.state.write();
        // A reader that sees the new store also sees that its read of the old one has ended.
        self.shared.long_reads.end_if(|_| true);
        let old = std::mem::replace(&mut *state, fresh);
        drop(state);
        AtomicCounters::add(&self.shared.counters.damaged_reads, old.env.damaged_reads());
        old.env.retire();
        self.retired.push(old.env.clone());
        let installed = Flushed {
            position: durable.position,
            applied: durable.applied.clone(),
            ..Flushed::default()
        };
        self.durable = durable;
        self.checkpoints.add_rows(env.snapshot()?.rows()?);
        self.update_sizes_of_copy(&env)?;
        Ok(installed)
    }
}

fn still_read() -> StorageError {
    StorageError::Lmdb("an imported store is still being read".to_owned())
}

impl Import {
    /// The directory of the store.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    pub(crate) fn begin(
        dir: PathBuf,
        number: EnvNumber,
        options: Options,
    ) -> Result<Self, FlushError> {
        let opened = Environment::open(&dir, number, &options);
        let opened = opened.inspect_err(|_| env::remove(&dir, number));
        let env = Arc::new(opened.map_err(FlushError::in_copy)?);
        env.retire();
        Ok(Self {
            env,
            dir,
            options,
            pending: Vec::new(),
            pending_bytes: 0,
        })
    }

    /// Adds rows. They must come in revision order.
    ///
    /// # Errors
    /// [`FlushError::Full`] and [`FlushError::Abandoned`]. Begin a new import.
    pub fn rows(&mut self, rows: impl IntoIterator<Item = Row>) -> Result<(), FlushError> {
        for row in rows {
            self.pending_bytes += row.cost();
            self.pending.push(row);
            if self.pending_bytes >= self.options.flush_txn_bytes {
                self.write(&[], &DurableState::empty())
                    .map_err(FlushError::in_copy)?;
            }
        }
        Ok(())
    }

    /// Completes the import: writes the tables and the durable state, syncs everything and builds
    /// the index.
    ///
    /// # Errors
    /// [`FlushError::Full`], [`FlushError::Corrupt`] and [`FlushError::Abandoned`]. Begin a new
    /// import.
    pub fn finish(mut self, cut: &Cut, tables: &[TableEntry]) -> Result<Imported, FlushError> {
        let durable = self.write_last(cut, tables).map_err(FlushError::in_copy)?;
        let snapshot = self.env.snapshot().map_err(FlushError::in_copy)?;
        let built = build_index(None, &snapshot, &durable).map_err(FlushError::in_copy)?;
        let opened = assemble(
            &self.dir,
            &self.options,
            self.env.clone(),
            built,
            durable.clone(),
        );
        Ok(Imported {
            env: self.env,
            durable,
            store: opened.store,
        })
    }

    pub(crate) fn env(&self) -> &Arc<Environment> {
        &self.env
    }

    /// Ends the import of a store that no process has open, and makes it the store of its
    /// directory. Reads no rows, so the memory does not grow with their number.
    pub(crate) fn create(mut self, cut: &Cut, tables: &[TableEntry]) -> Result<(), FlushError> {
        self.write_last(cut, tables)?;
        self.env.sync()?;
        store_dir::write(&self.dir, self.env.number())?;
        self.env.keep();
        Ok(())
    }

    /// Writes the last rows, the tables and the durable state, and syncs the names of the files.
    fn write_last(&mut self, cut: &Cut, tables: &[TableEntry]) -> Result<DurableState, FlushError> {
        let durable = DurableState {
            revision: cut.revision,
            compacted: cut.compacted,
            physically_compacted: cut.physically_compacted,
            compaction_cursor: Revision::new(cut.physically_compacted.max(0), 0),
            position: cut.position,
            applied: cut.applied.clone(),
        };
        self.write(tables, &durable)?;
        sync_dir(self.env.dir())?;
        Ok(durable)
    }

    fn write(&mut self, tables: &[TableEntry], durable: &DurableState) -> Result<(), FlushError> {
        let mut txn = self.env.write_txn()?;
        for row in self.pending.drain(..) {
            txn.append(&row)?;
        }
        for entry in tables {
            txn.set(&entry.table.stored_key(&entry.key), Some(&entry.value))?;
        }
        txn.commit(durable)?;
        self.pending_bytes = 0;
        Ok(())
    }
}

impl Imported {
    /// The new store, to check it before it is installed. Drop all clones before you install it.
    pub fn store(&self) -> &Store {
        &self.store
    }
}
