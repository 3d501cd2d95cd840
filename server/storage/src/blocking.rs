//! Waiting for the loops that have their own thread (the log's writer, the flusher): sleeps,
//! channels, condition variables and disk syncs that block the thread.
//!
//! The loops are async functions, so that tests/checkers/simulation can run them as tasks in
//! simulated time. Every wait in them uses this module. On a real thread each wait blocks, so a
//! loop runs from start to end in a single poll and costs no more than synchronous code.
//! [`simulated`] is a constant `false` in every other build.

use std::io;
use std::sync::{Arc, mpsc};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use futures::FutureExt as _;
use parking_lot::{Condvar, Mutex, MutexGuard};
use tokio::sync::oneshot;

#[cfg(feature = "simulation")]
pub use in_simulation::{enter, simulated};
#[cfg(not(feature = "simulation"))]
use no_tasks::Tasks;
#[cfg(feature = "simulation")]
use tokio::sync::Notify as Tasks;

/// Whether the caller runs in a simulated host.
#[cfg(not(feature = "simulation"))]
pub const fn simulated() -> bool {
    false
}

#[cfg(feature = "simulation")]
mod in_simulation {
    use std::cell::Cell;

    thread_local! {
        static ENTERED: Cell<bool> = const { Cell::new(false) };
    }

    /// Makes all members that start on this thread simulated.
    pub fn enter() {
        ENTERED.set(true);
    }

    /// Whether the caller runs in a simulated host.
    pub fn simulated() -> bool {
        ENTERED.get()
    }
}

/// Runs a loop to its end on the calling thread.
pub fn drive<T>(work: impl Future<Output = T>) -> T {
    work.now_or_never()
        .expect("whatever it waits with blocks the thread")
}

/// Starts a loop on a new thread.
///
/// # Errors
/// The system could not start a thread.
pub fn start<W: Future<Output = ()> + 'static>(
    name: &str,
    work: impl FnOnce() -> W + Send + 'static,
) -> io::Result<Worker> {
    #[cfg(feature = "simulation")]
    if simulated() {
        return Ok(Worker::Task(tokio::task::spawn_local(work())));
    }
    let thread = thread::Builder::new().name(name.to_owned());
    thread.spawn(move || drive(work())).map(Worker::Thread)
}

/// A running loop.
pub enum Worker {
    /// A loop on its own thread.
    Thread(JoinHandle<()>),
    /// A task of a simulated host. It ends with the host.
    #[cfg(feature = "simulation")]
    Task(tokio::task::JoinHandle<()>),
}

impl Worker {
    /// Waits until the loop exits, blocking the thread. Returns false if it panicked.
    pub async fn join_blocking(self) -> bool {
        match self {
            Self::Thread(thread) => thread.join().is_ok(),
            #[cfg(feature = "simulation")]
            Self::Task(task) => task.await.is_ok(),
        }
    }

    /// Like `join_blocking`, for callers on a runtime that must not block.
    pub async fn join_async(self) -> bool {
        match self {
            Self::Thread(thread) => {
                let joined = tokio::task::spawn_blocking(move || thread.join().is_ok());
                joined.await.unwrap_or(false)
            }
            #[cfg(feature = "simulation")]
            Self::Task(task) => task.await.is_ok(),
        }
    }

    /// Like `join_blocking`, for use in `drop`. Does not wait if the caller is the loop itself, or
    /// in a simulation.
    pub fn join(self) -> bool {
        match self {
            Self::Thread(thread) if thread.thread().id() == thread::current().id() => true,
            Self::Thread(thread) => thread.join().is_ok(),
            #[cfg(feature = "simulation")]
            Self::Task(_) => true,
        }
    }
}

/// Pauses the loop.
pub(crate) async fn sleep(duration: Duration) {
    if simulated() {
        tokio::time::sleep(duration).await;
    } else {
        thread::sleep(duration);
    }
}

/// Waits for the value of a oneshot channel.
pub async fn wait_for<T>(response: oneshot::Receiver<T>) -> Result<T, oneshot::error::RecvError> {
    if simulated() {
        response.await
    } else {
        response.blocking_recv()
    }
}

/// A condition variable for loops. The condition is protected by a mutex of the caller.
#[derive(Default)]
pub(crate) struct WakeSignal {
    threads: Condvar,
    tasks: Tasks,
}

impl WakeSignal {
    /// Wakes one waiting loop. Call it after the mutex is unlocked: the woken thread would
    /// otherwise get the lock at once and hold it until it is scheduled.
    pub(crate) fn notify_one(&self) {
        self.threads.notify_one();
        self.tasks.notify_waiters();
    }

    /// Wakes all waiting loops. Call it after the mutex is unlocked.
    pub(crate) fn notify_all(&self) {
        self.threads.notify_all();
        self.tasks.notify_waiters();
    }

    /// Waits until `idle` returns false for the value in `mutex`, and returns the locked value.
    pub(crate) async fn wait_while<'m, T>(
        &self,
        mutex: &'m Mutex<T>,
        mut idle: impl FnMut(&mut T) -> bool,
    ) -> MutexGuard<'m, T> {
        while simulated() && idle(&mut mutex.lock()) {
            self.tasks.notified().await;
        }
        let mut held = mutex.lock();
        self.threads.wait_while(&mut held, idle);
        held
    }

    /// Like `wait_while`, for at most `limit`.
    pub(crate) async fn wait_while_for<T>(
        &self,
        mutex: &Mutex<T>,
        limit: Duration,
        idle: impl FnMut(&mut T) -> bool,
    ) {
        if simulated() {
            drop(tokio::time::timeout(limit, self.wait_while(mutex, idle)).await);
        } else {
            let mut held = mutex.lock();
            self.threads.wait_while_for(&mut held, idle, limit);
        }
    }
}

/// A channel to a loop.
pub(crate) fn channel<T>() -> (Sender<T>, Receiver<T>) {
    let (sender, values) = mpsc::channel();
    let tasks = Arc::new(Tasks::default());
    let receiver = Receiver {
        values,
        tasks: Arc::clone(&tasks),
    };
    (Sender(sender, tasks), receiver)
}

/// The sending half.
pub(crate) struct Sender<T>(mpsc::Sender<T>, Arc<Tasks>);

impl<T> Clone for Sender<T> {
    fn clone(&self) -> Self {
        Self(self.0.clone(), self.1.clone())
    }
}

impl<T> Sender<T> {
    /// Sends `value`. It is dropped if the loop has ended.
    pub(crate) fn send(&self, value: T) {
        self.0.send(value).ok();
        self.1.notify_waiters();
    }
}

/// The receiving half.
pub(crate) struct Receiver<T> {
    values: mpsc::Receiver<T>,
    tasks: Arc<Tasks>,
}

impl<T> Receiver<T> {
    /// Returns the next value, or `None` after `limit`. The channel never closes, because the loop
    /// keeps a sender itself.
    pub(crate) async fn receive(&self, limit: Duration) -> Option<T> {
        if !simulated() {
            return self.values.recv_timeout(limit).ok();
        }
        let next = async {
            loop {
                if let Ok(value) = self.values.try_recv() {
                    break value;
                }
                self.tasks.notified().await;
            }
        };
        tokio::time::timeout(limit, next).await.ok()
    }
}

/// The simulated duration of work on a blocking thread.
const BLOCKING_WORK: Duration = Duration::from_millis(1);

/// Runs `work` on a blocking thread and waits for it. The work is completed even if the caller
/// stops waiting, unless the runtime stops.
///
/// # Errors
/// The runtime is stopping, or the work panicked.
pub async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> io::Result<T> {
    if simulated() {
        tokio::time::sleep(BLOCKING_WORK).await;
        return Ok(work());
    }
    let working = tokio::task::spawn_blocking(work);
    working.await.map_err(io::Error::other)
}

/// Drops a value on a blocking thread, for values that take long to drop.
pub fn drop_blocking<T: Send + 'static>(value: T) {
    if !simulated() {
        drop(tokio::task::spawn_blocking(move || drop(value)));
    }
}

/// Replaces tokio's `Notify` in builds without simulation, where no task waits.
#[cfg(not(feature = "simulation"))]
mod no_tasks {
    #[derive(Default)]
    pub(super) struct Tasks(());

    impl Tasks {
        pub(super) fn notify_waiters(&self) {}

        pub(super) async fn notified(&self) {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn every_join_reports_whether_the_loop_panicked() {
        for succeeds in [true, false] {
            let worker = || start("loop", move || async move { assert!(succeeds) }).unwrap();
            assert_eq!(worker().join(), succeeds);
            assert_eq!(worker().join_blocking().await, succeeds);
            assert_eq!(worker().join_async().await, succeeds);
        }
    }

    #[test]
    fn a_loop_that_joins_itself_does_not_wait() {
        let ((send_worker, worker), (send_result, result)) = (mpsc::channel(), mpsc::channel());
        let work = move || async move {
            let joined = Worker::join(worker.recv().unwrap());
            send_result.send(joined).unwrap();
        };
        send_worker.send(start("loop", work).unwrap()).unwrap();
        assert_eq!(result.recv(), Ok(true));
    }

    #[test]
    fn timed_waits_block_the_thread() {
        let (began, pause) = (std::time::Instant::now(), Duration::from_millis(5));
        drive(sleep(pause));
        drive(WakeSignal::default().wait_while_for(&Mutex::new(()), pause, |()| true));
        assert!(began.elapsed() >= 2 * pause);
    }
}
