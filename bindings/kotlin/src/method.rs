//! What a method returns: a call to submit, or a response.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use keystead_facade::{Call, Completions, Error, Op, Result};

use crate::reply::{Output, Reply};

/// What a method returns.
pub(crate) enum Method {
    /// A call, which starts when it is submitted.
    Call(Box<dyn Submit>),
    /// A response that needed no call.
    Now(Box<dyn FnOnce(&mut Reply<'_>)>),
}

impl Method {
    pub(crate) fn now(response: impl Output) -> Method {
        Method::Now(Box::new(move |reply| response.write(reply)))
    }

    /// The response of a method that has already done everything.
    pub(crate) fn done() -> Method {
        Method::now(())
    }
}

impl<T: Output> From<Call<T>> for Method {
    fn from(call: Call<T>) -> Method {
        Method::Call(Box::new(call))
    }
}

/// A call with any type of result.
pub(crate) trait Submit {
    fn submit(self: Box<Self>, replies: &Arc<Completions<Settled>>, token: i64) -> Result<Op>;
}

impl<T: Output> Submit for Call<T> {
    fn submit(self: Box<Self>, replies: &Arc<Completions<Settled>>, token: i64) -> Result<Op> {
        (*self).submit(replies, move |result| Settled {
            token,
            write: Box::new(move |reply| {
                result?.write(reply);
                Ok(())
            }),
        })
    }
}

/// The result of a call, which the waiting thread writes into a reply.
pub(crate) struct Settled {
    pub(crate) token: i64,
    pub(crate) write: Write,
}

/// Writes a result into a reply, or returns the call's error.
type Write = Box<dyn FnOnce(&mut Reply<'_>) -> Result<()> + Send>;

/// Runs `work`. A panic, which is a bug, becomes an error and does not unwind into the JVM.
pub(crate) fn caught<T>(work: impl FnOnce() -> Result<T>) -> Result<T> {
    catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|_| Err(Error::panicked()))
}
