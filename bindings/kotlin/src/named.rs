//! Reads the objects that a name stands for. Kotlin holds no handle for them: each request
//! describes its object anew.

use std::time::Duration;

use keystead_facade::{
    Barrier, Bytes, Client, Election, Lock, Queue, Result, RwLock, Semaphore, Session, arguments,
};

use crate::arguments::Arguments;

pub(crate) fn lock(args: &mut Arguments<'_>) -> Result<Lock> {
    let (client, name, (session, ttl)) = owned(args)?;
    Ok(client.lock(name, session, ttl))
}

pub(crate) fn rwlock(args: &mut Arguments<'_>) -> Result<RwLock> {
    let (client, name, (session, ttl)) = owned(args)?;
    Ok(client.rwlock(name, session, ttl))
}

pub(crate) fn semaphore(args: &mut Arguments<'_>) -> Result<Semaphore> {
    let (client, name, (session, ttl)) = owned(args)?;
    let permits = arguments::permits(args.long()?)?;
    Ok(client.semaphore(name, permits, session, ttl))
}

pub(crate) fn election(args: &mut Arguments<'_>) -> Result<Election> {
    let (client, name, (session, ttl)) = owned(args)?;
    Ok(client.election(name, session, ttl))
}

pub(crate) fn barrier(args: &mut Arguments<'_>) -> Result<Barrier> {
    Ok(args.object::<Client>()?.barrier(args.name()?))
}

pub(crate) fn queue(args: &mut Arguments<'_>) -> Result<Queue> {
    Ok(args.object::<Client>()?.queue(args.name()?))
}

/// A session, or the TTL of the client's shared session.
type Owner = (Option<Session>, Option<Duration>);

pub(crate) fn owned(args: &mut Arguments<'_>) -> Result<(Client, Bytes, Owner)> {
    let (client, name) = (args.object()?, args.name()?);
    let session = args.optional(Arguments::object)?;
    let owner = arguments::owner(session, args.optional(Arguments::ttl)?)?;
    Ok((client, name, owner))
}
