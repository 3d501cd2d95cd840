//! The line in which clients wait for items, so that they do not all race for the same one.
//!
//! Each has a *ticket*, a key like that of a lock's waiter. Only the first client takes items. The
//! transaction of its claim deletes its ticket and *offers* the next free items to the clients
//! behind it, by writing to their tickets. Those claim concurrently. A waiter watches its own
//! ticket and the one ahead. All clients ahead may be dead, so each also checks that the line
//! moves.
//!
//! The line saves work and protects nothing: only a claim gives a consumer an item. So other
//! clients may ignore it, and any ticket may be deleted at any time.

use std::mem::replace;
use std::sync::Arc;
use std::time::Duration;

use keystead_proto::mvccpb::KeyValue;
use tokio::time::{Instant, sleep};

use super::layout::ItemRef;
use super::search::{Found, Goal, Search};
use super::store::{Redemption, Store};
use crate::engine::watch::notice::EventKind;
use crate::engine::watch::{OnGap, Watch};
use crate::kv::delete::Delete;
use crate::kv::put::Put;
use crate::kv::range::{Order, Range};
use crate::lock::acquisition::WhenHeld;
use crate::lock::guard::Guard;
use crate::lock::queue_entry::oldest_entries;
use crate::lock::wait::next_event;
use crate::txn::compare::{Compare, Relation};
use crate::txn::{Op, Txn, ranges};
use crate::types::error::{Error, Result};
use crate::types::key_range::KeyRange;
use crate::types::mutex::Mutex;

/// The most tickets that one transaction changes. A server allows 128 operations by default.
pub(super) const BATCH: usize = 32;

/// How long another consumer may leave an item free. A slow cluster delays it as much as a search.
pub(super) fn patience(searched_since: Instant) -> Duration {
    Duration::from_secs(1).max(4 * searched_since.elapsed())
}

/// A client's place in the line. Dropping it leaves the line.
pub(super) struct Ticket {
    pub(super) guard: Arc<Guard>,
    /// This ticket and the one directly ahead, as far as they existed at `revision`.
    place: Vec<KeyValue>,
    revision: i64,
    /// The revision of the last offer that the client has received.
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

impl Ticket {
    /// If the response is lost, the ticket counts as gone and the client joins again.
    pub(super) async fn join(store: &Store) -> Result<Ticket> {
        let line = store.layout.line();
        let newest = oldest_entries(&line, 2, Order::Descending);
        let with = Txn::when([]).then([Op::Range(newest)]);
        let joined = store.acquire(line, WhenHeld::Join, with).await?;
        let (guard, results) =
            joined.ok_or_else(|| Error::invalid_response("a consumer got no ticket"))?;

        let [newest] = ranges(results);
        Ok(Ticket {
            revision: guard.fencing_token(),
            guard: Arc::new(guard),
            place: newest.kvs,
            offered: 0,
        })
    }

    /// Waits for the client's turn. One that polls checks the line at once, before it gives up.
    pub(super) async fn turn(&mut self, store: &Store, is_polling: bool) -> Result<Turn> {
        // If this ticket is gone, another client has been faster. Those that are alive join again.
        let all = Delete::new(KeyRange::prefix(store.layout.line()));
        let clear = Txn::when([self.guard.owner()]).then([Op::Delete(all)]);

        let stalled = Box::pin(until_stalled(store, is_polling));
        tokio::select! {
            biased;
            turn = self.advance(store) => return turn,
            stalled = stalled, if !failpoint!(WaitForStalledConsumer) => stalled?,
        }
        store.client.txn(clear).await.map(|_| Turn::Gone)
    }

    async fn advance(&mut self, store: &Store) -> Result<Turn> {
        loop {
            let is_own = |kv: &&KeyValue| kv.create_revision == self.guard.fencing_token();
            let Some(own) = self.place.first().filter(is_own) else {
                return Ok(Turn::Gone);
            };
            if let Some(item) = store.layout.decode(&own.value)
                && replace(&mut self.offered, own.mod_revision) != own.mod_revision
            {
                return Ok(Turn::Offered(item));
            }
            let Some(ahead) = self.place.get(1) else {
                return Ok(Turn::First);
            };

            // These start now and not in the past, because etcd sends history only every 100 ms.
            let watch = |ticket: &KeyValue, no_put| {
                store.client.watch_online(Watch {
                    no_put,
                    on_gap: OnGap::Fail,
                    ..Watch::new(KeyRange::key(ticket.key.clone()))
                })
            };
            let (own, ahead) = tokio::try_join!(watch(own, false), watch(ahead, true))?;
            let has_gap = [&own, &ahead].map(|it| it.lag().revision) != [self.revision; 2];
            if has_gap && self.read(store).await? {
                continue;
            }

            let event = tokio::select! {
                biased;
                event = next_event(&own) => event?,
                event = next_event(&ahead) => event?,
            };
            match event {
                Some(event) if event.kind == EventKind::Put => self.place[0] = event.kv,
                _ => _ = self.read(store).await?,
            }
        }
    }

    /// Reads the place, and returns whether it has changed.
    async fn read(&mut self, Store { client, layout, .. }: &Store) -> Result<bool> {
        let place = Range {
            keys_only: false,
            max_create_revision: self.guard.fencing_token(),
            ..oldest_entries(&layout.line(), 2, Order::Descending)
        };
        let read = client.range(place).await?;

        // One transaction makes many offers, so different tickets can have the same mod revision.
        let identity = |kv: &KeyValue| (kv.create_revision, kv.mod_revision);
        let [old, new] = [&self.place, &read.kvs].map(|kvs| kvs.iter().map(identity));
        let has_changed = old.ne(new);
        (self.place, self.revision) = (read.kvs, read.header.revision);
        Ok(has_changed)
    }

    /// Prepares the end of this ticket. The first item that was found stays with this client, and
    /// each of the clients `behind` is offered one of the others before this one gets a second.
    pub(super) async fn redeem(
        &self,
        Store { client, layout, .. }: &Store,
        found: &mut Found,
        behind: usize,
    ) -> Result<Redemption> {
        // What was oldest during the search means nothing for a later client.
        let spare = behind.min(found.free.len() - 1);
        let next = Range {
            min_create_revision: self.guard.fencing_token() + 1,
            max_create_revision: found.revision,
            ..oldest_entries(&layout.line(), spare, Order::Ascending)
        };
        let tickets = match spare {
            0 => Vec::new(),
            _ => client.range(next).await?.kvs,
        };

        let offer = |(item, ticket): (ItemRef, KeyValue)| {
            let put = Put {
                ignore_lease: true,
                ..Put::new(ticket.key.clone(), layout.encode(&item))
            };
            let exists =
                Compare::create_revision(ticket.key, Relation::Equal, ticket.create_revision);
            Op::Txn(Txn::when([exists]).then([Op::Put(put)]))
        };
        let items = found.free.drain(1..=tickets.len());
        Ok(Redemption {
            ticket: self.guard.clone(),
            offers: items.zip(tickets).map(offer).collect(),
        })
    }
}

/// Waits until the line has left an item free for too long.
async fn until_stalled(store: &Store, checks_at_once: bool) -> Result<()> {
    let Store { client, layout, .. } = store;
    let suspect: Arc<Mutex<Option<Suspect>>> = client.shared_state(layout.line());
    if !checks_at_once {
        sleep(patience(Instant::now())).await;
    }

    loop {
        let began = Instant::now();
        let goal = Goal {
            items: 1,
            may_sort: suspect.lock().is_some(),
            confirms_empty: true,
        };
        let found = Search::start(store, true).await?.find(goal).await?;
        let patience = patience(began);

        if let Some(item) = found.free.first() {
            let first = client.range(oldest_entries(&layout.line(), 1, Order::Ascending));
            let ticket = first.await?.kvs.pop().map_or(0, |kv| kv.create_revision);
            let item = found.is_sorted.then_some(item.revision);

            // Dead tickets may expire one after another, and overdue calls may take the items.
            let mut suspect = suspect.lock();
            let is_same = |it: &Suspect| it.ticket == ticket || (item.is_some() && it.item == item);
            let since = suspect.take().filter(is_same).map_or(began, |it| it.since);
            if since.elapsed() >= patience {
                return Ok(());
            }
            *suspect = Some(Suspect {
                ticket,
                item,
                since,
            });
        } else {
            *suspect.lock() = None;
            store.changed(found.revision, true).await?;
        }
        sleep(patience).await;
    }
}
