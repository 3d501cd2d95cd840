//! Finds the oldest unclaimed items. Usually it transfers only a few keys and sorts only a part of
//! the backlog.
//!
//! Items are ordered by revision, and a server sorts every key of the range that a request
//! specifies. The keys are times, so their order is almost the same. Two bounds use that to narrow
//! the range, and neither relies on it:
//!
//! - The *window* ends at the highest key of the oldest few hundred items. Later writes have higher
//!   revisions, so it stays valid. It is stored, so that all consumers share one sort of the
//!   backlog.
//! - The *floor* is an id near the highest claim. A search skips the items below it if they are as
//!   many as their claims, and no counter shows that one has returned. Otherwise it consults the
//!   client's view of both. It also does so to confirm that no item is free, because the claim
//!   of a deleted item offsets a free one.

use std::collections::HashSet;
use std::sync::{Arc, Once};

use bytes::Bytes;
use keystead_proto::mvccpb::KeyValue;

use super::layout::ItemRef;
use super::mirror::split;
use super::store::{Store, prevents_claims};
use super::view::View;
use crate::kv::delete::Delete;
use crate::kv::put::Put;
use crate::kv::range::{Order, Range, RangeResult, Sort, SortBy, count, keys_only};
use crate::txn::compare::{Compare, Relation};
use crate::txn::{Op, Txn, ranges};
use crate::types::error::{Kind, Result, lacks_history};
use crate::types::key_range::KeyRange;
use crate::types::mutex::Mutex;

/// How many keys a search reads at first, and the factor by which that grows until it finds a free
/// item.
const PAGE: i64 = 8;
/// The fewest items of a window. Sorting this many costs a server about as much as one more
/// request.
const MIN_WINDOW: i64 = 256;
/// A search also updates a view that lacks this many claims. So a client that sees the delayed
/// items accumulate reads them in small steps, and not all at once when the queue runs empty.
const CATCH_UP: std::ops::Range<i64> = 64..256;

/// One search for free items.
pub(super) struct Search<'a> {
    store: &'a Store,
    /// The number of clients in the line.
    pub(super) waiting: usize,
    /// The claims with the highest ids, and the number of all. `None` if the user may not read
    /// claims.
    claims: Option<RangeResult>,
    /// The key of an item. `None` if `claims` has all claims.
    floor: Option<Bytes>,
    /// The first items in key order. They are not read if a window is stored, because etcd would
    /// count the backlog.
    items: Option<RangeResult>,
    /// No item of this revision or older has a higher key.
    window: Option<ItemRef>,
    counters: i64,
    revision: i64,
}

/// What a client keeps between its searches of a queue.
#[derive(Default)]
struct Memory {
    /// The last floor, if there were many claims. The server visits all keys of a range to find
    /// the highest, so the next search begins there.
    floor: Mutex<Option<Bytes>>,
    view: Mutex<Arc<View>>,
}

impl Memory {
    /// Advances `view` to `revision` and keeps it. It is copied only if another search uses it.
    async fn update(
        &self,
        store: &Store,
        view: Arc<View>,
        floor: &Bytes,
        revision: i64,
    ) -> Result<Arc<View>> {
        let deltas = view.deltas(store, floor, revision).await?;
        let mut kept = self.view.lock();
        *kept = view;
        Arc::make_mut(&mut kept).apply(&store.layout, &deltas);
        Ok(kept.clone())
    }
}

/// What a search must achieve.
#[derive(Clone, Copy)]
pub(super) struct Goal {
    /// The most items to find.
    pub(super) items: usize,
    /// It may sort a long backlog. Only one consumer at a time should.
    pub(super) may_sort: bool,
    /// An empty result must be exact, which takes an update of the view.
    pub(super) confirms_empty: bool,
}

/// Unclaimed items at one revision.
pub(super) struct Found {
    /// With [`Goal::confirms_empty`], empty only if the queue has none.
    pub(super) free: Vec<ItemRef>,
    /// They are the oldest, in order. That is always so with [`Goal::may_sort`].
    pub(super) is_sorted: bool,
    pub(super) revision: i64,
    /// The number of keys in the range that was searched.
    keys: i64,
    /// An item was seen, claimed or not.
    has_items: bool,
}

impl<'a> Search<'a> {
    /// Unless `needs_claims`, a user who may read only the items gets a search that ignores claims.
    pub(super) async fn start(store: &'a Store, needs_claims: bool) -> Result<Search<'a>> {
        static WARNING: Once = Once::new();
        let error = match Search::with_claims(store).await {
            Err(error) if error.kind == Kind::PermissionDenied && !needs_claims => error,
            search => return search,
        };

        // The denial may concern the items.
        let items = store.client.range(count(store.layout.items())).await?;
        WARNING.call_once(|| tracing::warn!(%error, "this user may not read the claims of a queue, so dequeue can take items that other consumers have claimed"));
        Ok(Search {
            store,
            waiting: 0,
            claims: None,
            floor: None,
            items: None,
            window: None,
            counters: 0,
            revision: items.header.revision,
        })
    }

    /// Reads the length of the line, the floor and the window.
    async fn with_claims(store: &'a Store) -> Result<Search<'a>> {
        let layout = &store.layout;
        let memory: Arc<Memory> = store.client.shared_state(layout.line());
        let last_floor = memory.floor.lock().clone();
        let from = last_floor.as_ref().map(|item| layout.lock_of(item));
        let from = from.unwrap_or(layout.claims().key);

        let first = |keys| Range {
            limit: PAGE,
            ..keys_only(keys)
        };
        let highest = Range {
            sort: Some(Sort {
                by: SortBy::Key,
                order: Order::Descending,
            }),
            ..first(KeyRange::between(from, layout.claims().end))
        };
        let line = KeyRange::prefix(layout.line());
        let counts = [line, layout.counters(), layout.claims()].map(count);
        let reads = |last| {
            let counts = counts.iter().cloned();
            counts.chain([highest.clone(), last]).map(Op::Range)
        };
        let txn = Txn::when([Compare::missing(layout.window())])
            .then(reads(first(layout.items())))
            .otherwise(reads(Range::new(KeyRange::key(layout.window()))));
        let done = store.client.txn(txn).await?;

        let [line, counters, all, mut claims, last] = ranges(done.results);
        (claims.count, claims.more) = (all.count, all.count > claims.kvs.len() as i64);
        let lowest = claims.kvs.last();
        let floor = lowest.and_then(|kv| layout.claimed_item(&kv.key));
        *memory.floor.lock() = floor.clone().filter(|_| all.count > MIN_WINDOW);
        let floor = floor.or(last_floor).filter(|_| claims.more);

        let window = last.kvs.first().filter(|_| !done.succeeded);
        Ok(Search {
            store,
            waiting: line.count as usize,
            claims: Some(claims),
            floor,
            window: window.and_then(|kv| layout.decode(&kv.value)),
            items: done.succeeded.then_some(last),
            counters: counters.count,
            revision: done.header.revision,
        })
    }

    pub(super) fn reads_claims(&self) -> bool {
        self.claims.is_some()
    }

    pub(super) async fn find(&self, goal: Goal) -> Result<Found> {
        let Some(claims) = &self.claims else {
            return self.read(self.oldest(None), goal).await;
        };

        let found = match &self.items {
            Some(items) if !items.more && !claims.more => {
                let mut kvs = items.kvs.clone();
                kvs.sort_by_key(|kv| kv.mod_revision);
                self.unclaimed(&kvs, claims, goal)
            }
            Some(items) if items.count - claims.count <= MIN_WINDOW || failpoint!(SortBacklog) => {
                self.read(self.oldest(None), goal).await?
            }
            _ => self.find_in_backlog(claims.count, goal).await?,
        };

        if !found.has_items && claims.count == 0 && (self.counters > 0 || self.items.is_none()) {
            self.remove_leftovers(found.revision).await?;
        }
        Ok(found)
    }

    async fn find_in_backlog(&self, claims: i64, goal: Goal) -> Result<Found> {
        if let Some(window) = &self.window {
            let found = self.read(self.oldest(Some(window)), goal).await?;
            if !found.free.is_empty() {
                return Ok(found);
            }
        }

        let any = self
            .read(keys_only(self.store.layout.items()), goal)
            .await?;
        if any.free.is_empty() || !goal.may_sort {
            return Ok(any);
        }

        // This size balances the sort of the window for each item against the sort of the backlog
        // for each window.
        let size = any.keys.max(0).saturating_mul(2).isqrt().max(MIN_WINDOW);
        let window = self
            .move_window(&any.free[0], size + claims.min(size))
            .await?;
        let found = self.read(self.oldest(window.as_ref()), goal).await?;
        if found.free.is_empty() {
            return self.read(self.oldest(None), goal).await;
        }
        Ok(found)
    }

    /// Stores the window of the `size` oldest items from the key of `first` on, or removes it if
    /// there are no others.
    async fn move_window(&self, first: &ItemRef, size: i64) -> Result<Option<ItemRef>> {
        let Store { client, layout, .. } = self.store;
        let oldest = Range {
            keys: KeyRange::between(first.key.clone(), layout.items().end),
            limit: size,
            ..self.oldest(None)
        };
        let RangeResult { kvs, more, .. } = client.range(oldest).await?;

        let items = kvs.iter().filter(|kv| layout.id(&kv.key).is_some());
        let bounds = items.map(|kv| &kv.key).max().zip(kvs.last());
        let window = bounds.filter(|_| more).map(|(key, newest)| ItemRef {
            key: key.clone(),
            revision: newest.mod_revision,
        });

        let write = match &window {
            Some(window) => Op::Put(Put::new(layout.window(), layout.encode(window))),
            None => Op::Delete(Delete::new(KeyRange::key(layout.window()))),
        };
        self.write_if_allowed(Txn::when([]).then([write])).await?;
        Ok(window)
    }

    /// Deletes what other kinds of consumers leave behind in a queue that had no item at
    /// `revision`.
    async fn remove_leftovers(&self, revision: i64) -> Result<()> {
        let layout = &self.store.layout;
        let none_added = Compare::mod_revision(Bytes::new(), Relation::Less, revision + 1);
        let leftovers = [layout.counters(), KeyRange::key(layout.window())];
        let txn = Txn::when([none_added.over(layout.items())])
            .then(leftovers.map(|keys| Op::Delete(Delete::new(keys))));
        self.write_if_allowed(txn).await
    }

    /// Deletes the counters below `floor` that have neither an item nor a claim. They would make
    /// every search look for a returned item.
    async fn remove_orphans(&self, view: &View, floor: &[u8]) -> Result<()> {
        let Store { client, layout, .. } = self.store;
        let counters = client
            .range(keys_only(layout.counters_below(floor)))
            .await?;
        let counted = counters.kvs.iter().map(|kv| layout.counted_item(&kv.key));

        // A few in each search, because its caller waits.
        let orphans = Vec::from_iter(
            counted
                .filter(|it| !view.is_claimed(layout, it))
                .take(PAGE as usize),
        );
        for item in orphans {
            let delete = Op::Delete(Delete::new(layout.counter_and_refund_of(&item)));
            let txn = Txn::when([Compare::missing(item)]).then([delete]);
            self.write_if_allowed(txn).await?;
        }
        Ok(())
    }

    async fn write_if_allowed(&self, txn: Txn) -> Result<()> {
        match self.store.client.txn(txn).await {
            Err(error) if !prevents_claims(&error) => Err(error),
            _ => Ok(()),
        }
    }

    /// The items in `window`, or all, in the order of the queue.
    fn oldest(&self, window: Option<&ItemRef>) -> Range {
        let mut range = keys_only(self.store.layout.items());
        range.sort = Some(Sort {
            by: SortBy::ModRevision,
            order: Order::Ascending,
        });
        if let Some(window) = window {
            range.keys.end = [&window.key[..], b"\0"].concat().into();
            range.max_mod_revision = window.revision;
        }
        range
    }

    /// Finds the first unclaimed ones of `items`.
    async fn read(&self, items: Range, goal: Goal) -> Result<Found> {
        let Store { client, layout, .. } = self.store;
        let memory: Arc<Memory> = client.shared_state(layout.line());
        let mut floor = self.floor.clone();
        let end_of_window = items.keys.end.strip_suffix(b"\0");
        if let Some(end) = end_of_window {
            floor = floor.min(Some(Bytes::copy_from_slice(end)));
        }

        let mut limit = PAGE + goal.items as i64;
        loop {
            // Before the request, so that it is not newer than its response.
            let view = memory.view.lock().clone();
            let reads = self.reads(items.clone(), floor.as_ref(), limit);
            let txn = Txn::when([]).then(reads.into_iter().map(Op::Range));
            let done = client.txn(txn).await?;
            let [page, claims, items_below, claims_below, counters_below] = ranges(done.results);
            // A backlog is never mirrored.
            if items_below.count > 2 * claims_below.count {
                floor = None;
                continue;
            }

            let last_read = claims.kvs.last().filter(|_| claims.more);
            let is_known =
                |kv: &&KeyValue| last_read.is_none_or(|it| layout.lock_of(&kv.key) <= it.key);
            let known = page.kvs.iter().take_while(is_known).count();
            let is_complete = !page.more && known == page.kvs.len();
            let mut found = Found {
                is_sorted: items.sort.is_some(),
                revision: done.header.revision,
                keys: page.count,
                ..self.unclaimed(&page.kvs[..known], &claims, goal)
            };
            if found.free.is_empty() && !is_complete {
                limit = limit.saturating_mul(PAGE);
                continue;
            }

            let has_returned = counters_below.count > claims_below.count;
            let needs_view = has_returned
                || items_below.count != claims_below.count
                || (found.free.is_empty() && goal.confirms_empty && end_of_window.is_none())
                || CATCH_UP.contains(&(claims_below.count - view.claims()));
            let Some(floor) = floor.as_ref().filter(|_| needs_view) else {
                return Ok(found);
            };
            let update = memory.update(self.store, view, floor, found.revision);
            let view = match Box::pin(update).await {
                Err(error) if lacks_history(&error) => {
                    *memory.view.lock() = Arc::default();
                    continue;
                }
                updated => updated?,
            };
            if has_returned && view.free().next().is_none() {
                Box::pin(self.remove_orphans(&view, floor)).await?;
            }

            // An item that is newer than the page or the window might overtake one beyond it.
            let last = found.free.last().filter(|_| !is_complete);
            let newest = last.map_or(items.max_mod_revision, |it| it.revision);
            let below = view.free().take_while(|it| it.key < floor);
            found
                .free
                .splice(..0, below.filter(|it| newest == 0 || it.revision <= newest));
            found.free.sort_by_key(|it| it.revision);
            found.free.truncate(goal.items);
            return Ok(found);
        }
    }

    /// The reads of the items and the claims from the item `floor` on, and of the numbers of
    /// items, claims and counters below it.
    fn reads(&self, items: Range, floor: Option<&Bytes>, limit: i64) -> Vec<Range> {
        let layout = &self.store.layout;
        let [mut items, mut claims] =
            [items, keys_only(layout.claims())].map(|it| Range { limit, ..it });
        match floor {
            _ if self.claims.is_none() => vec![items],
            None => vec![items, claims],
            Some(floor) => {
                let (items_below, claims_below);
                (items_below, items.keys) = split(&items.keys, floor);
                (claims_below, claims.keys) = split(&claims.keys, &layout.lock_of(floor));
                let below = [items_below, claims_below, layout.counters_below(floor)];
                [items, claims]
                    .into_iter()
                    .chain(below.map(count))
                    .collect()
            }
        }
    }

    fn unclaimed(&self, kvs: &[KeyValue], claims: &RangeResult, goal: Goal) -> Found {
        let layout = &self.store.layout;
        let claims = claims.kvs.iter();
        let claimed: HashSet<_> = claims
            .filter_map(|kv| layout.claimed_item(&kv.key))
            .collect();
        let mut items = kvs.iter().filter(|kv| layout.id(&kv.key).is_some());
        let free = items.clone().filter(|kv| !claimed.contains(&kv.key));
        Found {
            free: free.take(goal.items).map(ItemRef::from).collect(),
            is_sorted: true,
            revision: self.revision,
            keys: kvs.len() as i64,
            has_items: items.next().is_some(),
        }
    }
}
