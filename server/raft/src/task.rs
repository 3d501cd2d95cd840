//! Starts tasks. tokio compiles hundreds of functions for each type of task, so all tasks with the same result have one type.

use futures::future::BoxFuture;
use tokio::task::JoinHandle;

/// Runs `future` on the current runtime.
pub(crate) fn spawn<T: Send + 'static>(
    future: impl Future<Output = T> + Send + 'static,
) -> JoinHandle<T> {
    tokio::spawn(boxed(future))
}

/// Gives `future` the common type, for a `JoinSet` or another runtime.
pub(crate) fn boxed<T>(future: impl Future<Output = T> + Send + 'static) -> BoxFuture<'static, T> {
    Box::pin(future)
}
