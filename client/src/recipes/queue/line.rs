//! The line in which consumers wait, so that they do not all race for one item.
//!
//! Each has a *ticket*, a key like that of a lock's waiter. Only the first consumer watches and searches the queue. The
//! transaction of its claim deletes its ticket and *offers* the next free items to the consumers behind it, by writing
//! to their tickets. Those claim concurrently. A waiter watches only its own ticket and the one ahead.
//!
//! The line saves work and protects nothing: only a claim gives a consumer an item. So other clients may ignore it, and
//! any ticket may be deleted at any time.

use std::sync::Arc;

use keystead_proto::mvccpb::KeyValue;

use super::layout::ItemRef;
use super::store::{Offer, Store, ranges, with_as_many};
use crate::error::{Error, Kind, Result};
use crate::key_range::KeyRange;
use crate::kv::delete::Delete;
use crate::kv::put::Put;
use crate::kv::range::{Order, Range};
use crate::lock::acquisition::{AcquireRequest, WhenHeld, acquire_and_read};
use crate::lock::guard::Guard;
use crate::lock::queue_entry::oldest_entries;
use crate::lock::value::{Sharing, value};
use crate::mutex::Mutex;
use crate::session_state::Loss;
use crate::txn::compare::{Compare, Relation};
use crate::txn::{Op, Txn};
use crate::watch::notice::{Event, EventKind, Notice};
use crate::watch::{OnGap, Watch};
use crate::watcher::Watcher;

/// The most tickets that one transaction changes. A server allows 128 operations by default.
pub(super) const BATCH: usize = 32;

/// A consumer's place in the line. Dropping it leaves the line.
pub(super) struct Ticket<'a> {
    store: &'a Store,
    guard: Arc<Guard>,
    /// The length of the line when the consumer joined it.
    pub(super) waiting: i64,
    place: Mutex<LinePosition>,
}

#[derive(Clone)]
struct LinePosition {
    /// The ticket directly ahead.
    ahead: Option<KeyValue>,
    /// When that was read. 0 if it must be read.
    revision: i64,
    /// The revision of the last offer that the consumer has received.
    offered: i64,
}

/// Why a wait in the line ends.
pub(super) enum Turn {
    First,
    Offered(ItemRef),
    /// The ticket was deleted.
    Gone,
}

impl<'a> Ticket<'a> {
    pub(super) async fn join(store: &'a Store) -> Result<Ticket<'a>> {
        let line = store.layout.line();
        let newest = oldest_entries(&line, 2, Order::Descending);
        let request = AcquireRequest {
            prefix: line.clone(),
            contenders: line,
            permits: 1,
            value: value(&store.client, Sharing::Exclusive),
            when_held: WhenHeld::Join,
            with: Txn::when([]).then([Op::Range(newest)]),
        };
        let joined = acquire_and_read(&store.client, &store.session_source, request).await?;
        let (guard, results) =
            joined.ok_or_else(|| Error::invalid_response("a consumer got no ticket"))?;
        let revision = if results.is_empty() {
            0
        } else {
            guard.fencing_token()
        };
        let [newest] = ranges(results);
        Ok(Ticket {
            store,
            guard: Arc::new(guard),
            waiting: newest.count,
            place: Mutex::new(LinePosition {
                ahead: newest.kvs.into_iter().nth(1),
                revision,
                offered: 0,
            }),
        })
    }

    /// Why the ticket is no longer valid, if this process knows of that.
    pub(super) fn loss(&self) -> Option<Loss> {
        self.guard.state().loss()
    }

    /// Waits for a change of the consumer's place. `None` if it must wait further.
    pub(super) async fn advance(&self) -> Result<Option<Turn>> {
        let place = self.place.lock().clone();
        let ahead = match place.ahead {
            _ if place.revision == 0 => return self.read().await,
            None => return Ok(Some(Turn::First)),
            Some(ahead) => ahead,
        };
        // These start now and not in the past, because etcd sends history only every 100 ms.
        let watch = |key, no_put| {
            self.store.client.watch(Watch {
                no_put,
                on_gap: OnGap::Fail,
                ..Watch::new(KeyRange::key(key))
            })
        };
        let (own, other) = tokio::try_join!(
            watch(self.guard.key().clone(), false),
            watch(ahead.key.clone(), true)
        )?;
        if [&own, &other]
            .iter()
            .any(|it| it.lag().revision != place.revision)
        {
            let turn = self.read().await?;
            if turn.is_some() || self.place.lock().ahead.as_ref() != Some(&ahead) {
                return Ok(turn);
            }
        }
        let written = tokio::select! {
            biased;
            event = next_event(&own) => event?.filter(|it| it.kind == EventKind::Put),
            event = next_event(&other) => event.map(|_| None)?,
        };
        match written.and_then(|event| self.new_offer(&event.kv)) {
            Some(turn) => Ok(Some(turn)),
            None => self.read().await,
        }
    }

    async fn read(&self) -> Result<Option<Turn>> {
        let own = || Op::Range(Range::new(KeyRange::key(self.guard.key().clone())));
        let nearest = Op::Range(self.older(1, Order::Descending));
        let known = self.place.lock().ahead.clone();
        let txn = match known {
            Some(ahead) => Txn::when([exists(&ahead)])
                .then([own()])
                .otherwise([own(), nearest]),
            None => Txn::when([]).then([own(), nearest]),
        };
        let done = self.store.client.txn(txn).await?;
        let has_moved = done.results.len() > 1;
        let [own, nearest] = ranges(done.results);
        let is_own = |kv: &&KeyValue| kv.create_revision == self.guard.fencing_token();
        let Some(own) = own.kvs.first().filter(is_own) else {
            return Ok(Some(Turn::Gone));
        };
        let offer = self.new_offer(own);
        let mut place = self.place.lock();
        place.revision = done.header.revision;
        if has_moved {
            place.ahead = nearest.kvs.into_iter().next();
        }
        Ok(offer)
    }

    fn new_offer(&self, own: &KeyValue) -> Option<Turn> {
        let item = self.store.layout.decode(&own.value)?;
        let before = std::mem::replace(&mut self.place.lock().offered, own.mod_revision);
        (before != own.mod_revision).then_some(Turn::Offered(item))
    }

    /// Prepares the claim of `item`, which also ends this ticket.
    pub(super) fn redeem(&self, item: ItemRef, offers: Vec<Op>) -> Offer {
        Offer {
            item,
            ticket: Some(self.guard.clone()),
            offers,
        }
    }

    /// The writes that offer `items` to the next consumers. The items were the oldest at `revision`, which means nothing
    /// for a consumer that came later.
    pub(super) async fn offers(&self, items: &[ItemRef], revision: i64) -> Result<Vec<Op>> {
        if items.is_empty() {
            return Ok(Vec::new());
        }
        let Store { client, layout, .. } = self.store;
        let next = Range {
            min_create_revision: self.guard.fencing_token() + 1,
            max_create_revision: revision,
            ..oldest_entries(&layout.line(), items.len(), Order::Ascending)
        };
        let offer = |(ticket, item): (&KeyValue, &ItemRef)| {
            let put = Put {
                ignore_lease: true,
                ..Put::new(ticket.key.clone(), layout.encode(item))
            };
            Op::Txn(Txn::when([exists(ticket)]).then([Op::Put(put)]))
        };
        Ok(client
            .range(next)
            .await?
            .kvs
            .iter()
            .zip(items)
            .map(offer)
            .collect())
    }

    /// The create revision of the first ticket, unless that is this one.
    pub(super) async fn first(&self) -> Result<Option<i64>> {
        let first = self.store.client.range(self.older(1, Order::Ascending));
        Ok(first.await?.kvs.first().map(|kv| kv.create_revision))
    }

    /// Deletes the first tickets ahead, because a stalled process may have many. Consumers that are alive join again.
    pub(super) async fn evict(&self) -> Result<()> {
        let client = &self.store.client;
        let stalled = client.range(self.older(BATCH, Order::Ascending)).await?.kvs;
        let delete = |kv: &KeyValue| Op::Delete(Delete::new(KeyRange::key(kv.key.clone())));
        let evict = |count| {
            let deletes = stalled.iter().take(count).map(delete);
            client.txn(Txn::when(stalled.first().map(exists)).then(deletes))
        };
        with_as_many(stalled.len(), evict).await.map(drop)
    }

    fn older(&self, count: usize, order: Order) -> Range {
        Range {
            max_create_revision: self.guard.fencing_token() - 1,
            ..oldest_entries(&self.store.layout.line(), count, order)
        }
    }
}

fn exists(ticket: &KeyValue) -> Compare {
    Compare::create_revision(ticket.key.clone(), Relation::Equal, ticket.create_revision)
}

/// `None` if events were lost.
async fn next_event(watcher: &Watcher) -> Result<Option<Event>> {
    loop {
        match watcher.next().await {
            Ok(Some(Notice::Events { mut events, .. })) => return Ok(events.pop()),
            Ok(Some(_)) => {}
            Err(error) if !matches!(error.kind, Kind::Compacted | Kind::FutureRevision) => {
                return Err(error);
            }
            Ok(None) | Err(_) => return Ok(None),
        }
    }
}
