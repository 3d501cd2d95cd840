//! Locks, and the guard of a held lock or leadership.

use std::time::Duration;

use keystead_facade::{Client, Guard, Lock, Result, Session, arguments};

use crate::arguments::Arguments;
use crate::kv::put;
use crate::method::Method;
use crate::reply::{Answer, Reply};
use crate::txn::txn;

impl Answer for Guard {
    fn write(&self, reply: &mut Reply<'_>) {
        reply.object(self.clone());
        reply.long(self.fencing_token());
        reply.bytes(self.key());
        reply.long(self.lease());
    }
}

/// The owner of a lock: a session, or the client's shared session with a TTL.
pub(crate) fn owner(args: &mut Arguments<'_>) -> Result<(Option<Session>, Option<Duration>)> {
    let session = args.optional(Arguments::object)?;
    let ttl = args.limit()?.map(arguments::ttl).transpose()?;
    Ok(arguments::owner(session, ttl)?)
}

fn lock(args: &mut Arguments<'_>) -> Result<Lock> {
    let (client, name): (Client, _) = (args.object()?, args.name()?);
    let (session, ttl) = owner(args)?;
    Ok(client.lock(name, session, ttl))
}

pub(crate) fn method(method: &str, args: &mut Arguments<'_>) -> Result<Option<Method>> {
    let lock = lock(args)?;
    Ok(Some(match method {
        "Lock.lock" => lock.lock(args.limit()?).into(),
        "Lock.tryLock" => lock.try_lock().into(),
        _ => return Ok(None),
    }))
}

pub(crate) fn guard_method(method: &str, args: &mut Arguments<'_>) -> Result<Option<Method>> {
    let guard: Guard = args.object()?;
    Ok(Some(match method {
        "Guard.state" => Method::now(guard.state()),
        "Guard.check" => {
            guard.check()?;
            Method::done()
        }
        "Guard.lost" => guard.lost(args.limit()?).into(),
        "Guard.put" => guard.put(put(args)?).into(),
        "Guard.txn" => guard.txn(txn(args)?).into(),
        "Guard.proclaim" => guard.proclaim(args.bytes()?).into(),
        "Guard.release" => guard.release().into(),
        _ => return Ok(None),
    }))
}
