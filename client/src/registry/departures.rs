//! Feeds a resolver's [`Fallback`] from its cache. The resolver itself reads changes only when it
//! is used, which is too late to know whether they followed a disconnection.

use std::sync::Arc;

use bytes::Bytes;
use keystead_proto::mvccpb::KeyValue;
use tokio::time::Instant;

use super::entry::RegistryEntry;
use super::fallback::Fallback;
use crate::cache::{Cache, CacheView, Observer};
use crate::engine::watch::notice::Event;
use crate::types::mutex::Mutex;

/// The deleted keys to which the resolvers of one cache fall back.
pub(super) struct Departures(Mutex<State>);

struct State {
    fallback: Fallback<Bytes, KeyValue>,
    /// A copy of the fallback's keys, which is made when a resolver asks for it.
    keys: Option<Arc<CacheView>>,
}

impl Departures {
    /// Becomes the observer of `cache`.
    pub(super) fn of(cache: &Cache) -> Arc<Departures> {
        let departures = Arc::new(Departures(Mutex::new(State {
            fallback: Fallback::new(Instant::now()),
            keys: None,
        })));
        cache.observe(departures.clone());
        departures
    }

    /// Returns the same allocation until the keys change.
    pub(super) fn keys(&self) -> Arc<CacheView> {
        let mut state = self.0.lock();
        state.expire(Instant::now());
        let State { fallback, keys } = &mut *state;
        let copy = || {
            let all = fallback.services().flat_map(|it| fallback.endpoints(it));
            let mut kvs = Vec::from_iter(all.cloned());
            kvs.sort_by(|a, b| a.key.cmp(&b.key));
            Arc::new(CacheView { revision: 0, kvs })
        };
        keys.get_or_insert_with(copy).clone()
    }
}

impl Observer for Departures {
    fn set_connected(&self, is_connected: bool) {
        self.0
            .lock()
            .fallback
            .set_connected(is_connected, Instant::now());
    }

    fn changed(&self, events: &[Event]) {
        let (mut state, now) = (self.0.lock(), Instant::now());
        state.expire(now);
        if !state.fallback.is_recording(now) {
            return;
        }

        state.keys = None;
        let fallback = &mut state.fallback;
        let decode = |kv: &KeyValue| RegistryEntry::decode(&kv.key, &kv.value);
        for event in events {
            if let Some(entry) = decode(&event.kv) {
                fallback.written(&entry.service, &entry.endpoint.address, now);
            } else if let Some(before) = event.prev_kv.as_ref().filter(|it| it.lease != 0)
                && let Some(entry) = decode(before).filter(|it| it.failure.is_none())
            {
                fallback.deleted(&entry.service, &entry.endpoint.address, before.clone(), now);
            }
        }
    }
}

impl State {
    fn expire(&mut self, now: Instant) {
        if !self.fallback.expire(now).is_empty() {
            self.keys = None;
        }
    }
}
