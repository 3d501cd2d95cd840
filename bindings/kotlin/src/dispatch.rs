//! Finds the method that a request names.

use keystead_facade::{Call, Error, Result};

use crate::arguments::Arguments;
use crate::method::{Method, Submit, caught};
use crate::reply::Reply;
use crate::{
    cache, check, client, election, forwarded, guard, job, kv, objects, queue, registry, server,
    session, stm, threads, txn, update, watch,
};

/// Prepares the call that a request names. A wrong request is a call that fails.
pub(crate) fn prepare(name: &str, request: &mut Arguments<'_>) -> Box<dyn Submit> {
    match caught(|| find(name, request)) {
        Ok(Method::Call(call)) => call,
        Ok(Method::Now(_)) => Box::new(failed(Error::invalid("this method needs no call"))),
        Err(error) => Box::new(failed(error)),
    }
}

/// Runs the method that a request names and writes its response.
pub(crate) fn run(request: &mut Arguments<'_>, reply: &mut Reply<'_>) -> Result<()> {
    caught(|| match find(request.str()?, request)? {
        Method::Now(response) => {
            response(reply);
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
        "Stm" | "StmRun" => stm::method(name, request)?,
        "Watch" => watch::method(name, request)?,
        "Cache" => cache::method(name, request)?,
        "Session" => session::method(name, request)?,
        "Guard" => guard::method(name, request)?,
        "Job" | "JobRun" => job::method(name, request)?,
        "Queue" => queue::method(name, request)?,
        "Election" => election::method(name, request)?,
        "Registry" | "Registration" => registry::method(name, request)?,
        "Resolver" => registry::resolver_method(name, request)?,
        "Check" => check::method(name, request)?,
        "Server" => server::method(name, request)?,
        "Threads" => threads::method(name),
        "Objects" if name == "Objects.count" => Some(Method::now(objects::count())),
        _ => None,
    };
    found.ok_or_else(|| Error::invalid(format!("there is no method {name}")))
}
