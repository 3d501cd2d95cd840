//! Reader-writer locks, semaphores, barriers and queues.

use keystead_facade::{Client, Result, arguments};

use crate::arguments::Arguments;
use crate::lock::owner;
use crate::method::Method;

pub(crate) fn rwlock_method(method: &str, args: &mut Arguments<'_>) -> Result<Option<Method>> {
    let (client, name): (Client, _) = (args.object()?, args.name()?);
    let (session, ttl) = owner(args)?;
    let rwlock = client.rwlock(name, session, ttl);
    Ok(Some(match method {
        "RwLock.read" => rwlock.read(args.limit()?).into(),
        "RwLock.tryRead" => rwlock.try_read().into(),
        "RwLock.write" => rwlock.write(args.limit()?).into(),
        "RwLock.tryWrite" => rwlock.try_write().into(),
        _ => return Ok(None),
    }))
}

pub(crate) fn semaphore_method(method: &str, args: &mut Arguments<'_>) -> Result<Option<Method>> {
    let (client, name): (Client, _) = (args.object()?, args.name()?);
    let (session, ttl) = owner(args)?;
    let permits = arguments::permits(args.long()?)?;
    let semaphore = client.semaphore(name, permits, session, ttl);
    Ok(Some(match method {
        "Semaphore.acquire" => semaphore.acquire(args.limit()?).into(),
        "Semaphore.tryAcquire" => semaphore.try_acquire().into(),
        _ => return Ok(None),
    }))
}

pub(crate) fn barrier_method(method: &str, args: &mut Arguments<'_>) -> Result<Option<Method>> {
    let client: Client = args.object()?;
    let barrier = client.barrier(args.name()?);
    Ok(Some(match method {
        "Barrier.hold" => barrier.hold().into(),
        "Barrier.release" => barrier.release().into(),
        "Barrier.wait" => barrier.wait(args.limit()?).into(),
        _ => return Ok(None),
    }))
}

pub(crate) fn queue_method(method: &str, args: &mut Arguments<'_>) -> Result<Option<Method>> {
    let client: Client = args.object()?;
    let queue = client.queue(args.name()?);
    Ok(Some(match method {
        "Queue.enqueue" => queue.enqueue(args.bytes()?).into(),
        "Queue.dequeue" => queue.dequeue(args.limit()?).into(),
        _ => return Ok(None),
    }))
}
