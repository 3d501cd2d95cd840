//! The one runtime of the process: an I/O thread with a resident task that polls every running
//! call. Threads of the language put calls into its inbox, and many calls wake it only once.
//! Threads that wait for a single request may run it themselves instead (`blocking.rs`).

use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Once};
use std::task::{Context, Poll};
use std::time::Duration;

use arc_swap::ArcSwapOption;
use futures::stream::{FuturesUnordered, StreamExt};
use futures::task::AtomicWaker;
use keystead_client::background::{Executor, IoRuntime, IoThread};
use keystead_client::fork_gate::without_fork;
use keystead_client::mutex::{Condvar, Mutex};
use tokio::runtime::Builder;

use crate::error::{Error, Result};
use crate::fork::{self, OnePerProcess};
use crate::notifier::Notifier;
use crate::platform::{self, without_signals};
use crate::task::Task;

/// How long the end of the runtime waits for threads that run their requests themselves.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(1);

static CURRENT: OnePerProcess<Current> = OnePerProcess::new();
/// The number of I/O threads that the next runtime starts with.
static THREADS: AtomicUsize = AtomicUsize::new(1);
/// Set when the process is about to exit. No runtime starts after that.
static ENDED: AtomicBool = AtomicBool::new(false);

/// The runtime of this process, if it has started.
#[derive(Default)]
struct Current {
    runtime: ArcSwapOption<Runtime>,
    /// Held by the thread that starts or ends the runtime.
    making: Mutex<()>,
}

/// Sets the number of I/O threads, at least one. The default is one. It applies to a runtime that
/// has not started yet, also in forked children.
/// Returns false if the runtime is already running, which keeps its threads.
pub fn set_threads(threads: usize) -> bool {
    THREADS.store(threads.max(1), Ordering::Relaxed);
    CURRENT.with(|current| current.runtime.load().is_none())
}

/// Shuts the runtime down for good. Running and later calls fail with `Closed`. Waits about one
/// second at most while leases are revoked. Call it before the interpreter exits.
pub fn shut_down() {
    ENDED.store(true, Ordering::Relaxed);
    CURRENT.with(|current| {
        // Another thread may be starting the runtime: wait for it, then end that runtime too.
        let _making = current.making.lock();
        if let Some(runtime) = current.runtime.load_full() {
            runtime.end();
        }
    });
}

/// Ends the runtime and its threads, for a language that has closed its last client. Running calls
/// fail with `Closed`. The next call starts a new runtime. Always logs a record, which wakes a
/// thread in [`crate::logs::next`].
pub fn stop() {
    CURRENT.with(|current| {
        let _making = current.making.lock();
        if let Some(runtime) = current.runtime.load_full() {
            runtime.end();
            current.runtime.store(None);
        }
    });
    tracing::debug!("the I/O thread has stopped");
}

/// Shuts the runtime down when the process exits normally, for languages that have no hook of their
/// own.
pub fn shut_down_at_exit() {
    extern "C" fn at_exit() {
        if !platform::exit_has_ended_threads() {
            shut_down();
        }
    }
    static REGISTERED: Once = Once::new();
    fork::call_once(&REGISTERED, || platform::at_exit(at_exit));
}

/// The runtime of this process. Starts it if necessary; a forked child starts its own.
pub(crate) fn current() -> Result<Arc<Inbox>> {
    if ENDED.load(Ordering::Relaxed) {
        return Err(Error::closed());
    }
    CURRENT.with(|current| {
        if let Some(runtime) = &*current.runtime.load() {
            return Ok(runtime.inbox.clone());
        }
        let _making = current.making.lock();
        let runtime = match current.runtime.load_full() {
            Some(runtime) => runtime,
            None if ENDED.load(Ordering::Relaxed) => return Err(Error::closed()),
            None => {
                let runtime = Arc::new(Runtime::start(THREADS.load(Ordering::Relaxed))?);
                current.runtime.store(Some(runtime.clone()));
                runtime
            }
        };
        Ok(runtime.inbox.clone())
    })
}

/// The calls that were submitted but not yet started, and the waker of the resident task.
pub(crate) struct Inbox {
    pub(crate) executor: Executor,
    submitted: Mutex<Submitted>,
    /// Notified after the end when a [`WaitingThread`] has gone.
    thread_left: Condvar,
    waker: AtomicWaker,
}

#[derive(Default)]
struct Submitted {
    calls: Vec<Pin<Box<dyn Task>>>,
    waiting_threads: usize,
    ended: bool,
}

/// Counts a thread that runs its request itself, until it is dropped.
pub(crate) struct WaitingThread(Arc<Inbox>);

impl Drop for WaitingThread {
    fn drop(&mut self) {
        let mut submitted = self.0.submitted.lock();
        submitted.waiting_threads -= 1;
        if submitted.ended {
            self.0.thread_left.notify_all();
        }
    }
}

impl Inbox {
    /// Queues a call for the resident task.
    ///
    /// # Errors
    /// `Closed`: the runtime has ended.
    pub(crate) fn submit(&self, call: Pin<Box<dyn Task>>) -> Result<()> {
        let mut submitted = self.submitted.lock();
        if submitted.ended {
            return Err(Error::closed());
        }
        submitted.calls.push(call);
        let first = submitted.calls.len() == 1;
        drop(submitted);
        // The first call in an empty inbox wakes the resident task, which then takes all calls.
        if first {
            self.waker.wake();
        }
        Ok(())
    }

    /// Counts this thread, which runs a request itself.
    ///
    /// # Errors
    /// `Closed`: the runtime has ended.
    pub(crate) fn waiting_thread(self: &Arc<Self>) -> Result<WaitingThread> {
        let mut submitted = self.submitted.lock();
        if submitted.ended {
            return Err(Error::closed());
        }
        submitted.waiting_threads += 1;
        Ok(WaitingThread(self.clone()))
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.submitted.lock().ended
    }

    /// Takes all submitted calls. The flag is true once the runtime has ended.
    fn take(&self) -> (Vec<Pin<Box<dyn Task>>>, bool) {
        let mut submitted = self.submitted.lock();
        (std::mem::take(&mut submitted.calls), submitted.ended)
    }
}

struct Runtime {
    inbox: Arc<Inbox>,
    thread: Mutex<Option<IoThread>>,
}

impl Runtime {
    fn start(threads: usize) -> Result<Runtime> {
        let builder = match threads {
            1 => Builder::new_current_thread(),
            _ => {
                let mut builder = Builder::new_multi_thread();
                builder.worker_threads(threads);
                builder
            }
        };
        let runtime =
            without_fork(|| IoRuntime::new(builder)).map_err(|error| Error::no_runtime(&error))?;
        let inbox = Arc::new(Inbox {
            executor: runtime.executor(),
            submitted: Mutex::default(),
            thread_left: Condvar::default(),
            waker: AtomicWaker::new(),
        });
        let resident = Resident {
            inbox: inbox.clone(),
            running: FuturesUnordered::new(),
            to_wake: Vec::new(),
        };
        let thread = runtime
            .start(resident)
            .map_err(|error| Error::no_runtime(&error))?;
        Ok(Runtime {
            inbox,
            thread: Mutex::new(Some(thread)),
        })
    }

    fn end(&self) {
        self.inbox.submitted.lock().ended = true;
        self.inbox.waker.wake();
        if let Some(thread) = self.thread.lock().take() {
            thread.join();
        }
        // Threads that run their requests themselves notice the end within a tick.
        let submitted = self.inbox.submitted.lock();
        let is_waited_for = |submitted: &mut Submitted| submitted.waiting_threads > 0;
        let left = &self.inbox.thread_left;
        drop(left.wait_while_for(submitted, is_waited_for, LEAVE_TIMEOUT));
    }
}

/// Starts a thread of a binding, with all signals blocked.
///
/// # Errors
/// The system refuses another thread.
pub fn spawn(name: &str, work: impl FnOnce() + Send + 'static) -> Result<()> {
    let thread = std::thread::Builder::new().name(name.into());
    let spawned = without_signals(|| thread.spawn(work));
    spawned.map(drop).map_err(|error| Error::no_runtime(&error))
}

/// Calls `step` after each `pause` until it returns false or the runtime ends. It runs on the I/O
/// thread and must not block.
pub fn repeat(pause: Duration, mut step: impl FnMut() -> bool + Send + 'static) {
    let Ok(inbox) = current() else { return };
    inbox.executor.runtime().spawn(async move {
        loop {
            tokio::time::sleep(pause).await;
            if !step() {
                return;
            }
        }
    });
}

/// The task that polls every running call. When the runtime ends, it fails the remaining calls.
struct Resident {
    inbox: Arc<Inbox>,
    running: FuturesUnordered<Pin<Box<dyn Task>>>,
    /// The event loops to wake at the end of this poll.
    to_wake: Vec<Arc<Notifier>>,
}

impl Future for Resident {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let this = &mut *self;
        this.inbox.waker.register(context.waker());
        let ended = loop {
            let (calls, ended) = this.inbox.take();
            this.running.extend(calls);
            if ended {
                break true;
            }
            match this.running.poll_next_unpin(context) {
                Poll::Ready(Some(notifier)) => this.to_wake.extend(notifier),
                Poll::Ready(None) | Poll::Pending => break false,
            }
        };
        if ended {
            for call in std::mem::take(&mut this.running) {
                this.to_wake.extend(call.fail(Error::closed()));
            }
        }
        for notifier in this.to_wake.drain(..) {
            notifier.notify();
        }
        if ended {
            Poll::Ready(())
        } else {
            Poll::Pending
        }
    }
}
