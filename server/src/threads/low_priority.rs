//! Runs work on the whole store, such as snapshots and hashes, on low-priority threads, so that
//! requests are served first. Called by the services.

use std::panic::resume_unwind;
use std::thread;

use keystead_platform::{lower_priority, trim_heap_of_thread};
use tokio::task::{JoinHandle, spawn_blocking};

/// Like tokio's `spawn_blocking`, whose limit also applies here. The work runs on a thread of its
/// own, because a thread cannot raise its priority again.
pub(crate) fn spawn_low_priority<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> JoinHandle<T> {
    spawn_blocking(move || {
        let worker = thread::spawn(move || {
            lower_priority();
            let result = work();
            trim_heap_of_thread();
            result
        });
        worker.join().unwrap_or_else(|panic| resume_unwind(panic))
    })
}
