//! Starts tasks on this thread. tokio compiles hundreds of functions for each type of task, so all
//! tasks have one type.

use futures::future::LocalBoxFuture;

/// Runs `future` on this thread's executor.
pub(crate) fn spawn_local(future: impl Future<Output = ()> + 'static) {
    tokio::task::spawn_local(boxed(future));
}

/// Gives `future` the common type, for a `JoinSet`.
pub(crate) fn boxed(future: impl Future<Output = ()> + 'static) -> LocalBoxFuture<'static, ()> {
    Box::pin(future)
}
