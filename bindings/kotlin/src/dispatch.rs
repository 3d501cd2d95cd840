//! Finds the method that a request names.

use keystead_facade::{Call, Error, Result};

use crate::arguments::Arguments;
use crate::method::{Method, Submit, caught};
use crate::reply::Reply;
use crate::{
    auth, cache, client, cluster, election, job, kv, lease, lock, maintenance, objects, recipes,
    registry, server, session, stm, threads, txn, update, watch,
};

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
