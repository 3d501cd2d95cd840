//! The line in which clients wait for items, so that they do not all race for the same one.
//!
//! Each has a *ticket*, a key like that of a lock's waiter. Only the first client takes items. The
//! transaction of its claim deletes its ticket and *offers* the next free items to the clients
//! behind it, by writing to their tickets. Those claim concurrently. A waiter watches its own ticket
//! and the one ahead. All clients ahead may be dead, so each also checks that the line moves.
//!
//! The line saves work and protects nothing: only a claim gives a consumer an item. So other clients may ignore it, and
//! any ticket may be deleted at any time.

use std::sync::Arc;
use std::time::Duration;

use keystead_proto::mvccpb::KeyValue;
use tokio::time::{Instant, sleep};

use super::layout::ItemRef;
use super::search::{Goal, Search};
use super::store::{Redemption, Store};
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
use crate::time_limit::TimeLimit;
use crate::txn::compare::{Compare, Relation};
use crate::txn::{Op, Txn, ranges};
use crate::watch::notice::{Event, EventKind, Notice};
use crate::watch::{OnGap, Watch};
use crate::watcher::Watcher;

/// The most tickets that one transaction changes. A server allows 128 operations by default.
pub(super) const BATCH: usize = 32;

/// How long another consumer may leave an item free. A slow cluster delays it as much as a search.
pub(super) fn patience(searched_since: Instant) -> Duration {
    Duration::from_secs(1).max(4 * searched_since.elapsed())
}

/// A client's place in the line. Dropping it leaves the line.
pub(super) struct Ticket<'a> {
    store: &'a Store,
    guard: Arc<Guard>,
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

/// The revisions of the first ticket and of an item that it has left free. The client keeps this
/// between calls, because each may be too short to prove a stall.
struct Suspect {
    ticket: i64,
    item: Option<i64>,
    since: Instant,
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

    /// Waits for the client's turn. A client that polls checks the line at once, before it gives up.
    pub(super) async fn turn(&self, is_polling: bool) -> Result<Turn> {
        let advance = || Box::pin(self.advance());
        let supervise = async {
            if !is_polling {
                sleep(patience(Instant::now())).await;
            }
            self.store.retry(|| self.clear_when_stalled()).await
        };
        tokio::select! {
            biased;
            turn = TimeLimit::NONE.repeat(&self.store.client, "", advance) => turn,
            cleared = supervise, if !failpoint!(WaitForStalledConsumer) => cleared.map(|()| Turn::Gone),
        }
    }

    /// Waits for a change of the client's place. `None` if it must wait further.
    async fn advance(&self) -> Result<Option<Turn>> {
        let place = self.place.lock().clone();
        let ahead = match place.ahead {
            _ if place.revision == 0 => return self.read().await,
            None => return Ok(Some(Turn::First)),
            Some(ahead) => ahead,
        };
        // These start now and not in the past, because etcd sends history only every 100 ms.
        let watch = |key, no_put| {
            self.store.client.watch_online(Watch {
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
        let nearest = Op::Range(self.older(Order::Descending));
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

    /// Prepares the end of this ticket, with offers of `items` to the next clients. The items were
    /// the oldest at `revision`, which means nothing for a later client.
    pub(super) async fn redeem(&self, items: &[ItemRef], revision: i64) -> Result<Redemption> {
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
        let tickets = match items {
            [] => Vec::new(),
            _ => client.range(next).await?.kvs,
        };

        let offers = tickets.iter().zip(items).map(offer).collect();
        Ok(Redemption {
            ticket: self.guard.clone(),
            offers,
        })
    }

    /// Deletes all tickets once the line has stalled. The clients that are alive join again.
    async fn clear_when_stalled(&self) -> Result<()> {
        let Store { client, layout, .. } = self.store;
        let suspect: Arc<Mutex<Option<Suspect>>> = client.shared_state(layout.line());
        loop {
            let began = Instant::now();
            let goal = Goal {
                items: 1,
                may_sort: suspect.lock().is_some(),
                confirms_empty: false,
            };
            let found = Search::start(self.store, true).await?.find(goal).await?;
            let patience = patience(began);

            if let Some(item) = found.free.first() {
                let first = client.range(self.older(Order::Ascending)).await?.kvs.pop();
                let ticket = first.map_or(self.guard.fencing_token(), |kv| kv.create_revision);
                let item = found.is_sorted.then_some(item.revision);

                // Dead tickets may expire one after another, and overdue calls may take the items.
                let mut suspect = suspect.lock();
                let is_same =
                    |it: &Suspect| it.ticket == ticket || (item.is_some() && it.item == item);
                let since = suspect.take().filter(is_same).map_or(began, |it| it.since);
                if since.elapsed() >= patience {
                    break;
                }
                *suspect = Some(Suspect {
                    ticket,
                    item,
                    since,
                });
            } else {
                *suspect.lock() = None;
                self.store.changed(found.revision, true).await?;
            }
            sleep(patience).await;
        }

        // If this ticket is gone, another client has been faster.
        let clear = Op::Delete(Delete::new(KeyRange::prefix(layout.line())));
        client
            .txn(Txn::when([self.guard.owner()]).then([clear]))
            .await
            .map(drop)
    }

    /// Reads the first or the last of the tickets ahead.
    fn older(&self, order: Order) -> Range {
        Range {
            max_create_revision: self.guard.fencing_token() - 1,
            ..oldest_entries(&self.store.layout.line(), 1, order)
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
