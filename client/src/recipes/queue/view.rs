//! What a client knows of the older part of a queue, where claimed and delayed items accumulate.
//!
//! It is kept between searches and updated in place, so a search pays only for what has changed.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::layout::{ItemRef, Layout};
use super::mirror::{Delta, Mirror, split};
use super::store::Store;
use crate::types::error::Result;

/// The items and the claims below some id, at one revision.
#[derive(Clone, Default)]
pub(super) struct View {
    items: Mirror,
    claims: Mirror,
    /// The items without a claim, with their revisions.
    free: BTreeMap<Bytes, i64>,
}

impl View {
    /// Reads the changes of the items and of the claims up to `revision`. With them the view
    /// reaches `floor`, and keeps the claims that it has beyond it.
    pub(super) async fn deltas(
        &self,
        Store { client, layout, .. }: &Store,
        floor: &Bytes,
        revision: i64,
    ) -> Result<(Delta, Delta)> {
        let last = self.claims.entries.last_key_value();
        let last = last.and_then(|(key, _)| layout.claimed_item(key));
        let end = last.unwrap_or_default().max(floor.clone());

        let (items, _) = split(&layout.items(), &end);
        let (claims, _) = split(&layout.claims(), &layout.lock_of(&end));
        tokio::try_join!(
            self.items.delta(client, items, revision),
            self.claims.delta(client, claims, revision)
        )
    }

    pub(super) fn apply(&mut self, layout: &Layout, (items, claims): &(Delta, Delta)) {
        self.items.apply(items);
        self.claims.apply(claims);

        let of_claims = claims.keys().filter_map(|key| layout.claimed_item(key));
        for item in items.keys().cloned().chain(of_claims) {
            let is_free = layout.id(&item).is_some() && !self.is_claimed(layout, &item);
            match self.items.entries.get(&item) {
                Some(&revision) if is_free => self.free.insert(item, revision),
                _ => self.free.remove(&item),
            };
        }
    }

    pub(super) fn is_claimed(&self, layout: &Layout, item: &[u8]) -> bool {
        let lock = layout.lock_of(item);
        let next = self.claims.entries.range(lock.clone()..).next();
        next.is_some_and(|(key, _)| key.starts_with(&lock))
    }

    pub(super) fn claims(&self) -> i64 {
        self.claims.entries.len() as i64
    }

    /// The unclaimed items, in key order.
    pub(super) fn free(&self) -> impl Iterator<Item = ItemRef> {
        self.free.iter().map(|(key, &revision)| ItemRef {
            key: key.clone(),
            revision,
        })
    }
}
