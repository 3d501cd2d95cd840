//! Runs a call without knowing the type of its result. `Call<T>` adds the type; this code is
//! compiled once, not for each of some fifty types in each binding.

use std::sync::Arc;
use std::time::Duration;

use keystead_client as client;
use keystead_client::mutex::{Condvar, Mutex};

use crate::error::{Error, Result};
use crate::fork::ProcessLocal;
use crate::notifier::Notifier;
use crate::runtime::{self, Inbox};
use crate::task::{Value, Work, task};
use crate::view::View;
use crate::wait_limit::WaitLimit;

/// A call that has not started.
pub(crate) enum UntypedCall {
    /// Runs on the I/O thread.
    Work(Work),
    /// A single request of a client, which is sent at once and ends with its response. A thread
    /// that waits for it may run it itself.
    Request(Arc<View>, StartRequest),
}

/// Creates the request's future for one of the client's connections.
pub(crate) type StartRequest = Box<dyn FnOnce(client::Client) -> Work + Send>;

impl UntypedCall {
    /// The call as work for the I/O thread.
    pub(crate) fn into_work(self) -> Work {
        match self {
            UntypedCall::Work(work) => work,
            UntypedCall::Request(client, start) => match client.get() {
                Ok(client) => start(client),
                Err(error) => Box::pin(async { Err(error) }),
            },
        }
    }

    /// Runs the call and blocks until it has ended, or until `wait_limit` ends the wait.
    pub(crate) fn wait(self, wait_limit: WaitLimit<'_>) -> Result<Value> {
        let inbox = runtime::current()?;
        let work = match self {
            UntypedCall::Work(work) => work,
            UntypedCall::Request(client, start) => {
                let here = client.get()?;
                let small = client.blocking_runtime();
                if let Some(runtime) = small.take(&inbox) {
                    let work = start(here.for_waiting_thread());
                    let (runtime, result) = runtime.run(&inbox, work, wait_limit)?;
                    small.put_back(runtime);
                    return result;
                }
                start(here)
            }
        };
        wait_for_io_thread(&inbox, work, wait_limit)
    }
}

fn wait_for_io_thread(inbox: &Inbox, work: Work, mut wait_limit: WaitLimit<'_>) -> Result<Value> {
    let waiter = Arc::new(Waiter::default());
    let reply = Reply(waiter.clone());
    inbox.submit(task(work, wait_limit.op.clone(), move |result| {
        reply.send(result)
    }))?;
    let here = ProcessLocal::new(());
    loop {
        if let Some(result) = waiter.wait(wait_limit.tick()) {
            return result;
        }
        let checked = wait_limit.check();
        // If the check forked, no thread of the child would ever complete this call.
        if here.get().is_none() {
            return Err(Error::forked());
        }
        if let Err(error) = checked {
            wait_limit.op.cancel();
            return Err(error);
        }
    }
}

/// A thread that is blocked until its call ends. It uses no thread-local data, which are gone while
/// the thread exits.
#[derive(Default)]
struct Waiter {
    result: Mutex<Option<Result<Value>>>,
    settled: Condvar,
}

impl Waiter {
    /// `None` if the call has not ended after `limit`.
    fn wait(&self, limit: Duration) -> Option<Result<Value>> {
        let result = self.result.lock();
        let is_running = |result: &mut Option<_>| result.is_none();
        self.settled
            .wait_while_for(result, is_running, limit)
            .take()
    }
}

/// Wakes the waiting thread when it is dropped. A cancelled call drops it without a result.
struct Reply(Arc<Waiter>);

impl Reply {
    fn send(self, result: Result<Value>) -> Option<Arc<Notifier>> {
        *self.0.result.lock() = Some(result);
        None
    }
}

impl Drop for Reply {
    fn drop(&mut self) {
        let interrupted = || Err(Error::interrupted());
        self.0.result.lock().get_or_insert_with(interrupted);
        self.0.settled.notify_one();
    }
}
