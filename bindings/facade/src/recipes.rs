//! Reader-writer locks, semaphores, barriers and queues.

use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;

use keystead_client as client;
use keystead_client::bytes::Bytes;
use keystead_client::mutex::Mutex;

use crate::call::Call;
use crate::client::Client;
use crate::error::{Error, Result};
use crate::fork::ProcessLocal;
use crate::lock::{Guard, Held, SessionChoice, blocked, held_if_free, with_session_choice};
use crate::session::Session;

/// A reader-writer lock by name.
#[derive(Clone)]
pub struct RwLock {
    client: Client,
    name: Bytes,
    by: SessionChoice,
}

/// A semaphore by name.
#[derive(Clone)]
pub struct Semaphore {
    client: Client,
    name: Bytes,
    permits: NonZeroU32,
    by: SessionChoice,
}

/// A barrier by name.
#[derive(Clone)]
pub struct Barrier {
    client: Client,
    name: Bytes,
}

/// A queue by name.
#[derive(Clone)]
pub struct Queue {
    client: Client,
    name: Bytes,
    max_attempts: Option<NonZeroU32>,
    dead_letter: Option<Bytes>,
}

impl Client {
    /// A reader-writer lock by name. Sends no request.
    pub fn rwlock(&self, name: Bytes, session: Option<Session>, ttl: Option<Duration>) -> RwLock {
        RwLock {
            client: self.clone(),
            name,
            by: SessionChoice::new(session, ttl),
        }
    }

    /// A semaphore by name with a number of permits. Sends no request.
    pub fn semaphore(
        &self,
        name: Bytes,
        permits: NonZeroU32,
        session: Option<Session>,
        ttl: Option<Duration>,
    ) -> Semaphore {
        Semaphore {
            client: self.clone(),
            name,
            permits,
            by: SessionChoice::new(session, ttl),
        }
    }

    /// A barrier by name. Sends no request.
    pub fn barrier(&self, name: Bytes) -> Barrier {
        Barrier {
            client: self.clone(),
            name,
        }
    }

    /// A queue by name. Sends no request.
    pub fn queue(&self, name: Bytes) -> Queue {
        Queue {
            client: self.clone(),
            name,
            max_attempts: None,
            dead_letter: None,
        }
    }
}

impl RwLock {
    /// The lock's name.
    pub fn name(&self) -> &Bytes {
        &self.name
    }

    /// Waits for the lock and takes it for reading, which other readers may do at the same time.
    ///
    /// # Errors
    /// `LockTimeout`: a writer held it for all of `limit`. A limit of zero tries once, without
    /// waiting.
    pub fn read(&self, limit: Option<Duration>) -> Call<Guard> {
        let this = self.clone();
        Call::new(async move {
            let rwlock = this.get()?;
            let guard = match limit {
                None => Some(rwlock.read().await?),
                Some(Duration::ZERO) => rwlock.try_read().await?,
                Some(limit) => rwlock.try_read_for(limit).await?,
            };
            held_if_free(&this.client, guard)
                .ok_or_else(|| blocked(&this.client, &this.name, limit))
        })
    }

    /// Takes the lock for reading if no writer holds it.
    pub fn try_read(&self) -> Call<Option<Guard>> {
        let this = self.clone();
        Call::new(async move { Ok(held_if_free(&this.client, this.get()?.try_read().await?)) })
    }

    /// Waits for the lock and takes it for writing.
    ///
    /// # Errors
    /// `LockTimeout`: it was not free within `limit`. A limit of zero tries once, without waiting.
    pub fn write(&self, limit: Option<Duration>) -> Call<Guard> {
        let this = self.clone();
        Call::new(async move {
            let rwlock = this.get()?;
            let guard = match limit {
                None => Some(rwlock.write().await?),
                Some(Duration::ZERO) => rwlock.try_write().await?,
                Some(limit) => rwlock.try_write_for(limit).await?,
            };
            held_if_free(&this.client, guard)
                .ok_or_else(|| blocked(&this.client, &this.name, limit))
        })
    }

    /// Takes the lock for writing if it is free.
    pub fn try_write(&self) -> Call<Option<Guard>> {
        let this = self.clone();
        Call::new(async move { Ok(held_if_free(&this.client, this.get()?.try_write().await?)) })
    }

    fn get(&self) -> Result<client::RwLock> {
        let rwlock = self.client.get()?.rwlock(self.name.clone());
        Ok(with_session_choice!(rwlock, &self.by))
    }
}

impl Semaphore {
    /// The semaphore's name.
    pub fn name(&self) -> &Bytes {
        &self.name
    }

    /// Waits for a permit and takes it.
    ///
    /// # Errors
    /// `LockTimeout`: no permit was free within `limit`. A limit of zero tries once, without
    /// waiting.
    pub fn acquire(&self, limit: Option<Duration>) -> Call<Guard> {
        let this = self.clone();
        Call::new(async move {
            let semaphore = this.get()?;
            let guard = match limit {
                None => Some(semaphore.acquire().await?),
                Some(Duration::ZERO) => semaphore.try_acquire().await?,
                Some(limit) => semaphore.try_acquire_for(limit).await?,
            };
            held_if_free(&this.client, guard)
                .ok_or_else(|| blocked(&this.client, &this.name, limit))
        })
    }

    /// Takes a permit if one is free.
    pub fn try_acquire(&self) -> Call<Option<Guard>> {
        let this = self.clone();
        Call::new(async move { Ok(held_if_free(&this.client, this.get()?.try_acquire().await?)) })
    }

    fn get(&self) -> Result<client::Semaphore> {
        let client = self.client.get()?;
        let semaphore = client.semaphore(self.name.clone(), self.permits);
        Ok(with_session_choice!(semaphore, &self.by))
    }
}

impl Barrier {
    /// The barrier's name.
    pub fn name(&self) -> &Bytes {
        &self.name
    }

    /// Closes the barrier, so that waiters block. True if it was open.
    pub fn hold(&self) -> Call<bool> {
        let name = self.name.clone();
        self.client
            .call(|client| async move { client.barrier(name).hold().await })
    }

    /// Opens the barrier and lets all waiters continue. True if it was closed.
    pub fn release(&self) -> Call<bool> {
        let name = self.name.clone();
        self.client
            .call(|client| async move { client.barrier(name).release().await })
    }

    /// Waits until the barrier is released. A limit of zero only checks.
    ///
    /// # Errors
    /// `DeadlineExceeded`: it was still held after `limit`. `Unavailable`: the cluster did not
    /// respond.
    pub fn wait(&self, limit: Option<Duration>) -> Call<()> {
        let this = self.clone();
        Call::new(async move {
            let barrier = this.client.get()?.barrier(this.name);
            match limit {
                None => Ok(barrier.wait().await?),
                Some(limit) if barrier.wait_within(limit).await? => Ok(()),
                Some(limit) => Err(Error::deadline_exceeded(format!(
                    "the barrier was not released within {limit:?}"
                ))),
            }
        })
    }
}

impl Queue {
    /// The queue's name.
    pub fn name(&self) -> &Bytes {
        &self.name
    }

    /// The same queue, whose claims move an item to a dead-letter queue after `max_attempts`
    /// deliveries.
    pub fn with_attempts(
        self,
        max_attempts: Option<NonZeroU32>,
        dead_letter: Option<Bytes>,
    ) -> Queue {
        Queue {
            max_attempts,
            dead_letter,
            ..self
        }
    }

    /// The number of items, including those that are claimed or wait for a retry.
    pub fn length(&self) -> Call<i64> {
        let name = self.name.clone();
        self.client
            .call(|client| async move { client.queue(name).length().await.map(u64::cast_signed) })
    }

    /// Adds an item to the end of the queue.
    pub fn enqueue(&self, item: Bytes) -> Call<()> {
        let name = self.name.clone();
        self.client
            .call(|client| async move { client.queue(name).enqueue(item).await })
    }

    /// Removes the first unclaimed item, and waits for one if necessary. A limit of zero does not
    /// wait. A timeout or a cancellation loses no item if the client stays open and reaches the
    /// cluster again. `claim` has no such condition.
    ///
    /// # Errors
    /// `DeadlineExceeded`: the queue was empty after `limit`. `Unavailable`: the cluster did not
    /// respond.
    pub fn dequeue(&self, limit: Option<Duration>) -> Call<Delivery> {
        let this = self.clone();
        Call::new(async move {
            let delivery = this.client.get()?.queue(this.name).delivery(limit).await?;
            let delivery = delivery.ok_or_else(|| empty(limit))?;
            Ok(Delivery {
                item: delivery.value().clone(),
                pending: Arc::new(ProcessLocal::new(Mutex::new(Some(delivery)))),
            })
        })
    }

    /// Claims the first unclaimed item with `session`, or with the client's shared session of this
    /// `ttl`. The item returns to the queue unless the guard [acknowledges](Guard::ack) it. The
    /// binding must [report its delivery](Guard::set_delivered).
    ///
    /// # Errors
    /// See [`Queue::dequeue`].
    pub fn claim(
        &self,
        session: Option<Session>,
        ttl: Option<Duration>,
        limit: Option<Duration>,
    ) -> Call<Guard> {
        let (this, by) = (self.clone(), SessionChoice::new(session, ttl));
        Call::new(async move {
            let mut queue = with_session_choice!(this.client.get()?.queue(this.name), &by);
            if let Some(attempts) = this.max_attempts {
                queue = queue.with_max_attempts(attempts);
            }
            if let Some(name) = this.dead_letter {
                queue = queue.with_dead_letter(name);
            }
            let item = match limit {
                None => queue.claim().await?,
                Some(within) => queue
                    .claim_within(within)
                    .await?
                    .ok_or_else(|| empty(limit))?,
            };
            item.set_delivered(false);
            Ok(Guard::new(&this.client, Held::Item(Box::new(item))))
        })
    }
}

fn empty(limit: Option<Duration>) -> Error {
    Error::deadline_exceeded(format!("no item within {:?}", limit.unwrap_or_default()))
}

/// A dequeued item. A cancellation can cross a call's result, so the binding accepts it only when
/// the result can no longer be dropped. Dropping the last clone before that returns the item to its
/// queue.
#[derive(Clone)]
pub struct Delivery {
    item: Bytes,
    pending: Arc<ProcessLocal<Mutex<Option<client::Delivery>>>>,
}

impl Delivery {
    /// The item.
    pub fn item(&self) -> &Bytes {
        &self.item
    }

    /// Keeps the item for good, and returns it.
    pub fn accept(&self) -> Bytes {
        let pending = self.pending.get().and_then(|it| it.lock().take());
        pending.map_or_else(|| self.item.clone(), client::Delivery::accept)
    }
}
