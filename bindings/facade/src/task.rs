//! A call that runs on the I/O thread, whatever its result's type is.

use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};

use futures::task::AtomicWaker;

use crate::error::{Error, Result};
use crate::notifier::Notifier;

/// The result of a call, whose type only its `Call<T>` knows.
pub(crate) type Value = Box<dyn Any + Send>;

pub(crate) type Work = Pin<Box<dyn Future<Output = Result<Value>> + Send>>;

/// A running call. Resolves to the notifier of an event loop that must be woken for the result.
pub(crate) trait Task: Future<Output = Option<Arc<Notifier>>> + Send {
    /// Ends the call with `error`.
    fn fail(self: Pin<Box<Self>>, error: Error) -> Option<Arc<Notifier>>;
}

/// Prepares `work` for the I/O thread. `settle` receives its result there, and returns the notifier
/// to signal. A cancelled call drops `settle`.
pub(crate) fn task(
    work: Work,
    op: Op,
    settle: impl FnOnce(Result<Value>) -> Option<Arc<Notifier>> + Send + Unpin + 'static,
) -> Pin<Box<dyn Task>> {
    Box::pin(Running {
        work,
        op,
        settle: Some(settle),
    })
}

struct Running<S> {
    work: Work,
    op: Op,
    /// `None` once the call has ended.
    settle: Option<S>,
}

impl<S> Future for Running<S>
where
    S: FnOnce(Result<Value>) -> Option<Arc<Notifier>> + Unpin,
{
    type Output = Option<Arc<Notifier>>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let this = &mut *self;
        if this.op.poll_cancelled(context).is_ready() {
            this.settle = None;
            return Poll::Ready(None);
        }
        let polled = catch_unwind(AssertUnwindSafe(|| this.work.as_mut().poll(context)));
        let result = match polled {
            Ok(Poll::Pending) => return Poll::Pending,
            Ok(Poll::Ready(result)) => result,
            Err(_) => Err(Error::panicked()),
        };
        Poll::Ready(this.settle.take().and_then(|settle| settle(result)))
    }
}

impl<S> Task for Running<S>
where
    S: FnOnce(Result<Value>) -> Option<Arc<Notifier>> + Send + Unpin,
{
    fn fail(mut self: Pin<Box<Self>>, error: Error) -> Option<Arc<Notifier>> {
        let settle = self.settle.take()?;
        settle(Err(error))
    }
}

/// A running call, which can be cancelled.
#[derive(Clone, Debug, Default)]
pub struct Op(Arc<Cancel>);

#[derive(Debug, Default)]
struct Cancel {
    wanted: AtomicBool,
    waker: AtomicWaker,
}

impl Op {
    /// Cancels the call. A write may have been applied already, or may still be applied. The result
    /// may already be in the queue.
    pub fn cancel(&self) {
        self.0.wanted.store(true, Ordering::Release);
        self.0.waker.wake();
    }

    /// Ready once the call was cancelled.
    pub(crate) fn poll_cancelled(&self, context: &Context<'_>) -> Poll<()> {
        self.0.waker.register(context.waker());
        match self.0.wanted.load(Ordering::Acquire) {
            true => Poll::Ready(()),
            false => Poll::Pending,
        }
    }
}
