//! Finds the method that a request names.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use keystead_facade::{Call, Completions, Error, Op, Result};

use crate::arguments::Arguments;
use crate::calls::Settled;
use crate::objects;
use crate::reply::{Answer, Reply};
use crate::{
    auth, cache, client, cluster, election, job, kv, lease, lock, maintenance, recipes, registry,
    server, session, stm, threads, txn, update, watch,
};

/// What a method returns.
pub(crate) enum Method {
    /// A call, which starts when it is submitted.
    Call(Box<dyn Submit>),
    /// An answer that needed no call.
    Now(Box<dyn FnOnce(&mut Reply<'_>)>),
}

impl Method {
    pub(crate) fn now(answer: impl Answer) -> Method {
        Method::Now(Box::new(move |reply| answer.write(reply)))
    }

    /// The answer of a method that has already done everything.
    pub(crate) fn done() -> Method {
        Method::now(())
    }
}

impl<T: Answer> From<Call<T>> for Method {
    fn from(call: Call<T>) -> Method {
        Method::Call(Box::new(call))
    }
}

/// A call with any type of result.
pub(crate) trait Submit {
    fn submit(self: Box<Self>, replies: &Arc<Completions<Settled>>, token: i64) -> Result<Op>;
}

impl<T: Answer> Submit for Call<T> {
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

/// Prepares the call that a request names. A wrong request is a call that fails.
pub(crate) fn prepare(name: &str, request: &mut Arguments<'_>) -> Box<dyn Submit> {
    match caught(|| find(name, request)) {
        Ok(Method::Call(call)) => call,
        Ok(Method::Now(_)) => Box::new(failed(Error::invalid("this method needs no call"))),
        Err(error) => Box::new(failed(error)),
    }
}

/// Runs the method that a request names and writes its answer.
pub(crate) fn run(request: &mut Arguments<'_>, reply: &mut Reply<'_>) -> Result<()> {
    caught(|| match find(request.word()?, request)? {
        Method::Now(answer) => {
            answer(reply);
            Ok(())
        }
        Method::Call(_) => Err(Error::invalid("this method must be submitted")),
    })
}

fn failed(error: Error) -> Call<()> {
    Call::failed(error)
}

/// Runs `work`. A panic, which is a bug, becomes an error and does not unwind into the JVM.
pub(crate) fn caught<T>(work: impl FnOnce() -> Result<T>) -> Result<T> {
    catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|_| Err(Error::panicked()))
}

fn find(name: &str, request: &mut Arguments<'_>) -> Result<Method> {
    let (noun, verb) = name.split_once('.').unwrap_or((name, ""));
    let found = match noun {
        "Client" => client::method(verb, request)?,
        "Kv" => kv::method(verb, request)?,
        "Txn" => txn::method(verb, request)?,
        "Update" => update::method(verb, request)?,
        "Stm" => stm::method(verb, request)?,
        "Watch" => watch::method(verb, request)?,
        "Cache" => cache::method(verb, request)?,
        "Lease" => lease::method(verb, request)?,
        "Session" => session::method(verb, request)?,
        "Lock" => lock::method(verb, request)?,
        "Guard" => lock::guard_method(verb, request)?,
        "Job" => job::method(verb, request)?,
        "Election" => election::method(verb, request)?,
        "RwLock" => recipes::rwlock_method(verb, request)?,
        "Semaphore" => recipes::semaphore_method(verb, request)?,
        "Barrier" => recipes::barrier_method(verb, request)?,
        "Queue" => recipes::queue_method(verb, request)?,
        "Registry" => registry::method(verb, request)?,
        "Maintenance" => maintenance::method(verb, request)?,
        "Cluster" => cluster::method(verb, request)?,
        "Auth" => auth::method(verb, request)?,
        "Server" => server::method(verb, request)?,
        "Threads" => threads::method(verb),
        "Objects" => Some(Method::now(objects::count())),
        _ => None,
    };
    found.ok_or_else(|| Error::invalid(format!("there is no method {name}")))
}
