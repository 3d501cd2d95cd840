//! The requests behind a queue: find the first free item, claim it, remove it, and put it back.
//!
//! A claim is a lock on one item. It also serves as a receipt: a write and its claim change in one transaction, so
//! after a lost response the claim shows whether that write was applied.

use std::collections::HashSet;

use keystead_proto::mvccpb::KeyValue;
use tokio::time::sleep;

use super::layout::Layout;
use crate::backoff::{ATTEMPTS, REFUSALS};
use crate::client::Client;
use crate::error::{Error, Kind, Outcome, Result, is_refusal, is_transient};
use crate::key_range::KeyRange;
use crate::kv::delete::Delete;
use crate::kv::put::Put;
use crate::kv::range::{Order, Range, Sort, SortBy};
use crate::lease::session_source::SessionSource;
use crate::lock::acquisition::{AcquireRequest, WhenHeld, acquire};
use crate::lock::guard::Guard;
use crate::lock::queue_entry::QueueEntry;
use crate::lock::value::{Sharing, value};
use crate::lock::wait::{until_deleted, until_written};
use crate::txn::compare::{Compare, Relation};
use crate::txn::{Op, OpResult, Txn};

/// How many keys a search for a free item reads at first, and the factor by which it grows until it finds one.
const PAGE: i64 = 16;

/// A queue in the store, as one client accesses it.
#[derive(Clone)]
pub(super) struct Store {
    pub(super) client: Client,
    pub(super) layout: Layout,
    pub(super) session_source: SessionSource,
}

/// The front of a queue at one revision.
pub(super) struct Front {
    /// The first item without a claim. It has no value.
    pub(super) item: Option<KeyValue>,
    revision: i64,
    /// The claims were read.
    pub(super) with_claims: bool,
}

impl Store {
    pub(super) async fn front(&self, with_claims: bool) -> Result<Front> {
        let mut items = Range {
            limit: PAGE,
            sort: Some(Sort {
                by: SortBy::ModRevision,
                order: Order::Ascending,
            }),
            ..keys_only(self.layout.items())
        };
        loop {
            let claims = with_claims.then(|| keys_only(self.layout.claims()));
            let reads = [items.clone()].into_iter().chain(claims).map(Op::Range);
            let done = self.client.txn(Txn::when([]).then(reads)).await?;
            let Some(OpResult::Range(page)) = done.results.first() else {
                return Err(Error::invalid_response("the response lacks the items"));
            };
            let claims = done.results[1..].iter().flat_map(kvs);
            let claimed: HashSet<_> = claims.map(|kv| self.layout.claimed_id(&kv.key)).collect();
            let is_free = |kv: &&KeyValue| {
                let id = self.layout.id(&kv.key);
                id.is_some() && !claimed.contains(&id)
            };
            let item = page.kvs.iter().find(is_free).cloned();
            if item.is_some() || !page.more {
                return Ok(Front {
                    item,
                    revision: done.header.revision,
                    with_claims,
                });
            }
            items.limit = items.limit.saturating_mul(PAGE);
        }
    }

    /// Waits until an item may have been added or returned since `front` was read.
    pub(super) async fn changed(&self, front: &Front) -> Result<()> {
        let (client, next) = (&self.client, front.revision + 1);
        tokio::select! {
            added = until_written(client, self.layout.items(), next) => added,
            returned = until_deleted(client, self.layout.claims(), next), if front.with_claims => returned,
        }
    }

    /// Reads the value of `item`. `None` if the item is gone.
    pub(super) async fn read(&self, item: &KeyValue) -> Result<Option<KeyValue>> {
        let current = self.client.get(item.key.clone()).await?;
        Ok(current.filter(|kv| kv.mod_revision == item.mod_revision))
    }

    /// Claims `item` and reads its value. `None` if another consumer was faster.
    pub(super) async fn claim(&self, item: &KeyValue) -> Result<Option<(KeyValue, Guard)>> {
        let claim = self.lock(item, Txn::when([unchanged(item)]));
        let (claim, item) = tokio::try_join!(claim, self.read(item))?;
        Ok(item.zip(claim))
    }

    async fn lock(&self, item: &KeyValue, with: Txn) -> Result<Option<Guard>> {
        let request = AcquireRequest {
            prefix: self.layout.lock_of(&item.key),
            contenders: self.layout.lock_of(&item.key),
            permits: 1,
            value: value(&self.client, Sharing::Exclusive),
            when_held: WhenHeld::GiveUp,
            with,
        };
        acquire(&self.client, &self.session_source, request).await
    }

    /// Deletes `item` together with its claim, and returns whether this call removed it. It retries until it knows.
    /// If the response was lost and no claim is left to show who removed the item, it returns true: the item is then
    /// delivered twice rather than never.
    pub(super) async fn remove(&self, item: &KeyValue, claim: Option<QueueEntry>) -> Result<bool> {
        let keys = [item.key.clone()].into_iter();
        let keys = keys.chain(claim.as_ref().map(|it| it.key.clone()));
        let keys = keys.map(KeyRange::key);
        let owner = claim.as_ref().map(QueueEntry::owner);
        let txn = Txn::when([unchanged(item)].into_iter().chain(owner))
            .then(keys.clone().map(|key| Op::Delete(Delete::new(key))))
            .otherwise(keys.map(|key| Op::Range(keys_only(key))));
        let (mut failures, mut outcome) = (0_u32, Outcome::NotApplied);
        let removed = loop {
            let error = match self.client.txn(txn.clone()).await {
                Ok(done) => {
                    let are_gone = done.results.iter().all(|it| kvs(it).is_empty());
                    let was_ours = outcome == Outcome::Unknown && !failpoint!(ForgetLostRemoval);
                    break Ok(done.succeeded || (are_gone && was_ours));
                }
                Err(error) => error,
            };
            if error.outcome == Outcome::Unknown {
                outcome = Outcome::Unknown;
            }
            if !is_transient(&error) {
                break Err(Error { outcome, ..error });
            }
            failures = failures.saturating_add(1);
            sleep(ATTEMPTS.after(failures)).await;
        };
        match claim {
            Some(claim) if removed == Ok(true) => claim.forget(),
            Some(claim) => claim.release_in_background(drop),
            None => {}
        }
        removed
    }

    /// Appends an item that was removed and reached no caller. It retries until the client is closed.
    pub(super) async fn put_back(mut self, item: KeyValue) {
        // The caller's own session may have ended with the call.
        self.session_source = SessionSource::default();
        let put = Op::Put(Put::new(item.key.clone(), item.value.clone()));
        let txn = Txn::when([Compare::missing(item.key.clone())]).then([put]);
        let mut has_warned = false;
        for failures in 1.. {
            let result = match self.lock(&item, txn.clone()).await {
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

fn unchanged(item: &KeyValue) -> Compare {
    Compare::mod_revision(item.key.clone(), Relation::Equal, item.mod_revision)
}

fn keys_only(keys: KeyRange) -> Range {
    Range {
        keys_only: true,
        ..Range::new(keys)
    }
}

fn kvs(result: &OpResult) -> &[KeyValue] {
    match result {
        OpResult::Range(read) => &read.kvs,
        _ => &[],
    }
}
