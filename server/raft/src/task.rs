//! Starts tasks. Futures are boxed to reduce compile time: tokio instantiates hundreds of functions
//! for each type of future that it spawns.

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
