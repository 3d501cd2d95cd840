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

/// Counts the tasks of each thread, their polls and their notifications, including openraft's.
#[cfg(test)]
pub(crate) mod counts {
    use std::cell::Cell;
    use std::future::poll_fn;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU64, Ordering};
    use std::task::{Context, Wake, Waker};

    thread_local! {
        static TASKS: Cell<u64> = const { Cell::new(0) };
        static POLLS: Cell<u64> = const { Cell::new(0) };
        /// Other threads notify this thread's tasks too.
        static NOTIFICATIONS: Arc<AtomicU64> = Arc::default();
    }

    /// This thread's tasks, polls and notifications since the last call.
    pub(crate) fn take() -> [u64; 3] {
        let notifications = NOTIFICATIONS.with(|it| it.swap(0, Ordering::Relaxed));
        [TASKS.take(), POLLS.take(), notifications]
    }

    /// `future` must be a whole task, whose waker never changes.
    pub(super) fn counted<F: Future>(future: F) -> impl Future<Output = F::Output> {
        TASKS.set(TASKS.get() + 1);
        let (mut future, mut waker) = (Box::pin(future), None);
        poll_fn(move |context| {
            POLLS.set(POLLS.get() + 1);
            let waker = waker.get_or_insert_with(|| {
                Waker::from(Arc::new(CountingWaker {
                    task: context.waker().clone(),
                    notifications: NOTIFICATIONS.with(Arc::clone),
                }))
            });
            future.as_mut().poll(&mut Context::from_waker(waker))
        })
    }

    struct CountingWaker {
        task: Waker,
        notifications: Arc<AtomicU64>,
    }

    impl Wake for CountingWaker {
        fn wake(self: Arc<Self>) {
            self.notifications.fetch_add(1, Ordering::Relaxed);
            self.task.wake_by_ref();
        }
    }
}
