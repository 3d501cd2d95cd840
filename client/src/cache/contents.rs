//! The keys of a cache at one revision, and its subscribers. All changes are made under one lock:
//! readers never see half a revision, and a subscriber's state and changes always fit together.
//! This file does no I/O.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use keystead_proto::mvccpb::KeyValue;
use tokio::sync::watch;

use super::CacheView;
use super::subscription::Inbox;
use crate::engine::watch::notice::{Event, EventKind};
use crate::types::error::{Code, Error, Kind, Result};
use crate::types::key_range::KeyRange;
use crate::types::mutex::RwLock;

/// The state that all readers share.
#[derive(Default)]
pub(super) struct Contents {
    state: RwLock<CachedRange>,
    position: watch::Sender<Position>,
}

/// How far the cache has come. It is updated after the keys.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Position {
    /// 0 until the first state has been loaded.
    pub revision: i64,
    /// The number of changes to the keys.
    pub version: u64,
    /// The number of times the cluster was restored.
    pub restores: u64,
    /// The cache has ended and receives no more changes.
    pub ended: bool,
}

/// Sees changes and interruptions in their order, before any reader does. It is called under the
/// cache's lock, and must not use the cache.
pub(crate) trait Observer: Send + Sync {
    fn set_connected(&self, is_connected: bool);
    fn changed(&self, events: &[Event]);
}

#[derive(Default)]
struct CachedRange {
    keys: Keys,
    revision: i64,
    /// The error with which the cache ended.
    ended: Option<Error>,
    /// The error that currently interrupts the watch.
    interruption: Option<Error>,
    inboxes: Vec<Weak<Inbox>>,
    observer: Option<Arc<dyn Observer>>,
}

/// Keys in order, with their total size.
#[derive(Default)]
pub(super) struct Keys {
    by_key: BTreeMap<Bytes, KeyValue>,
    bytes: usize,
}

/// The keys at one revision, locked for reading.
pub(super) struct View<'a>(&'a CachedRange);

impl View<'_> {
    pub(super) fn revision(&self) -> i64 {
        self.0.revision
    }

    pub(super) fn len(&self) -> usize {
        self.0.keys.by_key.len()
    }

    pub(super) fn get(&self, key: &Bytes) -> Option<KeyValue> {
        self.0.keys.by_key.get(key).cloned()
    }

    pub(super) fn range(&self, keys: &KeyRange) -> Vec<KeyValue> {
        if keys.is_single() {
            return self.get(&keys.key).into_iter().collect();
        }
        let end = match &keys.end[..] {
            [0] => Bound::Unbounded,
            end if end <= &keys.key[..] => return Vec::new(),
            _ => Bound::Excluded(keys.end.clone()),
        };
        let within = (Bound::Included(keys.key.clone()), end);
        let within = self.0.keys.by_key.range(within);
        within.map(|(_, kv)| kv.clone()).collect()
    }
}

impl Contents {
    /// # Errors
    /// The error with which the cache ended.
    pub(super) fn read<T>(&self, read: impl FnOnce(View<'_>) -> T) -> Result<T> {
        let state = self.state.read();
        match &state.ended {
            Some(error) => Err(error.clone()),
            None => Ok(read(View(&state))),
        }
    }

    /// Like [`Contents::read`], for a caller that needs the keys.
    ///
    /// # Errors
    /// Also `Unavailable`: they have not been loaded.
    pub(super) fn read_loaded<T>(&self, read: impl FnOnce(View<'_>) -> T) -> Result<T> {
        self.read(|view| match &view.0.interruption {
            Some(cause) if view.revision() == 0 => Err(Error {
                retryable: true,
                ..Error::local(
                    Kind::Unavailable,
                    Code::Unavailable,
                    format!("not loaded yet: {cause}"),
                )
            }),
            _ => Ok(read(view)),
        })?
    }

    /// Records why the keys are missing, unless they have just arrived. The observer will see the
    /// first load as a change from the `inherited` keys.
    pub(super) fn start_offline(&self, cause: Error, inherited: &[KeyValue]) {
        let mut state = self.state.write();
        if state.revision == 0 {
            state.interruption.get_or_insert(cause);
            for kv in inherited {
                state.keys.put(kv.clone());
            }
        }
    }

    /// The loaded or inherited keys, for a forked child. `None` if there are neither, or if the fork
    /// interrupted a change.
    pub(super) fn keys_at_fork(&self) -> Option<CacheView> {
        let state = self.state.try_read()?;
        let has_keys = state.revision > 0 || !state.keys.by_key.is_empty();
        (has_keys && state.ended.is_none()).then(|| CacheView {
            revision: state.revision,
            kvs: state.keys.by_key.values().cloned().collect(),
        })
    }

    pub(super) fn position(&self) -> Position {
        *self.position.borrow()
    }

    pub(super) fn watch(&self) -> watch::Receiver<Position> {
        self.position.subscribe()
    }

    /// The error that currently interrupts the watch, if there is one.
    pub(super) fn interruption(&self) -> Option<Error> {
        self.state.read().interruption.clone()
    }

    pub(super) fn observe(&self, observer: Arc<dyn Observer>) {
        let mut state = self.state.write();
        observer.set_connected(state.interruption.is_none());
        state.observer = Some(observer);
    }

    /// Registers `inbox` for all further changes and returns the current keys. Before they are
    /// loaded, it returns `None` and wakes `inbox` later.
    pub(super) fn subscribe(&self, inbox: &Arc<Inbox>) -> Result<Option<CacheView>> {
        let mut state = self.state.write();
        if let Some(error) = &state.ended {
            return Err(error.clone());
        }
        let inboxes = &mut state.inboxes;
        inboxes.retain(|other| other.strong_count() > 0);
        if !inboxes
            .iter()
            .any(|other| other.as_ptr() == Arc::as_ptr(inbox))
        {
            inboxes.push(Arc::downgrade(inbox));
        }
        if state.revision == 0 {
            return Ok(None);
        }

        inbox.empty();
        Ok(Some(CacheView {
            revision: state.revision,
            kvs: state.keys.by_key.values().cloned().collect(),
        }))
    }

    /// Applies the changes of one revision. Returns the size of the keys in bytes. Does nothing
    /// once the cache has ended.
    pub(super) fn apply(&self, events: Vec<Event>, revision: i64) -> usize {
        let mut state = self.state.write();
        if state.ended.is_some() {
            return 0;
        }
        let events = events.into_iter().map(|event| state.keys.apply(event));
        let events = events.collect();
        state.revision = revision;
        state.publish(events);
        self.publish_position(&state, true, false);
        state.keys.bytes
    }

    /// There are no further changes up to `revision`.
    pub(super) fn progress(&self, revision: i64) {
        let mut state = self.state.write();
        state.revision = state.revision.max(revision);
        self.publish_position(&state, false, false);
    }

    /// Replaces all keys with a newly read state, which may be older if the cluster was restored.
    /// Does nothing once the cache has ended.
    pub(super) fn replace(&self, keys: Keys, revision: i64, restored: bool) {
        let mut state = self.state.write();
        if state.ended.is_some() {
            return;
        }
        if state.revision == 0 {
            state
                .inboxes
                .iter()
                .filter_map(Weak::upgrade)
                .for_each(|inbox| inbox.wake());
        }

        let before = std::mem::replace(&mut state.keys, keys);
        let changes = before.difference(&state.keys, revision);
        state.revision = revision;
        state.set_interruption(None);
        let changed = !changes.is_empty();
        state.publish(changes);
        self.publish_position(&state, changed, restored);
    }

    /// Records the error that interrupts the watch, or that it is connected again, and wakes the
    /// waiting readers.
    pub(super) fn set_interruption(&self, error: Option<Error>) {
        self.state.write().set_interruption(error);
        self.position.send_modify(|_| {});
    }

    /// Closes the cache and drops its keys. Only the first error is kept.
    pub(super) fn end(&self, error: Error) {
        let mut state = self.state.write();
        if state.ended.is_some() {
            return;
        }
        state.keys = Keys::default();
        state.ended = Some(error);
        for inbox in std::mem::take(&mut state.inboxes) {
            if let Some(inbox) = inbox.upgrade() {
                inbox.wake();
            }
        }
        drop(state);
        self.position.send_modify(|position| position.ended = true);
    }

    fn publish_position(&self, state: &CachedRange, changed: bool, restored: bool) {
        self.position.send_modify(|position| {
            position.revision = state.revision;
            position.version += u64::from(changed);
            position.restores += u64::from(restored);
        });
    }
}

impl CachedRange {
    fn set_interruption(&mut self, error: Option<Error>) {
        if let Some(observer) = &self.observer {
            observer.set_connected(error.is_none());
        }
        self.interruption = error;
    }

    /// Passes changes to all subscribers and forgets dropped ones.
    fn publish(&mut self, events: Vec<Event>) {
        if events.is_empty() {
            return;
        }
        if let Some(observer) = &self.observer {
            observer.changed(&events);
        }
        let revision = self.revision;
        let events: Arc<[Event]> = events.into();
        self.inboxes.retain(|inbox| {
            let inbox = inbox.upgrade();
            if let Some(inbox) = &inbox {
                inbox.push(revision, &events);
            }
            inbox.is_some()
        });
    }
}

impl Keys {
    /// The size of all keys, in bytes.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Stores a key and returns its previous value.
    pub(super) fn put(&mut self, kv: KeyValue) -> Option<KeyValue> {
        self.bytes += size_bytes(&kv);
        let before = self.by_key.insert(kv.key.clone(), kv);
        self.bytes -= before.as_ref().map_or(0, size_bytes);
        before
    }

    fn remove(&mut self, key: &Bytes) -> Option<KeyValue> {
        let before = self.by_key.remove(key);
        self.bytes -= before.as_ref().map_or(0, size_bytes);
        before
    }

    /// Applies an event and returns it for the subscribers: with the previous value, and copied out
    /// of the received message.
    fn apply(&mut self, event: Event) -> Event {
        let kv = detached_copy(event.kv);
        let prev_kv = match event.kind {
            EventKind::Put => self.put(kv.clone()),
            EventKind::Delete => self.remove(&kv.key),
        };
        Event {
            kv,
            prev_kv,
            ..event
        }
    }

    /// The changes that turn these keys into `later`, in key order.
    fn difference(self, later: &Keys, revision: i64) -> Vec<Event> {
        let mut gone = self.by_key;
        let mut events = Vec::new();
        for (key, kv) in &later.by_key {
            let before = gone.remove(key);
            if before.as_ref() != Some(kv) {
                events.push(Event {
                    kind: EventKind::Put,
                    kv: kv.clone(),
                    prev_kv: before,
                });
            }
        }
        events.extend(gone.into_iter().map(|(key, before)| Event {
            kind: EventKind::Delete,
            kv: KeyValue {
                key,
                mod_revision: revision,
                ..Default::default()
            },
            prev_kv: Some(before),
        }));
        events.sort_by(|one, other| one.kv.key.cmp(&other.kv.key));
        events
    }
}

/// Copies a key and its value, because the received ones keep the whole message in memory.
pub(super) fn detached_copy(kv: KeyValue) -> KeyValue {
    let mut value = Bytes::from([&kv.key[..], &kv.value].concat());
    KeyValue {
        key: value.split_to(kv.key.len()),
        value,
        ..kv
    }
}

/// Approximate overhead of a key besides its name and value: its entry in the tree, whose nodes are
/// two thirds full, and the allocator's overhead.
const KEY_BYTES: usize = size_of::<(Bytes, KeyValue)>() * 3 / 2 + 16;

fn size_bytes(kv: &KeyValue) -> usize {
    kv.key.len() + kv.value.len() + KEY_BYTES
}
