//! An I/O thread: it runs background tasks, and revokes the leases of its clients before it ends.

use std::cell::Cell;
use std::io;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use tokio::runtime::{Builder, Handle, Runtime};
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::platform::process::without_signals;
use crate::types::mutex::{Condvar, Mutex};

const NAME: &str = "keystead-io";

/// How long the thread may take to revoke leases. The others expire.
const REVOKE_TIMEOUT: Duration = Duration::from_secs(1);

/// How long it then waits for the threads of DNS lookups. Idle ones end at once; if the exit
/// overtakes them, a leak checker reports the resolver's memory.
const LOOKUP_TIMEOUT: Duration = Duration::from_millis(100);

/// Only a thread that is stuck takes this long to end, for example in a logger whose lock the
/// exiting thread holds.
const JOIN_TIMEOUT: Duration = Duration::from_secs(10);

thread_local! {
    /// It has no destructor, so an exit handler can still read it.
    static IS_IO_THREAD: Cell<bool> = const { Cell::new(false) };
}

/// The runtime of an I/O thread that has not started yet.
#[derive(Debug)]
pub struct IoRuntime {
    /// `None` once the thread has taken it.
    runtime: Option<Runtime>,
    executor: Executor,
}

impl IoRuntime {
    /// Builds the runtime.
    ///
    /// # Errors
    /// The process has no free file descriptors.
    pub fn new(mut builder: Builder) -> io::Result<IoRuntime> {
        let runtime = without_signals(|| builder.enable_all().thread_name(NAME).build())?;
        Ok(IoRuntime {
            executor: Executor::new(runtime.handle().clone()),
            runtime: Some(runtime),
        })
    }

    /// What a client needs to run its tasks here.
    pub fn executor(&self) -> Executor {
        self.executor.clone()
    }

    /// Starts the thread, which ends after `main` has completed.
    ///
    /// # Errors
    /// The system refuses another thread.
    pub fn start(
        mut self,
        main: impl Future<Output = ()> + Send + 'static,
    ) -> io::Result<IoThread> {
        let ended = Arc::<(Mutex<bool>, Condvar)>::default();
        let report = ended.clone();
        self.executor.has_thread.store(true, Ordering::Relaxed);
        let run = move || {
            IS_IO_THREAD.set(true);
            if let Some(runtime) = self.runtime.take() {
                runtime.block_on(main);
                runtime.block_on(self.executor.revoke_leases());
                self.executor.has_thread.store(false, Ordering::Relaxed);
                runtime.shutdown_timeout(LOOKUP_TIMEOUT);
            }
            *report.0.lock() = true;
            report.1.notify_one();
        };
        let thread = without_signals(|| thread::Builder::new().name(NAME.into()).spawn(run))?;
        Ok(IoThread { thread, ended })
    }
}

impl Drop for IoRuntime {
    fn drop(&mut self) {
        // Dropping a runtime inside another one would panic.
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

/// A running I/O thread.
#[derive(Debug)]
pub struct IoThread {
    thread: JoinHandle<()>,
    ended: Arc<(Mutex<bool>, Condvar)>,
}

impl IoThread {
    /// Waits for the end of the thread. The caller has made its `main` complete.
    pub fn join(self) {
        self.join_within(JOIN_TIMEOUT);
    }

    pub(super) fn join_within(self, limit: Duration) {
        // A panic hook or a logger may call `exit` on this very thread.
        if IS_IO_THREAD.get() {
            return;
        }
        let (ended, changed) = &*self.ended;
        if *changed.wait_while_for(ended.lock(), |ended| !*ended, limit) {
            let _ = self.thread.join();
        }
    }
}

/// A runtime for background tasks, and the clients that have leases on it.
#[derive(Clone, Debug)]
pub struct Executor {
    runtime: Handle,
    has_thread: Arc<AtomicBool>,
    leaseholders: Arc<Mutex<Vec<Weak<dyn Leaseholder>>>>,
}

/// A client with leases.
pub(crate) trait Leaseholder: Send + Sync {
    /// Revokes the leases, because the process exits.
    fn exit(self: Arc<Self>) -> Pin<Box<dyn Future<Output = ()> + Send>>;
}

impl Executor {
    pub(super) fn new(runtime: Handle) -> Executor {
        Executor {
            runtime,
            has_thread: Arc::default(),
            leaseholders: Arc::default(),
        }
    }

    /// The runtime.
    pub fn runtime(&self) -> &Handle {
        &self.runtime
    }

    /// The runtime, unless it is an application's or its thread has ended.
    pub(crate) fn io_thread(&self) -> Option<&Handle> {
        self.has_thread
            .load(Ordering::Relaxed)
            .then_some(&self.runtime)
    }

    /// Notifies `leaseholder` of the exit, unless it was dropped before.
    pub(crate) fn register(&self, leaseholder: Weak<dyn Leaseholder>) {
        let mut all = self.leaseholders.lock();
        all.retain(|it| it.strong_count() > 0);
        all.push(leaseholder);
    }

    async fn revoke_leases(&self) {
        let all = std::mem::take(&mut *self.leaseholders.lock());
        let exits = JoinSet::from_iter(all.iter().filter_map(Weak::upgrade).map(Leaseholder::exit));
        let _ = timeout(REVOKE_TIMEOUT, exits.join_all()).await;
    }
}
