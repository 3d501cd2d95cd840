//! The reader threads: they run the reads of the store that are large or may wait for the disk, so
//! that the shards go on.
//!
//! A shard first tries a read itself, within [`without_waiting`]. If the store refuses, the read
//! waits for a permit here and runs again from its start.

use std::sync::Arc;

use keystead_mvcc::without_waiting;
use keystead_state::Refusal;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The most reads that run at once. They keep a disk's queue busy, and take few of LMDB's 512
/// places for readers.
const THREADS: usize = 32;

/// The reader threads of a member. Cheap to clone. The threads are those of the calling runtime's
/// blocking pool.
#[derive(Clone)]
pub(crate) struct Readers(Arc<Semaphore>);

/// The right to use one reader thread.
pub(crate) struct ReaderPermit(OwnedSemaphorePermit);

impl Readers {
    pub(crate) fn new() -> Self {
        Self(Arc::new(Semaphore::new(THREADS)))
    }

    /// Runs `read` on this thread if it need not wait, and otherwise on a reader thread.
    ///
    /// # Errors
    /// Those of `read`, and [`Refusal::Stopped`].
    pub(crate) async fn read<T: Send + 'static>(
        &self,
        read: impl Fn() -> Result<T, Refusal> + Send + 'static,
    ) -> Result<T, Refusal> {
        match without_waiting(&read) {
            Some(result) => result,
            None => self.acquire().await.run(read).await?,
        }
    }

    /// Waits until a thread is free. Permits are given in the order of the calls.
    pub(crate) async fn acquire(&self) -> ReaderPermit {
        let permit = self.0.clone().acquire_owned().await;
        ReaderPermit(permit.expect("the semaphore is never closed"))
    }
}

impl ReaderPermit {
    /// Runs `read` on a reader thread. The permit is released when the caller has the result, so
    /// results cannot pile up before a busy shard.
    ///
    /// # Errors
    /// [`Refusal::Stopped`]: the runtime drops blocking tasks only when the member stops.
    pub(crate) async fn run<T: Send + 'static>(
        self,
        read: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Refusal> {
        let Self(permit) = self;
        let reading = tokio::task::spawn_blocking(move || (read(), permit));
        let (result, _permit) = reading.await.map_err(|_| Refusal::Stopped)?;
        Ok(result)
    }
}
