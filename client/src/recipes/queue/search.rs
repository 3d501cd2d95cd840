//! Finds the oldest unclaimed items. Usually it transfers only a few keys and sorts only a part of the backlog.
//!
//! Items are ordered by revision, and a server sorts every key of the range that a request specifies. The keys are
//! times, so their order is almost the same. Two bounds use that to narrow the range, and neither relies on it:
//!
//! - The *window* ends at the highest key of the oldest few hundred items. Later writes have higher revisions, so it
//!   stays valid. It is stored, so that all consumers share one sort of the backlog.
//! - The *floor* is an id near the highest claim. If items and claims below it are equal in number, none is free there.
//!   Otherwise a bisection of these counts leads to the free item.

use std::collections::HashSet;
use std::mem::take;
use std::sync::{Arc, Once};

use bytes::Bytes;
use keystead_proto::mvccpb::KeyValue;

use super::layout::ItemRef;
use super::store::{Store, count, keys_only, prevents_claims};
use crate::error::{Kind, Result};
use crate::key_range::KeyRange;
use crate::kv::delete::Delete;
use crate::kv::put::Put;
use crate::kv::range::{Order, Range, RangeResult, Sort, SortBy};
use crate::mutex::Mutex;
use crate::txn::compare::{Compare, Relation};
use crate::txn::{Op, Txn, ranges};

/// How many keys a search reads at first, and the factor by which that grows until it finds a free item.
const PAGE: i64 = 8;
/// The fewest items of a window. Sorting this many costs a server about as much as one more request.
const MIN_WINDOW: i64 = 256;

/// One search for free items.
pub(super) struct Search<'a> {
    store: &'a Store,
    /// The number of clients in the line.
    pub(super) waiting: usize,
    /// The claims with the highest ids, and the number of all. `None` if the user may not read claims.
    claims: Option<RangeResult>,
    /// The first items in key order. They are not read if a window is stored, because etcd would count the backlog.
    items: Option<RangeResult>,
    /// No item of this revision or older has a higher key.
    window: Option<ItemRef>,
    counters: i64,
    revision: i64,
}

/// The lowest claim that a client's last search has read, if there were many. The server visits
/// all keys of a range to find the highest, so the next search begins there.
#[derive(Default)]
struct LastFloor(Mutex<Option<Bytes>>);

/// What a search must achieve.
#[derive(Clone, Copy)]
pub(super) struct Goal {
    /// The most items to find.
    pub(super) items: usize,
    /// It may sort a long backlog. Only one consumer at a time should.
    pub(super) may_sort: bool,
}

/// Unclaimed items at one revision.
pub(super) struct Found {
    /// Empty only if the queue has none.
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
        let revision = store
            .client
            .range(count(store.layout.items()))
            .await?
            .header
            .revision;
        WARNING.call_once(|| tracing::warn!(%error, "this user may not read the claims of a queue, so dequeue can take items that other consumers have claimed"));
        Ok(Search {
            store,
            waiting: 0,
            claims: None,
            items: None,
            window: None,
            counters: 0,
            revision,
        })
    }

    /// Reads the length of the line, the floor and the window.
    async fn with_claims(store: &'a Store) -> Result<Search<'a>> {
        let layout = &store.layout;
        let last_floor: Arc<LastFloor> = store.client.shared_state(layout.line());
        let from = last_floor.0.lock().clone().unwrap_or(layout.claims().key);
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
        let reads = |last| {
            let counts = [
                KeyRange::prefix(layout.line()),
                layout.counters(),
                layout.claims(),
            ]
            .map(count);
            counts
                .into_iter()
                .chain([highest.clone(), last])
                .map(Op::Range)
        };
        let txn = Txn::when([Compare::missing(layout.window())])
            .then(reads(first(layout.items())))
            .otherwise(reads(Range::new(KeyRange::key(layout.window()))));
        let done = store.client.txn(txn).await?;

        let [line, counters, all, mut claims, last] = ranges(done.results);
        (claims.count, claims.more) = (all.count, all.count > claims.kvs.len() as i64);
        let floor = claims.kvs.last().filter(|_| all.count > MIN_WINDOW);
        *last_floor.0.lock() = floor.map(|kv| kv.key.clone());
        if claims.more && claims.kvs.is_empty() {
            return Box::pin(Search::with_claims(store)).await;
        }

        let window = last.kvs.first().filter(|_| !done.succeeded);
        Ok(Search {
            store,
            waiting: line.count as usize,
            claims: Some(claims),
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
                self.find_among_few(items.count - claims.count, claims.count, goal)
                    .await?
            }
            _ => self.find_in_backlog(claims.count, goal).await?,
        };
        if !found.has_items && claims.count == 0 && (self.counters > 0 || self.items.is_none()) {
            self.remove_leftovers(found.revision).await?;
        }
        Ok(found)
    }

    async fn find_among_few(&self, free: i64, claims: i64, goal: Goal) -> Result<Found> {
        // A single free item needs no sort of the delayed items behind it.
        if free == 1 && claims > MIN_WINDOW {
            let found = self
                .read(
                    keys_only(self.store.layout.items()),
                    Goal { items: 1, ..goal },
                )
                .await?;
            return Ok(Found {
                is_sorted: true,
                ..found
            });
        }
        self.read(self.oldest(None), goal).await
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
        // This size balances the sort of the window for each item against the sort of the backlog for each window.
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

    /// Deletes what other kinds of consumers leave behind in a queue that had no item at `revision`.
    async fn remove_leftovers(&self, revision: i64) -> Result<()> {
        let layout = &self.store.layout;
        let none_added = Compare::mod_revision(Bytes::new(), Relation::Less, revision + 1);
        let leftovers = [layout.counters(), KeyRange::key(layout.window())];
        let txn = Txn::when([none_added.over(layout.items())])
            .then(leftovers.map(|keys| Op::Delete(Delete::new(keys))));
        self.write_if_allowed(txn).await
    }

    /// Deletes the counters and delays of deleted items, so that later searches can trust the counts.
    async fn remove_orphans(&self, items: &[KeyValue]) -> Result<()> {
        let Store { client, layout, .. } = self.store;
        let items: HashSet<_> = items.iter().map(|kv| &kv.key).collect();
        let counters = client.range(keys_only(layout.counters())).await?.kvs;
        let counted = counters
            .iter()
            .filter_map(|kv| layout.counted_item(&kv.key));

        // A few in each search, because its caller waits.
        let orphans = Vec::from_iter(counted.filter(|it| !items.contains(it)).take(PAGE as usize));
        for item in orphans {
            let keys = [
                layout.counter_and_refund_of(&item),
                KeyRange::key(layout.delay_of(&item)),
            ];
            let deletes = keys.map(|keys| Op::Delete(Delete::new(keys)));
            self.write_if_allowed(Txn::when([Compare::missing(item)]).then(deletes))
                .await?;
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
        let highest = self.claims.as_ref().filter(|claims| claims.more);
        let mut floor = highest
            .and_then(|claims| layout.claimed_item(&claims.kvs.last()?.key))
            .map(|key| match items.keys.end.strip_suffix(b"\0") {
                Some(end_of_window) => key.min(Bytes::copy_from_slice(end_of_window)),
                None => key,
            });
        let mut limit = PAGE + goal.items as i64;
        let (mut may_bisect, mut is_verifying) = (true, false);
        loop {
            let reads = self.reads(items.clone(), floor.as_ref(), limit);
            let txn = Txn::when([]).then(reads.into_iter().map(Op::Range));
            let done = client.txn(txn).await?;
            let [page, claims, items_below, claims_below] = ranges(done.results);
            if items_below.count != claims_below.count {
                floor = match floor.filter(|_| take(&mut may_bisect)) {
                    Some(floor) => self.lower_floor(&floor, claims_below.count).await?,
                    None => None,
                };
                continue;
            }

            let last_read = claims.kvs.last().filter(|_| claims.more);
            let is_known =
                |kv: &&KeyValue| last_read.is_none_or(|it| layout.lock_of(&kv.key) <= it.key);
            let known = page.kvs.iter().take_while(is_known).count();
            let found = Found {
                is_sorted: items.sort.is_some(),
                revision: done.header.revision,
                keys: page.count,
                ..self.unclaimed(&page.kvs[..known], &claims, goal)
            };

            // The claim of a deleted item offsets a returned item in the counts. Both have counters.
            let is_certain = floor.is_none() || highest.is_none_or(|it| self.counters <= it.count);
            let is_complete = !page.more && known == page.kvs.len();
            if is_complete && is_verifying && items.max_mod_revision == 0 {
                self.remove_orphans(&page.kvs).await?;
            }
            if !found.free.is_empty() || (is_complete && is_certain) {
                return Ok(found);
            }
            if is_complete {
                (floor, is_verifying) = (None, true);
                limit = limit.saturating_add(claims_below.count);
            } else {
                limit = limit.saturating_mul(PAGE);
            }
        }
    }

    /// Finds a floor just below the first free item, which lies below `floor` among so many
    /// `claims`. `None` if it is as cheap to read them all.
    async fn lower_floor(&self, floor: &Bytes, claims: i64) -> Result<Option<Bytes>> {
        let Store { client, layout, .. } = self.store;
        if claims <= PAGE * PAGE {
            return Ok(None);
        }
        let first = Range {
            limit: 1,
            ..keys_only(layout.claims())
        };
        let first = client.range(first).await?.kvs.pop();
        let first = first.and_then(|kv| layout.nanos_of(&layout.claimed_item(&kv.key)?));
        let Some((first, last)) = first.zip(layout.nanos_of(floor)) else {
            return Ok(None);
        };

        // Each bound is an id with the number of claims below it. Delays usually end in order, so
        // the first probe is at the first claim.
        let (mut low, mut high, mut probe) = ((0, 0), (last, claims), first);
        while high.1 - low.1 > PAGE && low.0 < probe {
            let counts = self.counts_below(&layout.item_at(probe)).map(Op::Range);
            let [items, claims] = ranges(client.txn(Txn::when([]).then(counts)).await?.results);
            match items.count == claims.count {
                true => low = (probe, claims.count),
                false => high = (probe, claims.count),
            }
            probe = low.0.midpoint(high.0);
        }
        Ok(Some(layout.item_at(low.0)).filter(|it| it <= floor))
    }

    fn counts_below(&self, floor: &Bytes) -> [Range; 2] {
        let layout = &self.store.layout;
        [
            (layout.items(), floor.clone()),
            (layout.claims(), layout.lock_of(floor)),
        ]
        .map(|(all, end)| count(KeyRange::between(all.key, end)))
    }

    /// The reads of the items and the claims from the item `floor` on, and of their numbers below it.
    fn reads(&self, items: Range, floor: Option<&Bytes>, limit: i64) -> Vec<Range> {
        let layout = &self.store.layout;
        let [mut items, mut claims] =
            [items, keys_only(layout.claims())].map(|it| Range { limit, ..it });
        match floor {
            _ if self.claims.is_none() => vec![items],
            None => vec![items, claims],
            Some(floor) => {
                (items.keys.key, claims.keys.key) = (floor.clone(), layout.lock_of(floor));
                [[items, claims], self.counts_below(floor)].concat()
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
