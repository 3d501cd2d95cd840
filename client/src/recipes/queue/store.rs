//! The requests behind a queue: claim an item, and remove it, delay it or put it back.
//!
//! A claim is a lock on one item. It also serves as a receipt: a write and its claim change in one
//! transaction, so after a lost response the claim shows whether that write was applied.

use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use keystead_proto::mvccpb::KeyValue;
use tokio::time::sleep;

use super::layout::{ItemRef, Layout};
use crate::client::Client;
use crate::kv::delete::Delete;
use crate::kv::put::Put;
use crate::kv::range::{Range, keys_only};
use crate::lease::session_source::SessionSource;
use crate::lock::acquisition::{AcquireRequest, Acquired, WhenHeld, acquire_and_read};
use crate::lock::guard::Guard;
use crate::lock::queue_entry::QueueEntry;
use crate::lock::value::{Sharing, value};
use crate::lock::wait::{until_deleted, until_written};
use crate::time_limit::TimeLimit;
use crate::txn::compare::{Compare, Relation};
use crate::txn::{Op, Txn, ranges};
use crate::types::backoff::{ATTEMPTS, REFUSALS};
use crate::types::error::{Error, Kind, Outcome, Result, is_refusal, is_transient};
use crate::types::key_range::KeyRange;

/// The delay of an item that cannot be moved to the dead-letter queue.
const UNMOVABLE_DELAY: Duration = Duration::from_secs(3600);

/// A queue in the store, as one client accesses it.
#[derive(Clone)]
pub(super) struct Store {
    pub(super) client: Client,
    pub(super) layout: Layout,
    pub(super) session_source: SessionSource,
    pub(super) max_attempts: Option<NonZeroU32>,
    /// `None` for the default.
    pub(super) dead_letters: Option<Layout>,
}

/// What a successful claim changes in the line.
#[derive(Clone)]
pub(super) struct Redemption {
    /// The client's ticket, to be deleted.
    pub(super) ticket: Arc<Guard>,
    /// The offers to other clients.
    pub(super) offers: Vec<Op>,
}

/// A claimed item with its value.
pub(super) struct Claim {
    pub(super) item: KeyValue,
    pub(super) guard: Guard,
    pub(super) deliveries: u64,
}

/// What becomes of an item at the end of its claim.
#[derive(Clone, Copy)]
pub(super) enum Fate {
    Removed,
    DeadLetter,
    Delayed(Duration),
    /// It has reached no application, so it returns at once and the claim does not count.
    Undelivered,
}

impl Fate {
    fn keeps_item(self) -> bool {
        matches!(self, Fate::Delayed(_) | Fate::Undelivered)
    }
}

impl Store {
    /// Repeats `request` after transient failures. Each request has the whole overtime of `limit`,
    /// so that a call fails only if the cluster does not respond, and never because others are
    /// served first.
    pub(super) async fn repeat<T, F: Future<Output = Result<T>>>(
        &self,
        limit: TimeLimit,
        request: impl Fn() -> F,
    ) -> Result<T> {
        let step = || async { Box::pin(request()).await.map(Some) };
        limit.repeat(&self.client, "the queue is empty", step).await
    }

    pub(super) fn dead_letters(&self) -> Layout {
        let chosen = self.dead_letters.clone();
        chosen.unwrap_or_else(|| self.layout.dead_letters())
    }

    /// Whether an item may be delivered this many times.
    pub(super) fn allows(&self, deliveries: u64) -> bool {
        self.max_attempts
            .is_none_or(|most| deliveries <= most.get().into())
    }

    /// Waits until an item may have been added or returned after `revision`.
    pub(super) async fn changed(&self, revision: i64, with_claims: bool) -> Result<()> {
        let (client, next) = (&self.client, revision + 1);
        tokio::select! {
            added = until_written(client, self.layout.items(), next) => added,
            returned = until_deleted(client, self.layout.claims(), next), if with_claims => returned,
        }
    }

    /// Reads the value of `item`. `None` if the item is gone.
    pub(super) async fn read(&self, item: &ItemRef) -> Result<Option<KeyValue>> {
        let current = self.client.get(item.key.clone()).await?;
        Ok(current.filter(|kv| kv.mod_revision == item.revision))
    }

    /// Claims an item and reads it. `None` if another consumer was faster. The claim's own
    /// transaction counts the delivery, so that a crash cannot prevent that.
    pub(super) async fn claim(
        &self,
        item: &ItemRef,
        redemption: Option<&Redemption>,
        is_counted: bool,
    ) -> Result<Option<Claim>> {
        let counter = self.layout.counter_of(&item.key);
        let refund = self.layout.refund_of(&item.key);
        let reads =
            [&item.key, &counter].map(|key| Op::Range(Range::new(KeyRange::key(key.clone()))));
        let count = Txn::when([Compare::missing(refund.clone())])
            .then([Op::Put(Put::new(counter, ""))])
            .otherwise([delete(&refund)]);
        let count = (is_counted && !failpoint!(ForgetDeliveries)).then_some(Op::Txn(count));

        // The line protects nothing, so its changes are optional if `--max-txn-ops` is low.
        let mut optional = Vec::from_iter(redemption.map(|it| delete(it.ticket.key())));
        optional.extend(redemption.iter().flat_map(|it| it.offers.clone()));
        let (guard, mut results) = loop {
            let ops = count.iter().chain(&reads).chain(&optional).cloned();
            let txn = Txn::when([unchanged(item)]).then(ops);
            match self.lock(&item.key, txn).await {
                Ok(Some(acquired)) => break acquired,
                Ok(None) => return Ok(None),
                Err(error) if error.kind == Kind::InvalidArgument && !optional.is_empty() => {
                    optional.truncate(optional.len() / 2);
                }
                Err(error) => return Err(error),
            }
        };

        match redemption.and_then(|it| it.ticket.take_entry()) {
            Some(ticket) if optional.is_empty() => ticket.release_in_background(drop),
            Some(ticket) => ticket.forget(),
            None => {}
        }

        // The response of the claim was lost.
        if results.is_empty() {
            let read = Txn::when([unchanged(item)]).then(reads);
            let read = || self.client.txn(read.clone());
            results = self.repeat(TimeLimit::NONE, read).await?.results;
        }
        let [item, counter] = ranges(results).map(|read| read.kvs.into_iter().next());
        let deliveries = counter.map_or(1, |kv| kv.version.unsigned_abs());
        Ok(item.map(|item| Claim {
            item,
            guard,
            deliveries,
        }))
    }

    async fn lock(&self, item: &[u8], with: Txn) -> Result<Option<Acquired>> {
        let lock = self.layout.lock_of(item);
        self.acquire(lock, WhenHeld::GiveUp, with).await
    }

    /// Creates a claim or a ticket below `prefix`.
    pub(super) async fn acquire(
        &self,
        prefix: Bytes,
        when_held: WhenHeld,
        with: Txn,
    ) -> Result<Option<Acquired>> {
        let request = AcquireRequest {
            contenders: prefix.clone(),
            prefix,
            permits: 1,
            value: value(&self.client, Sharing::Exclusive),
            when_held,
            with,
        };
        acquire_and_read(&self.client, &self.session_source, request).await
    }

    /// Ends the claim on `item`, and returns whether this call decided its fate. It retries until
    /// it knows. If the response was lost and no claim is left to show who removed the item, it
    /// returns true: the item is then delivered twice rather than never.
    pub(super) async fn finish(
        &self,
        item: &KeyValue,
        claim: Option<QueueEntry>,
        mut fate: Fate,
    ) -> Result<bool> {
        let (mut failures, mut outcome, mut keeps_id) = (0_u32, Outcome::NotApplied, true);
        let finished = loop {
            let attempt = async {
                let txn = self
                    .finish_txn(item, claim.as_ref(), fate, keeps_id)
                    .await?;
                self.client.txn(txn).await
            };
            let error = match attempt.await {
                Ok(done) if done.succeeded => break Ok(true),
                Ok(done) => {
                    let [has_item, has_claim] = ranges(done.results).map(|it| it.count > 0);
                    if has_item && has_claim && keeps_id && matches!(fate, Fate::DeadLetter) {
                        // The dead-letter queue has another item with this id.
                        keeps_id = false;
                        continue;
                    }
                    let is_done = !has_claim && (!has_item || fate.keeps_item());
                    let was_ours = outcome == Outcome::Unknown && !failpoint!(ForgetLostRemoval);
                    break Ok(is_done && was_ours);
                }
                Err(error) => error,
            };

            if error.outcome == Outcome::Unknown {
                outcome = Outcome::Unknown;
            }
            match (fate, error.kind) {
                (Fate::DeadLetter, Kind::TooLarge | Kind::PermissionDenied) => {
                    tracing::warn!(key = ?item.key, %error, "an item cannot be moved to the dead-letter queue, so it is delayed by an hour instead");
                    fate = Fate::Delayed(UNMOVABLE_DELAY);
                }
                // The delay has passed already.
                (Fate::Delayed(_), Kind::LeaseNotFound) => fate = Fate::Delayed(Duration::ZERO),
                _ if is_transient(&error) => {}
                _ => break Err(Error { outcome, ..error }),
            }
            failures = failures.saturating_add(1);
            sleep(ATTEMPTS.after(failures)).await;
        };

        if let (Fate::Undelivered, Ok(false), Some(claim)) = (fate, &finished, &claim) {
            self.refund_lost_claim(item, claim).await;
        }
        if finished == Ok(true) && matches!(fate, Fate::DeadLetter) {
            tracing::warn!(key = ?item.key, "an item has used all its attempts and was moved to the dead-letter queue");
        }
        match claim {
            Some(claim) if finished == Ok(true) => claim.forget(),
            Some(claim) => claim.release_in_background(drop),
            None => {}
        }
        finished
    }

    /// A caller that is cancelled often closes its session at once. The claim is refunded unless
    /// the item has had another. No claim serves as the receipt, so this is tried only once.
    async fn refund_lost_claim(&self, item: &KeyValue, claim: &QueueEntry) {
        let counter = self.layout.counter_of(&item.key);
        let is_last = Compare::mod_revision(counter, Relation::Less, claim.create_revision + 1);
        let refund = Op::Put(Put::new(self.layout.refund_of(&item.key), ""));
        let txn = Txn::when([unchanged(&item.into()), is_last]).then([refund]);
        if let Err(error) = self.client.txn(txn).await {
            tracing::debug!(%error, "a cancelled claim counts as an attempt");
        }
    }

    /// The transaction of [`Store::finish`]. If its conditions fail, it reads the item and the
    /// claim.
    async fn finish_txn(
        &self,
        item: &KeyValue,
        claim: Option<&QueueEntry>,
        fate: Fate,
        keeps_id: bool,
    ) -> Result<Txn> {
        let keys = [&item.key].into_iter().chain(claim.map(|it| &it.key));
        let mut txn = Txn::when(
            [unchanged(&item.into())]
                .into_iter()
                .chain(claim.map(QueueEntry::owner)),
        )
        .otherwise(keys.map(|key| Op::Range(keys_only(KeyRange::key(key.clone())))));

        match fate {
            Fate::Delayed(delay) if !delay.is_zero() && !failpoint!(RetryAtOnce) => {
                txn.then.push(Op::Put(Put {
                    lease: self.client.grant(delay).await?.lease,
                    ..Put::new(self.layout.delay_of(&item.key), "")
                }));
            }
            Fate::Undelivered => {
                txn.then
                    .push(Op::Put(Put::new(self.layout.refund_of(&item.key), "")));
            }
            Fate::DeadLetter if !failpoint!(DropDeadLetter) => {
                let queue = self.dead_letters();
                let key = match keeps_id {
                    true => queue.item(self.layout.id_of(&item.key)),
                    false => queue.fresh_key(),
                };
                txn.when.push(Compare::missing(key.clone()));
                txn.then.push(Op::Put(Put::new(key, item.value.clone())));
            }
            _ => {}
        }

        if !fate.keeps_item() {
            let counter = Delete::new(self.layout.counter_and_refund_of(&item.key));
            txn.then.push(delete(&item.key));
            txn.then.extend(claim.map(|_| Op::Delete(counter)));
        }
        txn.then.extend(claim.map(|it| delete(&it.key)));
        Ok(txn)
    }

    /// Appends an item that was removed and reached no caller. It retries until the client is
    /// closed.
    pub(super) async fn put_back(mut self, item: KeyValue) {
        // The caller's own session may have ended with the call.
        self.session_source = SessionSource::default();
        let put = Op::Put(Put::new(item.key.clone(), item.value.clone()));
        let txn = Txn::when([Compare::missing(item.key.clone())]).then([put]);

        let mut has_warned = false;
        for failures in 1.. {
            let result = match self.lock(&item.key, txn.clone()).await {
                Err(error) if prevents_claims(&error) => {
                    self.client.txn(txn.clone()).await.map(drop)
                }
                // Nothing was written: the item exists, or another claim on it does.
                Ok(None) => self.client.txn(txn.clone()).await.map(drop),
                locked => locked.map(drop),
            };
            match result {
                Ok(()) => return,
                Err(error) if error.kind == Kind::NoSpace || is_refusal(&error) => {
                    if !has_warned {
                        has_warned = true;
                        let key = &item.key;
                        tracing::warn!(?key, %error, "the item of a cancelled dequeue cannot be returned to its queue yet; it is lost if the client closes first");
                    }
                    sleep(REFUSALS.after(failures)).await;
                }
                Err(error) if is_transient(&error) => sleep(ATTEMPTS.after(failures)).await,
                Err(error) => {
                    let key = item.key;
                    tracing::warn!(?key, %error, "the item of a cancelled dequeue could not be returned to its queue");
                    return;
                }
            }
        }
    }
}

/// Whether a consumer that cannot claim for this reason may still be able to delete items.
pub(super) fn prevents_claims(error: &Error) -> bool {
    matches!(error.kind, Kind::PermissionDenied | Kind::NoSpace)
}

pub(super) fn unchanged(item: &ItemRef) -> Compare {
    Compare::mod_revision(item.key.clone(), Relation::Equal, item.revision)
}

pub(super) fn delete(key: &Bytes) -> Op {
    Op::Delete(Delete::new(KeyRange::key(key.clone())))
}
