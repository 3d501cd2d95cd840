//! A call that was prepared but not sent, and the ways to run it.

use std::fmt;
use std::marker::PhantomData;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures::{FutureExt as _, TryFutureExt as _};
use keystead_client as client;
use tokio::sync::oneshot;

use crate::completions::Completions;
use crate::error::{Error, Result};
use crate::fork::ProcessLocal;
use crate::notifier::Notifier;
use crate::runtime;
use crate::task::{Op, Value, Work, task};
use crate::untyped_call::{StartRequest, UntypedCall};
use crate::view::View;
use crate::wait_limit::WaitLimit;

/// A call that has not started, with a result of type `T`. Nothing is sent until it runs. Dropping
/// it does nothing.
///
/// Run it in one of four ways: [`Call::wait`] blocks a thread, `.await` serves a task of any async
/// runtime, [`Call::submit`] serves an event loop, and [`Call::start`] calls a function.
#[must_use = "a call does nothing until it is run"]
pub struct Call<T>(ProcessLocal<UntypedCall>, PhantomData<fn() -> T>);

impl<T: Send + 'static> Call<T> {
    pub(crate) fn new(work: impl Future<Output = Result<T>> + Send + 'static) -> Call<T> {
        Call::of(UntypedCall::Work(erase(work)))
    }

    /// A call that sends a single request.
    pub(crate) fn request<F>(
        view: &Arc<View>,
        work: impl FnOnce(client::Client) -> F + Send + 'static,
    ) -> Call<T>
    where
        F: Future<Output = Result<T>> + Send + 'static,
    {
        let start: StartRequest = Box::new(|client| erase(work(client)));
        Call::of(UntypedCall::Request(view.clone(), start))
    }

    /// `call` must return a `T`.
    fn of(call: UntypedCall) -> Call<T> {
        Call(ProcessLocal::new(call), PhantomData)
    }

    /// A call that fails with `error`.
    pub fn failed(error: Error) -> Call<T> {
        Call::new(async { Err(error) })
    }

    /// The same call with what `convert` makes of its result. `convert` runs on the I/O thread and
    /// must not block.
    pub fn map<U: Send + 'static>(self, convert: impl FnOnce(T) -> U + Send + 'static) -> Call<U> {
        self.try_map(|value| Ok(convert(value)))
    }

    /// Like [`Call::map`], for a conversion that can fail.
    pub fn try_map<U: Send + 'static>(
        self,
        convert: impl FnOnce(T) -> Result<U> + Send + 'static,
    ) -> Call<U> {
        let Some(prepared) = self.0.take() else {
            return Call::failed(Error::forked());
        };
        let work = prepared.into_work();
        Call::new(async { convert(restore(work.await?)) })
    }

    /// Starts the call now, and returns a call that waits for its result. Cancelling or dropping
    /// that one does not cancel this one.
    pub fn detach(self) -> Call<T> {
        let (sender, result) = oneshot::channel();
        // The receiver is gone if no code waits for the result.
        match self.start(move |result| drop(sender.send(result))) {
            Ok(_) => Call::new(async { result.await.unwrap_or_else(|_| Err(Error::closed())) }),
            Err(error) => Call::failed(error),
        }
    }

    /// The same call with a time limit: after `limit` it is cancelled and fails with the error that
    /// `late` returns.
    pub(crate) fn within(
        self,
        limit: Option<Duration>,
        late: impl FnOnce(Duration) -> Error + Send + 'static,
    ) -> Call<T> {
        let Some(limit) = limit else { return self };
        let Some(prepared) = self.0.take() else {
            return Call::failed(Error::forked());
        };
        let mut work = prepared.into_work();
        Call::of(UntypedCall::Work(Box::pin(async move {
            let done = tokio::time::timeout(limit, &mut work).await.ok();
            // A busy runtime makes work yield although its result is ready, which is no timeout.
            let done = done.or_else(|| tokio::task::unconstrained(work).now_or_never());
            done.unwrap_or_else(|| Err(late(limit)))
        })))
    }

    /// Runs the call and blocks until it has ended, for `limit` at most. Calls `interrupted` about
    /// every 20 ms on this thread, and cancels the call when it returns true.
    ///
    /// # Errors
    /// The call's own errors. `DeadlineExceeded`: `limit` passed. `Interrupted`: `interrupted`
    /// returned true. After both, a write may have been applied. `Forked`: `interrupted` forked,
    /// and this is the child process.
    pub fn wait(self, limit: Option<Duration>, interrupted: impl FnMut() -> bool) -> Result<T> {
        self.wait_unless_cancelled_or(limit, Op::default(), interrupted)
    }

    /// Like [`Call::wait`], but the thread sleeps until the call ends, `limit` passes or another
    /// thread cancels `op`.
    ///
    /// # Errors
    /// As for [`Call::wait`]. `Interrupted`: `op` was cancelled.
    pub fn wait_unless_cancelled(self, limit: Option<Duration>, op: Op) -> Result<T> {
        let call = self.0.take().ok_or_else(Error::forked)?;
        call.wait(WaitLimit::new(limit, op, None)).map(restore)
    }

    /// Like [`Call::wait`], and another thread may also cancel `op`.
    ///
    /// # Errors
    /// As for [`Call::wait`].
    pub fn wait_unless_cancelled_or(
        self,
        limit: Option<Duration>,
        op: Op,
        mut interrupted: impl FnMut() -> bool,
    ) -> Result<T> {
        let call = self.0.take().ok_or_else(Error::forked)?;
        call.wait(WaitLimit::new(limit, op, Some(&mut interrupted)))
            .map(restore)
    }

    /// Starts the call. `completions` receives what `settled` makes of its result, unless the call
    /// is cancelled first. `settled` runs on the I/O thread and must not block.
    ///
    /// # Errors
    /// `Closed`: the runtime has shut down. `Forked`: the parent process created the call.
    pub fn submit<C: Send + 'static>(
        self,
        completions: &Arc<Completions<C>>,
        settled: impl FnOnce(Result<T>) -> C + Send + Unpin + 'static,
    ) -> Result<Op> {
        let completions = completions.clone();
        self.run(move |result| completions.push(settled(result)))
    }

    /// Starts the call. `settled` receives its result on the I/O thread, where it must not block,
    /// unless the call is cancelled first.
    ///
    /// # Errors
    /// As for [`Call::submit`].
    pub fn start(self, settled: impl FnOnce(Result<T>) + Send + Unpin + 'static) -> Result<Op> {
        self.run(move |result| {
            settled(result);
            None
        })
    }

    fn run(
        self,
        settle: impl FnOnce(Result<T>) -> Option<Arc<Notifier>> + Send + Unpin + 'static,
    ) -> Result<Op> {
        let work = self.0.take().ok_or_else(Error::forked)?.into_work();
        let op = Op::default();
        let settle = move |result: Result<Value>| settle(result.map(restore));
        runtime::current()?.submit(task(work, op.clone(), settle))?;
        Ok(op)
    }
}

/// Starts the call on the I/O thread. Dropping the future cancels the call.
impl<T: Send + 'static> IntoFuture for Call<T> {
    type Output = Result<T>;
    type IntoFuture = Pin<Box<dyn Future<Output = Result<T>> + Send>>;

    fn into_future(self) -> Self::IntoFuture {
        let (sender, result) = oneshot::channel();
        let started = self.start(move |result| {
            // The receiver is gone if the future was dropped.
            let _ = sender.send(result);
        });
        // Made here, so that a future that was never polled cancels the call too.
        let started = started.map(CancelOnDrop);
        Box::pin(async move {
            let _running = started?;
            result.await.unwrap_or_else(|_| Err(Error::closed()))
        })
    }
}

impl<T> fmt::Debug for Call<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Call")
    }
}

fn erase<T: Send + 'static>(work: impl Future<Output = Result<T>> + Send + 'static) -> Work {
    Box::pin(work.map_ok(|value| Box::new(value) as Value))
}

fn restore<T: 'static>(value: Value) -> T {
    *value.downcast().expect("the work of a Call<T> returns a T")
}

struct CancelOnDrop(Op);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.0.cancel();
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;
    use std::thread;

    use futures::future::BoxFuture;

    use super::*;
    use crate::blocking::tests::request_of_this_thread;
    use keystead_client::Kind as ErrorKind;

    fn done() -> Call<()> {
        Call::new(async { Ok(()) })
    }

    fn kind<T: fmt::Debug>(result: Result<T>) -> ErrorKind {
        result.expect_err("it fails").kind
    }

    #[test]
    fn a_thread_waits_for_its_response() {
        let call = Call::new(async {
            tokio::time::sleep(Duration::from_millis(50)).await;
            Ok(true)
        });
        assert!(matches!(call.wait(None, || false), Ok(true)));
    }

    #[test]
    fn a_result_that_is_ready_is_no_timeout_on_a_busy_runtime() {
        let yielding = Call::new(async {
            // Long enough for the limit to pass, and then more steps than Tokio allows at once.
            tokio::task::consume_budget().await;
            thread::sleep(Duration::from_millis(5));
            for _ in 0..10_000 {
                tokio::task::consume_budget().await;
            }
            Ok(())
        });
        let limited = yielding.within(Some(Duration::ZERO), Error::not_awaited);
        assert_eq!(limited.wait(None, || false), Ok(()));
    }

    #[test]
    fn an_interrupted_thread_stops_waiting() {
        let dropped = Arc::new(());
        let held = dropped.clone();
        let call = Call::<()>::new(async move {
            let _held = held;
            pending().await
        });
        assert_eq!(kind(call.wait(None, || true)), ErrorKind::Interrupted);
        // The I/O thread drops the cancelled call soon after.
        while Arc::strong_count(&dropped) > 1 {
            thread::yield_now();
        }
    }

    #[test]
    fn a_slow_request_can_be_interrupted_and_continues_if_it_is_not() {
        for interrupts in [false, true] {
            let end = Arc::new(tokio::sync::Notify::new());
            let ended = end.clone();
            let request = request_of_this_thread(async move {
                ended.notified().await;
                Ok(())
            });
            let mut asked = 0;
            let response = request.wait(Some(Duration::from_secs(60)), || {
                asked += 1;
                if asked == 2 {
                    end.notify_one();
                }
                interrupts
            });
            if interrupts {
                assert_eq!((kind(response), asked), (ErrorKind::Interrupted, 1));
            } else {
                assert!(matches!(response, Ok(())));
            }
        }
    }

    #[test]
    fn a_cancellation_wakes_the_thread_that_waits() {
        for here in [false, true] {
            let op = Op::default();
            let cancelled = op.clone();
            let work = async move {
                thread::spawn(move || cancelled.cancel());
                pending::<Result<()>>().await
            };
            let call = match here {
                true => request_of_this_thread(work),
                false => Call::new(work),
            };
            let response = call.wait_unless_cancelled(Some(Duration::from_secs(60)), op);
            assert_eq!(kind(response), ErrorKind::Interrupted);
        }
    }

    /// Forks while a thread waits for the call. The child must get `Forked` and must not drop the
    /// call; the parent must get `Interrupted`.
    #[cfg(unix)]
    fn forks_while_it_waits(call: impl FnOnce(BoxFuture<'static, Result<()>>) -> Call<()>) {
        let held = Arc::new(());
        let waits = {
            let held = held.clone();
            async move {
                let _held = held;
                pending().await
            }
        };
        let mut child = -1;
        let response = call(Box::pin(waits)).wait(None, || {
            // SAFETY: the child only reads its memory and exits.
            child = unsafe { libc::fork() };
            child != 0
        });
        if child == 0 {
            let left_alone = Arc::strong_count(&held) == 2;
            let forked = response.is_err_and(|error| error.kind == ErrorKind::Forked);
            // SAFETY: `_exit` runs no exit handlers of the parent.
            unsafe { libc::_exit(i32::from(!left_alone) + 2 * i32::from(!forked)) };
        }
        let mut status = 0;
        // SAFETY: the child was forked above, and `status` outlives the call.
        assert_eq!(unsafe { libc::waitpid(child, &mut status, 0) }, child);
        assert!(libc::WIFEXITED(status), "the child ended with {status}");
        let told = libc::WEXITSTATUS(status);
        assert_eq!(
            told, 0,
            "1: the child dropped the call, 2: the child did not get Forked"
        );
        assert_eq!(kind(response), ErrorKind::Interrupted);
    }

    #[test]
    #[cfg(unix)]
    fn a_call_stays_with_the_parent_when_the_interrupt_handler_forks() {
        forks_while_it_waits(Call::new);
    }

    #[test]
    #[cfg(unix)]
    fn a_request_stays_with_the_parent_when_the_interrupt_handler_forks() {
        forks_while_it_waits(request_of_this_thread);
    }

    #[test]
    fn calls_still_work_after_one_panicked() {
        let call = Call::<()>::new(async { panic!("expected by this test") });
        assert_eq!(kind(call.wait(None, || false)), ErrorKind::Internal);
        assert!(matches!(done().wait(None, || false), Ok(())));
    }

    #[test]
    fn a_call_fails_when_its_time_limit_passes() {
        let call = Call::<()>::new(pending()).within(Some(Duration::from_millis(1)), |_| {
            Error::deadline_exceeded("late")
        });
        assert_eq!(kind(call.wait(None, || false)), ErrorKind::DeadlineExceeded);
        assert!(
            done()
                .within(None, |_| Error::forked())
                .wait(None, || false)
                .is_ok()
        );
    }

    #[test]
    fn a_thread_waits_only_as_long_as_it_was_told() {
        let limit = Some(Duration::from_millis(1));
        let here = request_of_this_thread(pending::<Result<()>>());
        for call in [Call::new(pending()), here] {
            assert_eq!(
                kind(call.wait(limit, || false)),
                ErrorKind::DeadlineExceeded
            );
        }
        assert!(done().wait(Some(Duration::MAX), || false).is_ok());
    }

    #[test]
    fn a_task_awaits_its_response_and_cancels_the_call_when_it_is_dropped() {
        let runtime = tokio::runtime::Builder::new_current_thread().build();
        let runtime = runtime.expect("a runtime");
        let awaited = Call::new(async { Ok(7) }).into_future();
        assert_eq!(runtime.block_on(awaited), Ok(7));
        let dropped = Arc::new(());
        let held = dropped.clone();
        let call = Call::<()>::new(async move {
            let _held = held;
            pending().await
        });
        drop(call.into_future());
        while Arc::strong_count(&dropped) > 1 {
            thread::yield_now();
        }
    }

    #[test]
    fn one_queue_receives_the_results_of_many_calls() {
        let completions = Arc::new(Completions::new().expect("there are descriptors"));
        for token in 0..100 {
            done()
                .submit(&completions, move |_| token)
                .expect("it runs");
        }
        let cancelled = Call::<()>::new(pending()).submit(&completions, |_| 100);
        cancelled.expect("it runs").cancel();
        let mut tokens = Vec::new();
        while tokens.len() < 100 {
            tokens.extend(completions.take());
            thread::yield_now();
        }
        tokens.sort_unstable();
        assert_eq!(tokens, (0..100).collect::<Vec<u64>>());
    }
}
