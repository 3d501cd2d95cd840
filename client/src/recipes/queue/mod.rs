//! A queue of items below a prefix, in the order in which they were written. `layout` defines its
//! keys, and `store` changes them. Each call is a `consumer`. Its client's `dispatcher` uses
//! `search` to find free items, and waits in the `line` if there are other clients. The call gets
//! an `item`. `inspection` serves operators.

mod consumer;
mod dispatcher;
pub(crate) mod inspection;
pub(crate) mod item;
mod layout;
mod line;
mod mirror;
mod search;
mod store;
mod view;

use std::num::NonZeroU32;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;

use crate::client::Client;
use crate::lease::session::Session;
use crate::lease::session_source::SessionSource;
use crate::time_limit::TimeLimit;
use crate::txn::swap::{Change, Expected, Swap};
use crate::types::error::{Error, Kind, Outcome, Result};
use consumer::consume;
use dispatcher::Offer;
use inspection::QueueStatus;
use item::{ClaimedItem, Delivery};
use layout::Layout;
use store::{Fate, Store, prevents_claims};

/// A named queue, compatible with Go's `recipes.Queue`. [`Queue::claim`] delivers each item at
/// least once, and [`Queue::dequeue`] hands it to one caller for good.
///
/// ```no_run
/// # async fn example(client: keystead_client::Client) -> keystead_client::Result<()> {
/// # use std::{num::NonZeroU32, time::Duration};
/// let five = NonZeroU32::new(5).expect("five is not zero");
/// let jobs = client.queue("queues/jobs").with_max_attempts(five);
/// jobs.enqueue("job 1").await?;
/// loop {
///     let job = jobs.claim().await?; // waits through an outage
///     let ended = match std::fs::write(job.id(), job.value()) {
///         Ok(()) => job.ack().await,
///         Err(_) => job.retry(Duration::from_secs(30)).await,
///     };
///     if let Err(error) = ended {
///         eprintln!("{} may be delivered again: {error}", job.id());
///     }
/// }
/// # }
/// ```
///
/// The claims of `queues/jobs` are stored below `queues/#claims/jobs/`. Before any consumer uses
/// [`Queue::claim`], every consumer must be a client of this release or later that may read them.
/// Other consumers, including Go's, take claimed items.
#[derive(Clone)]
#[must_use = "this only names the queue, and makes no call"]
pub struct Queue(Store);

debug_fields!(Queue, |it| layout: it.0.layout);

impl Client {
    /// Returns a queue by name, without a call to the server. By default its claims use the session
    /// with a TTL of ten seconds that this client shares between its locks.
    pub fn queue(&self, name: impl Into<Bytes>) -> Queue {
        Queue(Store {
            client: self.clone(),
            layout: Layout::of(&name.into()),
            session_source: SessionSource::default(),
            max_attempts: None,
            dead_letters: None,
        })
    }
}

impl Queue {
    /// The same queue, with claims held through the client's shared session with this TTL. If a
    /// consumer dies, its item returns after this time.
    pub fn with_ttl(mut self, ttl: Duration) -> Queue {
        self.0.session_source = SessionSource::Shared(ttl);
        self
    }

    /// The same queue, with claims held through `session`.
    pub fn with_session(mut self, session: &Session) -> Queue {
        self.0.session_source = SessionSource::Own(Box::new(session.clone()));
        self
    }

    /// The same queue, whose [`Queue::claim`] delivers an item at most this many times. After that
    /// the item moves atomically to the dead-letter queue, which is an ordinary queue:
    /// `queues/#dead/jobs` for `queues/jobs`. If the item is too large or the user may not write
    /// there, it is delayed by an hour instead, with a warning.
    pub fn with_max_attempts(mut self, attempts: NonZeroU32) -> Queue {
        self.0.max_attempts = Some(attempts);
        self
    }

    /// The same queue, with another dead-letter queue for [`Queue::with_max_attempts`].
    pub fn with_dead_letter(mut self, name: impl Into<Bytes>) -> Queue {
        self.0.dead_letters = Some(Layout::of(&name.into()));
        self
    }

    /// The number of items, including those that are claimed or wait for a retry.
    ///
    /// # Errors
    /// See [`Client::range`].
    #[doc(alias = "len")]
    pub async fn length(&self) -> Result<u64> {
        inspection::length(&self.0.client.for_bulk_call(), &self.0.layout).await
    }

    /// Counts the items in each state, and lists the claims. It reads the keys of all items.
    ///
    /// # Errors
    /// `PermissionDenied`: the user may not read the items, the claims or the dead letters.
    pub async fn status(&self) -> Result<QueueStatus> {
        self.check_is_not_own_dead_letter()?;
        inspection::status(&self.0).await
    }

    /// Ends the claim or the delay of the item with this id at once, and returns whether it had
    /// one. Its consumer loses the claim, but may still be working on the item.
    ///
    /// # Errors
    /// `InvalidArgument`: `id` does not have the form of an id. Otherwise see [`Client::txn`].
    pub async fn force_release(&self, id: &str) -> Result<bool> {
        inspection::force_release(&self.0, id).await
    }

    /// Appends the unclaimed dead letters to this queue in their order, and returns how many. Each
    /// move is atomic. An item gets a new id, and all its attempts again.
    ///
    /// # Errors
    /// See [`Client::txn`]. Some items may have moved, and another call moves the rest.
    pub async fn redrive(&self) -> Result<u64> {
        self.check_is_not_own_dead_letter()?;
        inspection::redrive(&self.0).await
    }

    /// Appends an item.
    ///
    /// # Errors
    /// See [`Client::txn`]. With the outcome `Unknown` the item may have been added, so repeating
    /// the call may add it twice.
    pub async fn enqueue(&self, item: impl Into<Bytes>) -> Result<()> {
        let (client, item) = (self.0.client.for_one_call(), item.into());
        loop {
            let swap = Swap {
                key: self.0.layout.fresh_key(),
                expected: Expected::Missing,
                change: Change::Put(item.clone()),
            };
            if client.compare_and_swap(swap).await?.succeeded {
                return Ok(());
            }
        }
    }

    /// Claims the first unclaimed item, and waits for one if necessary. The item returns to its
    /// place in the queue unless it is [acknowledged](ClaimedItem::ack). Transient failures are
    /// retried, and dropping the future loses nothing.
    ///
    /// # Errors
    /// `PermissionDenied`: the user may not read and write the items or the claims.
    /// `LeaseNotFound`: the session of [`Queue::with_session`] was lost. `InvalidArgument`: the
    /// dead-letter queue is this queue, or was given without a maximum of attempts.
    pub async fn claim(&self) -> Result<ClaimedItem> {
        waited(self.claim_until(TimeLimit::NONE).await?)
    }

    /// Like [`Queue::claim`], but waits at most `limit`. Returns `None` only if the cluster then
    /// confirms that no unclaimed item exists, which may take up to three more seconds. A limit of
    /// zero does not wait for an item. The call takes longer only while items are free and other
    /// consumers win every race for them.
    ///
    /// # Errors
    /// `Unavailable`: the cluster did not respond in time, so the queue may have items. Otherwise
    /// see [`Queue::claim`].
    pub async fn claim_within(&self, limit: Duration) -> Result<Option<ClaimedItem>> {
        let limit = TimeLimit::after_or_once(limit, &self.0.client);
        self.claim_until(limit).await
    }

    /// Removes and returns the first unclaimed item, and waits for one if necessary. Transient
    /// failures are retried. If the future is dropped after the removal, the item is appended to
    /// the queue again.
    ///
    /// After a timeout or a cancellation, the item is returned only if the client stays open and
    /// reaches the cluster again. It is also lost with the process that has removed it.
    /// [`Queue::claim`] has neither risk. An item is delivered twice only after a lost response,
    /// and only if the client is also disconnected for its TTL or may not write claims.
    ///
    /// # Errors
    /// `PermissionDenied`: the user may not read and write the items.
    pub async fn dequeue(&self) -> Result<Bytes> {
        waited(self.delivery(None).await?).map(Delivery::accept)
    }

    /// Like [`Queue::dequeue`], with a time limit as for [`Queue::claim_within`].
    ///
    /// # Errors
    /// `Unavailable`: the cluster did not respond in time, so the queue may have items. With the
    /// outcome `Unknown` an item may have been removed, which the client returns in the background.
    /// Otherwise see [`Queue::dequeue`].
    pub async fn dequeue_within(&self, limit: Duration) -> Result<Option<Bytes>> {
        Ok(self.delivery(Some(limit)).await?.map(Delivery::accept))
    }

    /// Like [`Queue::dequeue_within`], for a wrapper whose own caller may be cancelled before it
    /// gets the result.
    ///
    /// # Errors
    /// See [`Queue::dequeue_within`].
    #[doc(hidden)]
    pub async fn delivery(&self, limit: Option<Duration>) -> Result<Option<Delivery>> {
        let client = &self.0.client;
        let limit = limit.map_or(TimeLimit::NONE, |it| TimeLimit::after_or_once(it, client));
        let is_unsettled = &AtomicBool::new(false);
        let take = |offer| async move {
            let take = || self.take(&offer, is_unsettled);
            self.0.repeat(limit, take).await
        };

        match Box::pin(consume(&self.0, limit, false, take)).await {
            Err(error) if error.kind == Kind::Unavailable && failpoint!(OutageAsEmpty) => Ok(None),
            Err(error) if is_unsettled.load(Ordering::Relaxed) => Err(Error {
                outcome: Outcome::Unknown,
                retryable: false,
                ..error
            }),
            result => result,
        }
    }

    async fn claim_until(&self, limit: TimeLimit) -> Result<Option<ClaimedItem>> {
        if self.0.dead_letters.is_some() && self.0.max_attempts.is_none() {
            return Err(Error::invalid(
                "a dead-letter queue needs a maximum of attempts",
            ));
        }
        self.check_is_not_own_dead_letter()?;

        let claim = |offer| self.claim_offer(offer, limit);
        Box::pin(consume(&self.0, limit, true, claim)).await
    }

    /// `None` if another consumer was faster, or if the item has no attempt left.
    async fn claim_offer(&self, offer: Offer, limit: TimeLimit) -> Result<Option<ClaimedItem>> {
        let claim = || ClaimedItem::claim(&self.0, &offer);
        let Some(item) = self.0.repeat(limit, claim).await? else {
            return Ok(None);
        };
        if self.0.allows(item.deliveries()) {
            item.set_delivered(true);
            return Ok(Some(item));
        }

        // The consumer of the last attempt crashed, or released the item.
        match self.0.repeat(limit, || item.finish(Fate::DeadLetter)).await {
            Err(error) if error.kind != Kind::LockLost => Err(error),
            _ => Ok(None),
        }
    }

    fn check_is_not_own_dead_letter(&self) -> Result<()> {
        match &self.0.dead_letters {
            Some(queue) if *queue == self.0.layout => Err(Error::invalid(
                "a queue cannot be its own dead-letter queue",
            )),
            _ => Ok(()),
        }
    }

    /// Removes an item, with a claim if possible. `None` if another consumer was faster.
    async fn take(&self, offer: &Offer, is_unsettled: &AtomicBool) -> Result<Option<Delivery>> {
        if offer.reads_claims {
            let redemption = offer.redemption.as_ref();
            match self.0.claim(&offer.item, redemption, false).await {
                Ok(Some(claim)) => {
                    return Delivery::remove(&self.0, claim.item, Some(claim.guard), is_unsettled)
                        .await;
                }
                Ok(None) => return Ok(None),
                Err(error) if prevents_claims(&error) => {}
                Err(error) => return Err(error),
            }
        }
        match self.0.read(&offer.item).await? {
            Some(item) => Delivery::remove(&self.0, item, None, is_unsettled).await,
            None => Ok(None),
        }
    }
}

fn waited<T>(item: Option<T>) -> Result<T> {
    item.ok_or_else(|| Error::invalid_response("a waiting request returned without an item"))
}
