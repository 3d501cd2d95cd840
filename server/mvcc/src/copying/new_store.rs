//! Creates a store from existing rows, for a member that is restored from a file. [`crate::Import`]
//! does the same alongside an open store.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread::{self, JoinHandle};

use crate::flush_error::FlushError;
use crate::lmdb::env::{EnvNumber, Environment};
use crate::{Cut, Import, Options, Row, StorageError, TableEntry};

/// A store that is being created. Dropping it removes its files.
pub struct NewStore {
    import: Import,
    syncer: Syncer,
}

impl NewStore {
    /// Begins a store in `dir`, which must be missing or empty.
    ///
    /// # Errors
    /// [`FlushError::Full`], [`FlushError::Abandoned`] and [`FlushError::Storage`].
    pub fn begin(dir: &Path, options: Options) -> Result<Self, FlushError> {
        fs::create_dir_all(dir).map_err(StorageError::from)?;
        let import = Import::begin(dir.to_owned(), EnvNumber::FIRST, options)?;
        import.env().defer_syncs()?;
        let syncer = Syncer::start(import.env().clone())?;
        Ok(Self { import, syncer })
    }

    /// Adds rows. They must come in revision order.
    ///
    /// # Errors
    /// [`FlushError::Full`], [`FlushError::Abandoned`] and [`FlushError::Storage`]. Begin anew.
    pub fn rows(&mut self, rows: impl IntoIterator<Item = Row>) -> Result<(), FlushError> {
        self.import.rows(rows)?;
        self.syncer.request();
        Ok(())
    }

    /// Writes the tables and the state. The store is complete and durable on return, and there is
    /// none before.
    ///
    /// # Errors
    /// [`FlushError::Full`], [`FlushError::Abandoned`] and [`FlushError::Storage`]. Begin anew.
    pub fn finish(mut self, cut: &Cut, tables: &[TableEntry]) -> Result<(), FlushError> {
        self.syncer.stop()?;
        self.import.create(cut, tables)
    }
}

/// A thread that syncs the store while further rows are added, so that the last sync has little
/// left to write. `None` once it has stopped.
struct Syncer(Option<(SyncSender<()>, JoinHandle<Synced>)>);

type Synced = Result<(), StorageError>;

impl Syncer {
    fn start(env: Arc<Environment>) -> Result<Self, StorageError> {
        let (requests, requested) = sync_channel(1);
        let run = move || requested.iter().try_for_each(|()| env.sync());
        let thread = thread::Builder::new().name("sync".to_owned()).spawn(run)?;
        Ok(Self(Some((requests, thread))))
    }

    fn request(&self) {
        if let Some((requests, _)) = &self.0 {
            // It fails if a request is waiting already, or after an error that `stop` returns.
            requests.try_send(()).ok();
        }
    }

    /// Returns the error of any sync: the kernel reports a lost write only once, so the last sync
    /// may not see it.
    fn stop(&mut self) -> Synced {
        let Some((requests, thread)) = self.0.take() else {
            return Ok(());
        };
        drop(requests);
        thread.join().expect("a sync does not panic")
    }
}

impl Drop for Syncer {
    fn drop(&mut self) {
        // The files are removed only when the thread has released them.
        self.stop().ok();
    }
}
