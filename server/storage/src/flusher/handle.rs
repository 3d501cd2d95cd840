//! The commands that other threads send to the flusher.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use bytes::Bytes;
use keystead_mvcc::{Copied, FlushError, Import, Imported};
use parking_lot::Mutex;
use tokio::sync::{oneshot, watch};

use crate::blocking::Sender;

pub(super) enum Command {
    /// Enough bytes wait for a flush.
    Due,
    Flush(oneshot::Sender<io::Result<()>>),
    Compact,
    Defragment(oneshot::Sender<io::Result<()>>),
    /// A defragmentation's copy is complete. Another thread made it.
    Copied(Result<Copied, FlushError>),
    BeginImport(oneshot::Sender<io::Result<Import>>),
    Install(Box<Imported>, oneshot::Sender<io::Result<()>>),
    Stop {
        cleanly: bool,
    },
}

/// A handle to the flusher thread.
#[derive(Clone)]
pub struct Handle {
    pub(super) commands: Sender<Command>,
    pub(super) shared: Arc<Shared>,
    pub(super) physically_compacted: watch::Receiver<i64>,
}

pub(super) struct Shared {
    pub(super) last_flush: Mutex<Option<Bytes>>,
    pub(super) log_limit_bytes: AtomicU64,
    /// Whether a `Due` command is queued.
    pub(super) due: AtomicBool,
    pub(super) flush_bytes: u64,
}

impl Handle {
    /// Starts an early flush if enough bytes wait for it. Called after each applied entry.
    pub fn applied(&self, unflushed_bytes: u64) {
        if unflushed_bytes >= self.shared.flush_bytes
            && !self.shared.due.swap(true, Ordering::AcqRel)
        {
            self.send(Command::Due);
        }
    }

    /// Notifies the flusher that a compaction was applied.
    pub fn compact(&self) {
        self.send(Command::Compact);
    }

    /// Flushes everything that is synced in the log.
    pub async fn flush(&self) -> io::Result<()> {
        self.ask(Command::Flush).await
    }

    /// Returns the store's unused space to the file system. The store stays available.
    pub async fn defragment(&self) -> io::Result<()> {
        self.ask(Command::Defragment).await
    }

    /// Starts building a separate store from another member's rows.
    pub async fn begin_import(&self) -> io::Result<Import> {
        self.ask(Command::BeginImport).await
    }

    /// Replaces the store in use by `imported`. Changes that were applied but not flushed are
    /// discarded.
    pub async fn install(&self, imported: Imported) -> io::Result<()> {
        self.ask(|response| Command::Install(Box::new(imported), response))
            .await
    }

    /// The encoded applied state that the store would have after a crash; `None` before the first
    /// flush.
    pub fn last_flush(&self) -> Option<Bytes> {
        self.shared.last_flush.lock().clone()
    }

    /// The size of the log above which a purge must not wait for any reader, as of the last flush.
    pub fn log_limit_bytes(&self) -> u64 {
        self.shared.log_limit_bytes.load(Ordering::Relaxed)
    }

    /// Reports up to which revision the superseded rows were removed from the store.
    pub fn physically_compacted(&self) -> watch::Receiver<i64> {
        self.physically_compacted.clone()
    }

    async fn ask<T>(
        &self,
        command: impl FnOnce(oneshot::Sender<io::Result<T>>) -> Command,
    ) -> io::Result<T> {
        let (response, responded) = oneshot::channel();
        self.send(command(response));
        responded.await.unwrap_or_else(|_| {
            Err(io::Error::new(
                io::ErrorKind::BrokenPipe,
                "the flusher has stopped",
            ))
        })
    }

    pub(super) fn send(&self, command: Command) {
        // If the thread has ended, callers notice it because their response's channel is closed.
        self.commands.send(command);
    }
}
