//! Marks the work that a thread of a binding runs itself while it blocks. A lock's first request
//! and its release are then sent from that thread, which saves waking the I/O thread and being
//! woken by it.

tokio::task_local! {
    static ON_WAITING_THREAD: ();
}

/// Runs `work` for a thread that polls it until it ends or is dropped, on a runtime that stands
/// still afterwards.
pub fn on_waiting_thread<F: Future>(work: F) -> impl Future<Output = F::Output> {
    ON_WAITING_THREAD.scope((), work)
}

/// Whether the caller runs inside [`on_waiting_thread`].
pub(crate) fn is_on_waiting_thread() -> bool {
    ON_WAITING_THREAD.try_with(|()| ()).is_ok()
}
