//! A queue of items below a prefix, in the order in which they were written. `layout` defines its keys, `store` makes
//! the requests, and `item` has what a consumer gets.

pub(crate) mod item;
mod layout;
mod store;

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use keystead_proto::mvccpb::KeyValue;

use crate::client::Client;
use crate::error::{Error, Kind, Outcome, Result};
use crate::lease::session::Session;
use crate::lease::session_source::SessionSource;
use crate::time_limit::TimeLimit;
use crate::txn::swap::{Change, Expected, Swap};
use item::{ClaimedItem, Delivery};
use layout::Layout;
use store::{Front, Store, prevents_claims};

const QUESTION: &str = "the queue is empty";

/// A named queue, compatible with Go's `recipes.Queue`. [`Queue::claim`] delivers each item at least once, and
/// [`Queue::dequeue`] hands it to one caller for good.
///
/// ```no_run
/// # async fn example(client: keystead_client::Client) -> keystead_client::Result<()> {
/// let jobs = client.queue("queues/jobs");
/// jobs.enqueue("job 1").await?;
/// let job = jobs.claim().await?;
/// println!("processing {:?}", job.value());
/// job.ack().await?;
/// # Ok(())
/// # }
/// ```
///
/// The claims of `queues/jobs` are stored below `queues/#claims/jobs/`. Before any consumer uses [`Queue::claim`], every
/// consumer must be a client of this release or later that may read them. Other consumers, including Go's, take claimed
/// items.
#[derive(Clone)]
pub struct Queue(Store);

impl Client {
    /// Returns a queue by name, without a call to the server. By default its claims use the session with a TTL of ten
    /// seconds that this client shares between its locks.
    pub fn queue(&self, name: impl Into<Bytes>) -> Queue {
        Queue(Store {
            client: self.clone(),
            layout: Layout::of(&name.into()),
            session_source: SessionSource::default(),
        })
    }
}

impl Queue {
    /// The same queue, with claims held through the client's shared session with this TTL. If a consumer dies, its item
    /// returns after this time.
    pub fn with_ttl(mut self, ttl: Duration) -> Queue {
        self.0.session_source = SessionSource::Shared(ttl);
        self
    }

    /// The same queue, with claims held through `session`.
    pub fn with_session(mut self, session: &Session) -> Queue {
        self.0.session_source = SessionSource::Own(session.clone());
        self
    }

    /// Appends an item.
    ///
    /// # Errors
    /// See [`Client::txn`]. With the outcome `Unknown` the item may have been added, so repeating the call may add it
    /// twice.
    pub async fn enqueue(&self, item: impl Into<Bytes>) -> Result<()> {
        let item = item.into();
        loop {
            let swap = Swap {
                key: self.0.layout.fresh_key(),
                expected: Expected::Missing,
                change: Change::Put(item.clone()),
            };
            if self.0.client.compare_and_swap(swap).await?.succeeded {
                return Ok(());
            }
        }
    }

    /// Claims the first unclaimed item, and waits for one if necessary. The item returns to its place in the queue
    /// unless it is [acknowledged](ClaimedItem::ack). Transient failures are retried, and dropping the future loses
    /// nothing.
    ///
    /// # Errors
    /// `PermissionDenied`: the user may not read and write the items and the claims. `LeaseNotFound`: the session of
    /// [`Queue::with_session`] was lost.
    pub async fn claim(&self) -> Result<ClaimedItem> {
        waited(self.claim_until(TimeLimit::NONE).await?)
    }

    /// Like [`Queue::claim`], but waits at most `limit`. Returns `None` only if the cluster then confirms that no
    /// unclaimed item exists, which may take up to three more seconds. A limit of zero does not wait for an item.
    ///
    /// # Errors
    /// `Unavailable`: the cluster did not respond in time, so the queue may have items. Otherwise see [`Queue::claim`].
    pub async fn claim_within(&self, limit: Duration) -> Result<Option<ClaimedItem>> {
        let limit = TimeLimit::after_or_once(limit, &self.0.client);
        self.claim_until(limit).await
    }

    /// Removes and returns the first unclaimed item, and waits for one if necessary. Transient failures are retried. If
    /// the future is dropped after the removal, the item is appended to the queue again.
    ///
    /// After a timeout or a cancellation, the item is returned only if the client stays open and reaches the cluster
    /// again. It is also lost with the process that has removed it. [`Queue::claim`] has neither risk. An item is
    /// delivered twice only after a lost response, and only if the client is also disconnected for its TTL or may not
    /// write claims.
    ///
    /// # Errors
    /// `PermissionDenied`: the user may not read and write the items.
    pub async fn dequeue(&self) -> Result<Bytes> {
        waited(self.delivery(None).await?).map(Delivery::accept)
    }

    /// Like [`Queue::dequeue`], with a time limit as for [`Queue::claim_within`].
    ///
    /// # Errors
    /// `Unavailable`: the cluster did not respond in time, so the queue may have items. With the outcome `Unknown` an
    /// item may have been removed, which the client returns in the background. Otherwise see [`Queue::dequeue`].
    pub async fn dequeue_within(&self, limit: Duration) -> Result<Option<Bytes>> {
        Ok(self.delivery(Some(limit)).await?.map(Delivery::accept))
    }

    /// Like [`Queue::dequeue_within`], for a wrapper whose own caller may be cancelled before it gets the result.
    ///
    /// # Errors
    /// See [`Queue::dequeue_within`].
    pub async fn delivery(&self, limit: Option<Duration>) -> Result<Option<Delivery>> {
        let client = &self.0.client;
        let limit = limit.map_or(TimeLimit::NONE, |it| TimeLimit::after_or_once(it, client));
        let is_unsettled = &AtomicBool::new(false);
        let step = || async move {
            let is_last = limit.has_passed();
            let front = match self.0.front(true).await {
                Err(error) if error.kind == Kind::PermissionDenied => {
                    let front = self.0.front(false).await?;
                    warn_of_unreadable_claims(&error);
                    front
                }
                front => front?,
            };
            match &front.item {
                Some(item) => {
                    let taken = self.take(item, front.with_claims, is_unsettled).await?;
                    Ok(taken.map(Some))
                }
                None => self.when_empty(&front, limit, is_last).await,
            }
        };
        match Box::pin(limit.repeat(client, QUESTION, step)).await {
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
        let step = || async move {
            let is_last = limit.has_passed();
            let front = self.0.front(true).await?;
            let Some(item) = &front.item else {
                return self.when_empty(&front, limit, is_last).await;
            };
            let (store, claimed) = (self.0.clone(), self.0.claim(item).await?);
            Ok(claimed.map(|(item, claim)| Some(ClaimedItem { store, item, claim })))
        };
        Box::pin(limit.repeat(&self.0.client, QUESTION, step)).await
    }

    /// Removes `item`, with a claim if possible. `None` if another consumer was faster.
    async fn take(
        &self,
        item: &KeyValue,
        with_claim: bool,
        is_unsettled: &AtomicBool,
    ) -> Result<Option<Delivery>> {
        if with_claim {
            match self.0.claim(item).await {
                Ok(Some((item, claim))) => {
                    return Delivery::remove(&self.0, item, Some(claim), is_unsettled).await;
                }
                Ok(None) => return Ok(None),
                Err(error) if prevents_claims(&error) => {}
                Err(error) => return Err(error),
            }
        }
        match self.0.read(item).await? {
            Some(item) => Delivery::remove(&self.0, item, None, is_unsettled).await,
            None => Ok(None),
        }
    }

    /// Ends the wait without an item if `front` was read after the limit. Otherwise waits until it must be read again.
    async fn when_empty<T>(
        &self,
        front: &Front,
        limit: TimeLimit,
        is_last: bool,
    ) -> Result<Option<Option<T>>> {
        if is_last {
            return Ok(Some(None));
        }
        tokio::select! {
            biased;
            () = limit.passed() => Ok(None),
            changed = self.0.changed(front) => changed.map(|()| None),
        }
    }
}

/// Warns once per process, because every `dequeue` of such a user gets here.
fn warn_of_unreadable_claims(error: &Error) {
    static HAS_WARNED: AtomicBool = AtomicBool::new(false);
    if !HAS_WARNED.swap(true, Ordering::Relaxed) {
        tracing::warn!(%error, "this user may not read the claims of a queue, so dequeue can take items that other consumers have claimed");
    }
}

fn waited<T>(item: Option<T>) -> Result<T> {
    item.ok_or_else(|| Error::invalid_response("a waiting request returned without an item"))
}
