//! The two forms in which a consumer gets an item: claimed, so that it is still in the store, or
//! removed and on its way to the caller. Dropping either returns the item to the queue.

use std::ops::Deref;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use keystead_proto::mvccpb::KeyValue;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tonic::Code;

use super::dispatcher::Offer;
use super::store::{Claim, Fate, Store};
use crate::engine::channel::closed;
use crate::engine::session::task::Obligation;
use crate::lock::guard::Guard;
use crate::lock::queue_entry::lost;
use crate::types::error::{Error, Kind, Outcome, Result};
use crate::types::mutex::Mutex;

/// An item that this consumer has [claimed](crate::Queue::claim). It stays in the queue, hidden
/// from other consumers, until it is acknowledged. It becomes available again if this value is
/// dropped or its session is lost.
///
/// The claim is a lock on the item: see [`Guard`] for guarded writes and for the notification of
/// its loss.
#[must_use = "an item that is dropped without `ack` returns to its queue"]
pub struct ClaimedItem {
    store: Store,
    item: KeyValue,
    claim: Guard,
    id: String,
    deliveries: u64,
    /// Set until the item reaches the application. A shutdown waits for its refund.
    undelivered: Mutex<Option<Obligation>>,
}

debug_fields!(ClaimedItem, |it| id: it.id, deliveries: it.deliveries);

impl ClaimedItem {
    /// Claims an item in a task of its own, so that the attempt is refunded if the caller is
    /// cancelled. `None` if another consumer was faster.
    pub(super) async fn claim(store: &Store, offer: &Offer) -> Result<Option<ClaimedItem>> {
        // Without a session nothing is written, so a shutdown need not wait for this.
        let _session = store.session_source.handle(&store.client).await?;

        let (reply, claimed) = oneshot::channel();
        let (own, item, redemption) = (store.clone(), offer.item.clone(), offer.redemption.clone());
        settle(store, async move {
            let claim = Box::pin(own.claim(&item, redemption.as_ref(), true)).await;
            drop(reply.send(claim.map(|claim| claim.map(|it| ClaimedItem::new(&own, it)))));
        });
        claimed.await.map_err(|_| closed())?
    }

    fn new(store: &Store, claim: Claim) -> ClaimedItem {
        ClaimedItem {
            store: store.clone(),
            id: String::from_utf8_lossy(store.layout.id_of(&claim.item.key)).into_owned(),
            item: claim.item,
            claim: claim.guard,
            deliveries: claim.deliveries,
            undelivered: Mutex::new(Some(store.client.sessions().ledger().unsettled())),
        }
    }

    /// For a wrapper whose own caller may be cancelled before it gets the item. The claim of an
    /// undelivered item does not count as an attempt.
    #[doc(hidden)]
    pub fn set_delivered(&self, is_delivered: bool) {
        let ledger = self.store.client.sessions().ledger();
        *self.undelivered.lock() = (!is_delivered).then(|| ledger.unsettled());
    }

    /// The id of the item, which is the last part of its key. It is the same in every delivery.
    pub fn id(&self) -> &str {
        &self.id
    }

    /// How often the item has been delivered, including this time and to consumers that crashed.
    pub fn deliveries(&self) -> u64 {
        self.deliveries
    }

    /// The item, as it was enqueued.
    pub fn value(&self) -> &Bytes {
        &self.item.value
    }

    /// Acknowledges the item, which removes it from the queue. If the future is dropped, that
    /// continues in the background.
    ///
    /// # Errors
    /// `LockLost`: the claim was lost, released or acknowledged before, so another consumer may
    /// process the item. `DeadlineExceeded`: no response yet; the acknowledgement continues in the
    /// background.
    pub async fn ack(&self) -> Result<()> {
        self.finish(Fate::Removed).await
    }

    /// Ends the claim after a failed attempt. The item stays hidden for at least `delay`, and then
    /// returns to its place. After the [last attempt](crate::Queue::with_max_attempts) it moves to
    /// the dead-letter queue at once instead.
    ///
    /// A delay other than zero is the TTL of a lease, so it is rounded up to whole seconds and to
    /// the server's minimum.
    ///
    /// # Errors
    /// See [`ClaimedItem::ack`]. After any other error, such as `NoSpace`, the item returns at
    /// once.
    pub async fn retry(&self, delay: Duration) -> Result<()> {
        match self.store.allows(self.deliveries + 1) {
            true => self.finish(Fate::Delayed(delay)).await,
            false => self.finish(Fate::DeadLetter).await,
        }
    }

    pub(super) async fn finish(&self, fate: Fate) -> Result<()> {
        let Some(removal) = self.finish_in_background(fate) else {
            return Err(lost("the item was released or acknowledged before"));
        };

        let deadline = self.store.client.call_options().deadline;
        match timeout(deadline, removal).await {
            Ok(Ok(Ok(true))) => Ok(()),
            Ok(Ok(Ok(false))) => Err(lost("the claim or its item was removed")),
            Ok(Ok(Err(error))) => Err(error),
            Ok(Err(_)) | Err(_) => Err(Error {
                outcome: Outcome::Unknown,
                ..Error::local(
                    Kind::DeadlineExceeded,
                    Code::DeadlineExceeded,
                    format!("the claim did not end within {deadline:?}"),
                )
            }),
        }
    }

    /// Returns the item to its place in the queue, unprocessed.
    ///
    /// # Errors
    /// See [`LockGuard::unlock`](crate::LockGuard::unlock).
    pub async fn unlock(&self) -> Result<()> {
        let is_delivered = self.undelivered.lock().is_none();
        match is_delivered {
            true => self.claim.release().await,
            false => self.finish(Fate::Undelivered).await,
        }
    }

    /// `None` if the claim has ended before.
    fn finish_in_background(&self, fate: Fate) -> Option<JoinHandle<Result<bool>>> {
        let (claim, store, item) = (
            self.claim.take_entry()?,
            self.store.clone(),
            self.item.clone(),
        );
        let finish = async move { store.finish(&item, Some(claim), fate).await };
        Some(settle(&self.store, finish))
    }
}

impl Drop for ClaimedItem {
    fn drop(&mut self) {
        if self.undelivered.get_mut().is_some() {
            self.finish_in_background(Fate::Undelivered);
        }
    }
}

impl Deref for ClaimedItem {
    type Target = Guard;

    fn deref(&self) -> &Guard {
        &self.claim
    }
}

/// An item that was removed from its queue and has not reached the application yet: see
/// [`Queue::delivery`](crate::Queue::delivery). Dropping it appends the item to the queue again.
#[must_use = "an item that is dropped without `accept` returns to its queue"]
#[doc(hidden)]
pub struct Delivery {
    store: Store,
    item: KeyValue,
    is_accepted: bool,
}

debug_fields!(Delivery, |it| key: it.item.key);

impl Delivery {
    /// Removes `item` in a task of its own, which completes even if the caller is cancelled. `None`
    /// if another consumer has removed it. `is_unsettled` is set while the outcome is unknown, and
    /// stays set if it never becomes known.
    pub(super) async fn remove(
        store: &Store,
        item: KeyValue,
        claim: Option<Guard>,
        is_unsettled: &AtomicBool,
    ) -> Result<Option<Delivery>> {
        let claim = claim.and_then(|claim| claim.take_entry());
        let (reply, removed) = oneshot::channel::<Result<Option<Delivery>>>();
        let own = store.clone();
        let was_unsettled = is_unsettled.swap(true, Ordering::Relaxed);
        settle(store, async move {
            let is_removed = own.finish(&item, claim, Fate::Removed).await;
            if let Some(error) = unknown_outcome(&is_removed) {
                let key = &item.key;
                tracing::warn!(?key, %error, "a dequeue may have removed an item that reached no consumer");
            }
            let delivery = || Delivery {
                store: own,
                item,
                is_accepted: false,
            };
            drop(reply.send(is_removed.map(|is_removed| is_removed.then(delivery))));
        });

        let stopped = || Error::local(Kind::Closed, Code::Cancelled, "the runtime has shut down");
        let removed = removed.await.map_err(|_| stopped())?;
        let is_unknown = unknown_outcome(&removed).is_some();
        is_unsettled.store(was_unsettled || is_unknown, Ordering::Relaxed);
        removed
    }

    /// The item, as it was enqueued.
    pub fn value(&self) -> &Bytes {
        &self.item.value
    }

    /// Keeps the item for good.
    pub fn accept(mut self) -> Bytes {
        self.is_accepted = true;
        self.item.value.clone()
    }
}

impl Drop for Delivery {
    fn drop(&mut self) {
        if !self.is_accepted && !failpoint!(LoseCancelledItem) {
            let put_back = self.store.clone().put_back(self.item.clone());
            settle(&self.store, put_back);
        }
    }
}

fn unknown_outcome<T>(result: &Result<T>) -> Option<&Error> {
    let error = result.as_ref().err()?;
    (error.outcome == Outcome::Unknown).then_some(error)
}

/// Runs `work` to its end in the background. [`Client::shutdown`](crate::Client::shutdown) waits
/// for it.
fn settle<T: Send + 'static>(
    store: &Store,
    work: impl Future<Output = T> + Send + 'static,
) -> JoinHandle<T> {
    let unsettled = store.client.sessions().ledger().unsettled();
    store.client.tasks().spawn_to_completion(async move {
        let _unsettled = unsettled;
        work.await
    })
}
