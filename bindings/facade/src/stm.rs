//! Software transactional memory: a function of the language reads and writes keys as if it were
//! the only client. The facade buffers its writes and commits them when the function returns. If a
//! key that it read has changed, the function runs again. It always runs on a thread of the
//! language, between two calls.

use std::fmt;
use std::sync::Arc;

use keystead_client as client;
use keystead_client::bytes::Bytes;
use keystead_client::mutex::Mutex;
use keystead_client::{Isolation, KeyRange, Put, StmRuns};

use crate::call::Call;
use crate::client::Client;
use crate::error::{Error, Result};
use crate::fork::ProcessLocal;

/// The runs of one function, repeated until one commits.
#[derive(Clone)]
pub struct Stm {
    client: Client,
    isolation: Isolation,
    /// `None` before the first run and during a commit.
    runs: Arc<ProcessLocal<Mutex<Option<StmRuns>>>>,
}

/// One run of the function, which ends with a commit or when it is dropped. A forked child cannot
/// use it.
#[derive(Clone)]
pub struct StmRun {
    runs: Stm,
    /// `None` once the run has ended.
    run: Arc<ProcessLocal<Mutex<Option<client::Stm>>>>,
}

impl Client {
    /// Prepares to run a function. Sends no request.
    pub fn stm(&self, isolation: Isolation) -> Stm {
        Stm {
            client: self.clone(),
            isolation,
            runs: Arc::new(ProcessLocal::new(Mutex::new(None))),
        }
    }
}

impl Stm {
    /// Begins a run. Connects the client if necessary.
    pub fn begin(&self) -> Call<StmRun> {
        let this = self.clone();
        Call::new(async move {
            let mut runs = match this.slot()?.lock().take() {
                Some(runs) => runs,
                None => this.client.get()?.stm_runs(this.isolation),
            };
            let run = Arc::new(ProcessLocal::new(Mutex::new(Some(runs.begin()))));
            *this.slot()?.lock() = Some(runs);
            Ok(StmRun { runs: this, run })
        })
    }

    fn slot(&self) -> Result<&Mutex<Option<StmRuns>>> {
        self.runs.get().ok_or_else(Error::forked)
    }
}

impl StmRun {
    /// Reads a key, including this run's own writes.
    pub fn get(&self, key: Bytes) -> Call<Option<Bytes>> {
        let this = self.clone();
        Call::new(async move { Ok(this.run()?.get(key).await?) })
    }

    /// Reads the keys and values of a range, including this run's own writes.
    pub fn range(&self, keys: KeyRange) -> Call<Vec<(Bytes, Bytes)>> {
        let this = self.clone();
        Call::new(async move { Ok(this.run()?.range(keys).await?) })
    }

    /// Buffers a write for the commit.
    ///
    /// # Errors
    /// `InvalidArgument`: the run has ended. `Forked`: the run belongs to the parent process.
    pub fn put(&self, put: Put) -> Result<()> {
        self.run()?.put_with(put);
        Ok(())
    }

    /// Buffers a deletion for the commit.
    ///
    /// # Errors
    /// See [`StmRun::put`].
    pub fn delete(&self, key: Bytes) -> Result<()> {
        self.run()?.delete(key);
        Ok(())
    }

    /// Whether a compaction has made a read fail. The function must then run again, whatever it
    /// did: call [`StmRun::commit`], which returns false.
    pub fn is_outdated(&self) -> bool {
        self.run().is_ok_and(|run| run.is_outdated())
    }

    /// Commits the writes if nothing that the run read has changed, and ends the run. If the result
    /// is false, begin another run.
    ///
    /// # Errors
    /// `CompareFailed`: all commits until the deadline met changed keys. `InvalidArgument`: the run
    /// had ended before.
    pub fn commit(&self) -> Call<bool> {
        let this = self.clone();
        Call::new(async move {
            let run = this.slot()?.lock().take().ok_or_else(over)?;
            let mut runs = this.runs.slot()?.lock().take().ok_or_else(over)?;
            let done = runs.commit(run).await?;
            *this.runs.slot()?.lock() = Some(runs);
            Ok(done)
        })
    }

    fn run(&self) -> Result<client::Stm> {
        self.slot()?.lock().clone().ok_or_else(over)
    }

    fn slot(&self) -> Result<&Mutex<Option<client::Stm>>> {
        self.run.get().ok_or_else(Error::forked)
    }
}

impl fmt::Debug for StmRun {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("StmRun")
    }
}

fn over() -> Error {
    Error::invalid("the run has ended: use the transaction only inside the function")
}
