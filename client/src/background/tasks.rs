//! The background tasks of one client. Only the tasks that dial and drive a connection start
//! elsewhere.

use std::cell::Cell;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::runtime::{self, Handle};
use tokio::sync::watch;
use tokio::task::JoinHandle;

use super::io_thread::Executor;
use super::process_wide;

thread_local! {
    /// The simulations set it, because their virtual time is that of one runtime.
    static USES_OWN_RUNTIME: Cell<bool> = const { Cell::new(cfg!(test)) };
}

tokio::task_local! {
    static IN_BACKGROUND: ();
}

/// Makes the clients that this thread creates from now on use its runtime instead of an I/O thread.
/// This is for the command line, which runs no other code there and releases its locks itself, and
/// for tests with paused time.
pub fn use_runtime_of_this_thread() {
    USES_OWN_RUNTIME.set(true);
}

/// The tasks of a client and its clones.
pub(crate) struct Tasks {
    /// Chosen for the first call or task, so that an unused client needs no thread.
    executor: OnceLock<Executor>,
    is_stopping: AtomicBool,
    /// Each task has a receiver.
    is_cancelled: watch::Sender<bool>,
}

impl Tasks {
    /// Without an executor, the tasks run on the process's I/O thread.
    pub(crate) fn new(executor: Option<Executor>) -> Tasks {
        let own = || {
            Handle::try_current()
                .ok()
                .filter(|_| USES_OWN_RUNTIME.get())
        };
        let executor = executor.or_else(|| own().map(Executor::new));
        Tasks {
            executor: executor.map_or_else(OnceLock::new, OnceLock::from),
            is_stopping: AtomicBool::new(false),
            is_cancelled: watch::Sender::new(false),
        }
    }

    pub(crate) fn executor(&self) -> &Executor {
        self.executor.get_or_init(|| {
            process_wide::executor().unwrap_or_else(|error| {
                tracing::warn!(%error, "could not start the I/O thread; this client's leases depend on the application's runtime");
                Executor::new(Handle::current())
            })
        })
    }

    /// The runtime of the tasks; `None` if there have been none.
    pub(crate) fn runtime_id(&self) -> Option<runtime::Id> {
        Some(self.executor.get()?.runtime().id())
    }

    /// Runs `task` until it completes or is [cancelled](Tasks::cancel), which yields `None`. If the
    /// runtime has ended, `task` is dropped before this returns.
    pub(crate) fn spawn<T: Send + 'static>(
        &self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> JoinHandle<Option<T>> {
        let (task, mut is_cancelled) = (Box::pin(task), self.is_cancelled.subscribe());
        self.spawn_to_completion(async move {
            tokio::select! {
                biased;
                output = task => Some(output),
                Ok(_) = is_cancelled.wait_for(|it| *it) => None,
            }
        })
    }

    /// Runs a task that ends by itself once the client is closed.
    pub(crate) fn spawn_to_completion<T: Send + 'static>(
        &self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> JoinHandle<T> {
        self.executor().runtime().spawn(Tasks::background(task))
    }

    /// Marks `work` as the client's own, which may still make calls while the client stops.
    pub(crate) fn background<F: Future>(work: F) -> impl Future<Output = F::Output> {
        IN_BACKGROUND.scope((), work)
    }

    /// Refuses the application's calls from now on.
    pub(crate) fn begin_to_stop(&self) {
        self.is_stopping.store(true, Ordering::Relaxed);
    }

    /// Whether the current task may start new work.
    pub(crate) fn admits_caller(&self) -> bool {
        !self.is_stopping.load(Ordering::Relaxed) || IN_BACKGROUND.try_with(|()| ()).is_ok()
    }

    /// Cancels the tasks, and waits until they have been dropped.
    pub(crate) async fn cancel(&self) {
        self.is_cancelled.send_replace(true);
        self.is_cancelled.closed().await;
    }
}
