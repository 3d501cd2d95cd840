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
    #[cfg(test)]
    let future = counts::counted(future);
    Box::pin(future)
}

/// Counts the tasks of each thread and their polls, including openraft's.
#[cfg(test)]
pub(crate) mod counts {
    use std::cell::Cell;
    use std::future::poll_fn;

    thread_local! {
        pub(crate) static TASKS: Cell<u64> = const { Cell::new(0) };
        pub(crate) static POLLS: Cell<u64> = const { Cell::new(0) };
    }

    pub(super) fn counted<F: Future>(future: F) -> impl Future<Output = F::Output> {
        TASKS.set(TASKS.get() + 1);
        let mut future = Box::pin(future);
        poll_fn(move |context| {
            POLLS.set(POLLS.get() + 1);
            future.as_mut().poll(context)
        })
    }
}
