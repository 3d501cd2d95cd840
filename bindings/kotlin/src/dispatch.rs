//! Finds the method that a request names.

use keystead_facade::{Call, Error, Result};

use crate::arguments::Arguments;
use crate::method::{Method, Submit, caught};
use crate::reply::Reply;
use crate::{
    auth, cache, check, client, cluster, election, forwarded, job, kv, lease, lock, maintenance,
    objects, recipes, registry, server, session, stm, threads, txn, update, watch,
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
    if let Some(found) = forwarded::method(name, request)? {
        return Ok(found);
    }
    let (noun, _) = name.split_once('.').unwrap_or((name, ""));
    let found = match noun {
        "Client" => client::method(name, request)?,
        "Kv" => kv::method(name, request)?,
        "Txn" => txn::method(name, request)?,
        "Update" => update::method(name, request)?,
        "Stm" => stm::method(name, request)?,
        "Watch" => watch::method(name, request)?,
        "Cache" => cache::method(name, request)?,
        "Lease" => lease::method(name, request)?,
        "Session" => session::method(name, request)?,
        "Lock" => lock::method(name, request)?,
        "Guard" => lock::guard_method(name, request)?,
        "Job" => job::method(name, request)?,
        "Election" => election::method(name, request)?,
        "RwLock" => recipes::rwlock_method(name, request)?,
        "Semaphore" => recipes::semaphore_method(name, request)?,
        "Barrier" => recipes::barrier_method(name, request)?,
        "Queue" => recipes::queue_method(name, request)?,
        "Registry" => registry::method(name, request)?,
        "Check" => check::method(name, request)?,
        "Maintenance" => maintenance::method(name, request)?,
        "Cluster" => cluster::method(name, request)?,
        "Auth" => auth::method(name, request)?,
        "Server" => server::method(name, request)?,
        "Threads" => threads::method(name),
        "Objects" if name == "Objects.count" => Some(Method::now(objects::count())),
        _ => None,
    };
    found.ok_or_else(|| Error::invalid(format!("there is no method {name}")))
}
