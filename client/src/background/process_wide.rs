//! The I/O thread that the clients of a Rust application share. It starts with the first call or
//! task, and ends when the process exits.

use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;
use std::{io, mem, process};

use tokio::runtime::Builder;
use tokio::sync::oneshot;

use super::io_thread::{Executor, IoRuntime, IoThread};
use crate::platform::process::{at_exit, exit_has_ended_threads};
use crate::types::mutex::Mutex;

/// How long a stuck thread delays the exit. Revocations take at most half of it.
const EXIT_TIMEOUT: Duration = Duration::from_secs(2);

static RUNNING: Mutex<Option<Running>> = Mutex::new(None);
/// The process that started the thread. A forked child has a copy of `RUNNING`, but not the thread.
static OWNER: AtomicU32 = AtomicU32::new(0);

struct Running {
    executor: Executor,
    thread: IoThread,
    /// Dropping it ends the thread.
    keep: oneshot::Sender<()>,
}

/// The executor of this process's I/O thread, which is started if necessary.
pub(super) fn executor() -> io::Result<Executor> {
    let mut running = RUNNING.lock();
    if OWNER.swap(process::id(), Ordering::Relaxed) != process::id() {
        mem::forget(running.take());
    }
    if let Some(running) = &*running {
        return Ok(running.executor.clone());
    }
    let runtime = IoRuntime::new(Builder::new_current_thread())?;
    let (keep, dropped) = oneshot::channel();
    let started = Running {
        executor: runtime.executor(),
        thread: runtime.start(async { dropped.await.unwrap_or_default() })?,
        keep,
    };
    at_exit(stop);
    Ok(running.insert(started).executor.clone())
}

extern "C" fn stop() {
    if exit_has_ended_threads() || OWNER.load(Ordering::Relaxed) != process::id() {
        return;
    }
    let running = RUNNING.lock().take();
    if let Some(Running { thread, keep, .. }) = running {
        drop(keep);
        thread.join_within(EXIT_TIMEOUT);
    }
}
