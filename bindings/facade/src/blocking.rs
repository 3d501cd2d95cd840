//! Requests that run on the thread that waits for them. Once their rate has earned a second
//! connection, the thread sends the request and reads the response itself, so no other thread
//! wakes.
//!
//! Each client has one small runtime for this, which runs only while a thread waits. If another
//! thread uses it, a request runs on the I/O thread instead. A client has this runtime only while
//! it makes many requests, because a server that stops or pings would otherwise wait for a response
//! of the second connection.

use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Weak};
use std::task::Poll;
use std::time::Duration;

use keystead_client::mutex::Mutex;
use tokio::runtime::{Builder, Handle, Runtime as Tokio};
use tokio::task::yield_now;
use tokio::time::{sleep, timeout};

use crate::error::{Error, Result};
use crate::fork::ProcessLocal;
use crate::platform::block_signals;
use crate::runtime::{Inbox, WaitingThread};
use crate::task::{Op, Value, Work};
use crate::wait_limit::WaitLimit;

/// A client's first blocking requests run on the I/O thread, so a client that makes only a few
/// needs no small runtime. After two threads have made requests at the same time, the next ones run
/// there too, because requests of several threads cost less CPU together.
const FIRST_REQUESTS: u32 = 16;
/// The runtime and its connection are closed after one or two of these intervals without a request.
const IDLE_CHECK: Duration = Duration::from_millis(250);
/// How often a thread that runs its request checks whether the process exits. The exit waits for it
/// for a second.
const END_CHECK: Duration = Duration::from_millis(500);

/// The small runtime of one client.
pub(crate) struct BlockingRuntime(Mutex<Shared>);

struct Shared {
    state: RuntimeState,
    /// The number of requests that must still run on the I/O thread.
    on_io_thread: u32,
}

enum RuntimeState {
    /// Not started, or dropped because it was idle.
    New,
    Idle {
        runtime: SmallRuntime,
        /// There was a request since the last check.
        used: bool,
    },
    /// A thread uses it.
    Busy,
    Closed,
}

impl Default for BlockingRuntime {
    fn default() -> BlockingRuntime {
        BlockingRuntime(Mutex::new(Shared {
            state: RuntimeState::New,
            on_io_thread: FIRST_REQUESTS,
        }))
    }
}

impl BlockingRuntime {
    /// Takes the runtime for one request. `None` if the request must run on the I/O thread.
    pub(crate) fn take(self: &Arc<Self>, inbox: &Inbox) -> Option<SmallRuntime> {
        // tokio needs its thread-local data, which are destroyed before exit handlers and static
        // destructors run.
        if Handle::try_current().is_err_and(|error| error.is_thread_local_destroyed()) {
            return None;
        }
        let mut shared = self.0.lock();
        if matches!(shared.state, RuntimeState::Busy) {
            shared.on_io_thread = FIRST_REQUESTS;
            return None;
        }
        if shared.on_io_thread > 0 {
            shared.on_io_thread -= 1;
            return None;
        }
        match std::mem::replace(&mut shared.state, RuntimeState::Busy) {
            RuntimeState::Idle { runtime, .. } => Some(runtime),
            RuntimeState::New => {
                let started = SmallRuntime::start();
                if started.is_some() {
                    inbox
                        .executor
                        .runtime()
                        .spawn(close_when_idle(Arc::downgrade(self)));
                } else {
                    // There are no free descriptors. Try again later.
                    shared.state = RuntimeState::New;
                    shared.on_io_thread = FIRST_REQUESTS;
                }
                started
            }
            other => {
                shared.state = other;
                None
            }
        }
    }

    /// Returns the runtime after a request.
    pub(crate) fn put_back(&self, runtime: SmallRuntime) {
        let mut shared = self.0.lock();
        if matches!(shared.state, RuntimeState::Busy) {
            shared.state = RuntimeState::Idle {
                runtime,
                used: true,
            };
        }
    }

    /// Drops the runtime if there was no request since the last check. Returns whether there is one
    /// left to check.
    fn check(&self) -> bool {
        let mut shared = self.0.lock();
        match &mut shared.state {
            RuntimeState::Idle { used, .. } if *used => *used = false,
            RuntimeState::Idle { .. } => {
                shared.state = RuntimeState::New;
                shared.on_io_thread = FIRST_REQUESTS;
            }
            _ => {}
        }
        matches!(shared.state, RuntimeState::Idle { .. } | RuntimeState::Busy)
    }

    /// Closes the connection, after the running request if there is one.
    pub(crate) fn close(&self) {
        self.0.lock().state = RuntimeState::Closed;
    }
}

/// Runs on the I/O thread as long as there is a small runtime.
async fn close_when_idle(runtime: Weak<BlockingRuntime>) {
    loop {
        sleep(IDLE_CHECK).await;
        if !runtime.upgrade().is_some_and(|runtime| runtime.check()) {
            return;
        }
    }
}

/// A runtime without a thread of its own. Dropping it closes its connection.
pub(crate) struct SmallRuntime(Option<Tokio>);

impl SmallRuntime {
    fn start() -> Option<SmallRuntime> {
        let mut builder = Builder::new_current_thread();
        // Host names and TLS files need another thread for a moment.
        builder.max_blocking_threads(1).thread_name("keystead-io");
        builder.on_thread_start(block_signals);
        builder
            .enable_all()
            .build()
            .ok()
            .map(|tokio| SmallRuntime(Some(tokio)))
    }

    fn block_on<T>(&self, work: impl Future<Output = T>) -> T {
        let tokio = self.0.as_ref().expect("it is there until it is dropped");
        tokio.block_on(work)
    }

    /// Runs `work` on this thread until `wait_limit` ends the wait.
    ///
    /// # Errors
    /// `Forked`: the check for an interrupt forked, and this is the child process. The runtime
    /// belongs to the parent.
    pub(crate) fn run(
        self,
        inbox: &Arc<Inbox>,
        work: Work,
        mut wait_limit: WaitLimit<'_>,
    ) -> Result<(SmallRuntime, Result<Value>)> {
        let mut running = match inbox.waiting_thread() {
            Ok(counted) => Running {
                work,
                runtime: self,
                _counted: counted,
            },
            Err(error) => return Ok((self, Err(error))),
        };
        let result = loop {
            if let Some(result) = running.run_for(wait_limit.tick().min(END_CHECK), &wait_limit.op)
            {
                break result;
            }
            // The check may fork. In the child, the request belongs to the parent.
            let kept = ProcessLocal::new(running);
            let checked = wait_limit.check();
            running = kept.take().ok_or_else(Error::forked)?;
            if let Err(error) = checked {
                break Err(error);
            }
            if inbox.has_ended() {
                break Err(Error::closed());
            }
        };
        let Running { work, runtime, .. } = running;
        drop(work);
        if result.is_err() {
            // The request may have been given up. Let the connection tell the server.
            runtime.block_on(yield_now());
        }
        Ok((runtime, result))
    }
}

impl Drop for SmallRuntime {
    fn drop(&mut self) {
        if let Some(tokio) = self.0.take() {
            // Does not block, because the last reference to a client may be dropped on the I/O
            // thread.
            tokio.shutdown_background();
        }
    }
}

/// A request that runs on this thread.
struct Running {
    work: Work,
    runtime: SmallRuntime,
    _counted: WaitingThread,
}

impl Running {
    /// `None` if the request has not ended after `tick`.
    fn run_for(&mut self, tick: Duration, op: &Op) -> Option<Result<Value>> {
        let work = poll_fn(|context| match op.poll_cancelled(context) {
            Poll::Ready(()) => Poll::Ready(Err(Error::interrupted())),
            Poll::Pending => self.work.as_mut().poll(context),
        });
        let tick = async { timeout(tick, work).await.ok() };
        catch_unwind(AssertUnwindSafe(|| self.runtime.block_on(tick)))
            .unwrap_or_else(|_| Some(Err(Error::panicked())))
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use std::future::{pending, ready};
    use std::sync::mpsc;
    use std::thread;
    use std::time::Duration;

    use keystead_client::ConnectOptions;

    use super::*;
    use crate::call::Call;
    use crate::client::Client;
    use keystead_client::Kind as ErrorKind;

    /// A client that has made its first requests. These requests use no connection, so no server is
    /// necessary.
    fn client() -> Client {
        let options = ConnectOptions::new(["http://127.0.0.1:1"]);
        let opened =
            Client::open(keystead_client::Client::builder(options), false).wait(None, || false);
        let client = opened.expect("it does not connect yet");
        for _ in 0..FIRST_REQUESTS {
            assert!(!runs_here(&client));
        }
        client
    }

    /// Like [`client`], but its runtime is never dropped as idle, however long the test is paused.
    fn client_with_runtime() -> Client {
        let client = client();
        client.0.blocking_runtime().0.lock().state = RuntimeState::Idle {
            runtime: SmallRuntime::start().expect("there are free descriptors"),
            used: false,
        };
        client
    }

    /// A request of a new client that runs on the thread that waits for it.
    pub(crate) fn request_of_this_thread<T: Send + 'static>(
        work: impl Future<Output = Result<T>> + Send + 'static,
    ) -> Call<T> {
        Call::request(&client().0, |_| work)
    }

    /// Whether the client's next request runs on this thread.
    fn runs_here(client: &Client) -> bool {
        let here = thread::current().id();
        let request = Call::request(&client.0, move |_| async move {
            // Wakes this runtime once.
            tokio::time::sleep(Duration::from_millis(1)).await;
            Ok(thread::current().id() == here)
        });
        request.wait(None, || false) == Ok(true)
    }

    #[test]
    fn one_thread_at_a_time_runs_its_request_itself() {
        let client = client_with_runtime();
        assert!(runs_here(&client));
        let (begun, begins) = mpsc::channel();
        let (end, ended) = tokio::sync::oneshot::channel();
        let request = Call::request(&client.0, move |_| async move {
            begun.send(()).expect("the test waits for it");
            ended.await.expect("the test ends it");
            Ok(())
        });
        let waits = thread::spawn(move || request.wait(None, || false));
        begins.recv().expect("it begins");
        assert!(!runs_here(&client));
        end.send(()).expect("it waits for that");
        assert!(waits.join().expect("no panic").is_ok());
        for _ in 0..FIRST_REQUESTS {
            assert!(!runs_here(&client));
        }
        assert!(runs_here(&client));
    }

    #[test]
    fn a_failed_or_interrupted_request_leaves_the_runtime_for_the_next() {
        let client = client_with_runtime();
        let kind = |request: Call<()>| request.wait(None, || true).expect_err("it fails").kind;
        let panics = Call::request(&client.0, |_| async { panic!("expected by this test") });
        assert_eq!(kind(panics), ErrorKind::Internal);
        assert!(runs_here(&client));
        let waits = Call::request(&client.0, |_| pending());
        assert_eq!(kind(waits), ErrorKind::Interrupted);
        assert!(runs_here(&client));
    }

    #[test]
    fn an_idle_client_has_no_runtime() {
        let client = client();
        assert!(runs_here(&client));
        let runtime = client.0.blocking_runtime();
        while !matches!(runtime.0.lock().state, RuntimeState::New) {
            thread::yield_now();
        }
        assert!(!runs_here(&client));
    }

    #[test]
    fn a_closed_client_has_no_runtime() {
        let client = client();
        assert!(runs_here(&client));
        assert!(client.close().wait(None, || false).is_ok());
        assert!(matches!(
            client.0.blocking_runtime().0.lock().state,
            RuntimeState::Closed
        ));
        let late = Call::request(&client.0, |_| ready(Ok(())));
        let error = late.wait(None, || false).expect_err("it is closed");
        assert_eq!(error.kind, ErrorKind::Closed);
    }
}
