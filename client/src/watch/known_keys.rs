//! The keys that a watch has delivered, each with the revision of its last write. They are compared
//! with a later state to find the differences.

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;
use keystead_proto::mvccpb::KeyValue;

use crate::engine::watch::notice::{Event, EventKind, Notice};

/// The delivered keys. It forgets all of them when there are more than the limit.
pub(super) struct KnownKeys {
    keys: Option<BTreeMap<Bytes, i64>>,
    limit: usize,
}

impl KnownKeys {
    /// Empty until the first page of a state is recorded.
    pub(super) fn new(limit: usize) -> KnownKeys {
        KnownKeys { keys: None, limit }
    }

    /// All delivered keys are known.
    pub(super) fn is_whole(&self) -> bool {
        self.keys.is_some()
    }

    /// Records a notice that is delivered to the watcher.
    pub(super) fn record(&mut self, notice: &Notice) {
        match notice {
            Notice::Events { events, .. } => {
                for event in events {
                    match event.kind {
                        EventKind::Put => self.insert(&event.kv),
                        EventKind::Delete => self.remove(&event.kv.key),
                    }
                }
            }
            Notice::Reset { page, kvs, .. } => {
                if *page == 0 {
                    self.keys = Some(BTreeMap::new());
                }
                kvs.iter().for_each(|kv| self.insert(kv));
            }
            _ => {}
        }
    }

    /// Compares the delivered keys with `page` and records the page as delivered. The page covers
    /// the keys after `position` up to its last key, or all remaining keys when `last` is set.
    /// `trusted` means that an equal revision proves an unchanged key, which does not hold after a
    /// restore.
    pub(super) fn diff(
        &mut self,
        position: &mut Bound<Bytes>,
        page: Vec<KeyValue>,
        revision: i64,
        last: bool,
        trusted: bool,
    ) -> Vec<Event> {
        let mut events = Vec::new();
        for kv in page {
            let here = Bound::Excluded(kv.key.clone());
            self.forget(position, here.clone(), revision, &mut events);
            *position = here;
            let known = self.keys.as_ref().and_then(|keys| keys.get(&kv.key));
            if !trusted || known != Some(&kv.mod_revision) {
                self.insert(&kv);
                events.push(Event {
                    kind: EventKind::Put,
                    kv,
                    prev_kv: None,
                });
            }
        }
        if last {
            self.forget(position, Bound::Unbounded, revision, &mut events);
        }
        events
    }

    /// Reports the known keys between `from` and `to` as deleted.
    fn forget(
        &mut self,
        from: &Bound<Bytes>,
        to: Bound<Bytes>,
        revision: i64,
        events: &mut Vec<Event>,
    ) {
        let Some(keys) = &mut self.keys else { return };
        let between = keys.range((from.clone(), to));
        let gone: Vec<Bytes> = between.map(|(key, _)| key.clone()).collect();
        for key in gone {
            keys.remove(&key);
            let kv = KeyValue {
                key,
                mod_revision: revision,
                ..Default::default()
            };
            events.push(Event {
                kind: EventKind::Delete,
                kv,
                prev_kv: None,
            });
        }
    }

    fn insert(&mut self, kv: &KeyValue) {
        let Some(keys) = &mut self.keys else { return };
        if let Some(revision) = keys.get_mut(&kv.key) {
            *revision = kv.mod_revision;
            return;
        }
        if keys.len() >= self.limit {
            self.keys = None;
            return;
        }
        // Copied, because the key shares the memory of a whole message.
        keys.insert(Bytes::copy_from_slice(&kv.key), kv.mod_revision);
    }

    fn remove(&mut self, key: &Bytes) {
        if let Some(keys) = &mut self.keys {
            keys.remove(key);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::watch::notice::ResetCause;

    fn kv(key: &'static str, mod_revision: i64) -> KeyValue {
        KeyValue {
            key: key.into(),
            mod_revision,
            ..Default::default()
        }
    }

    fn known_keys(limit: usize, kvs: &[KeyValue]) -> KnownKeys {
        let mut known_keys = KnownKeys::new(limit);
        known_keys.record(&Notice::Reset {
            cause: ResetCause::Begun,
            revision: 9,
            page: 0,
            kvs: kvs.to_vec(),
            last: true,
        });
        known_keys
    }

    fn summary(events: Vec<Event>) -> Vec<String> {
        let summary = events.iter().map(|event| {
            let key = String::from_utf8_lossy(&event.kv.key);
            match event.kind {
                EventKind::Put => format!("+{key}@{}", event.kv.mod_revision),
                EventKind::Delete => format!("-{key}@{}", event.kv.mod_revision),
            }
        });
        summary.collect()
    }

    #[test]
    fn the_differences_do_not_depend_on_the_page_size() {
        let known = [kv("b", 2), kv("c", 3), kv("d", 4), kv("f", 6), kv("h", 8)];
        let state = [kv("a", 20), kv("c", 3), kv("d", 21), kv("g", 22)];
        let expected = ["+a@20", "-b@30", "+d@21", "-f@30", "+g@22", "-h@30"];
        for size in 1..=state.len() + 1 {
            let mut known_keys = known_keys(100, &known);
            let mut position = Bound::Unbounded;
            let mut events = Vec::new();
            for page in state.chunks(size) {
                events.extend(known_keys.diff(&mut position, page.to_vec(), 30, false, true));
            }
            events.extend(known_keys.diff(&mut position, Vec::new(), 30, true, true));
            assert_eq!(summary(events), expected, "pages of {size}");
            let again = known_keys.diff(&mut Bound::Unbounded, state.to_vec(), 31, true, true);
            assert!(again.is_empty(), "already delivered: {again:?}");
        }
    }

    #[test]
    fn after_a_restore_every_key_is_reported_again() {
        let mut known_keys = known_keys(100, &[kv("a", 2), kv("b", 3)]);
        let events = known_keys.diff(&mut Bound::Unbounded, vec![kv("a", 2)], 5, true, false);
        assert_eq!(summary(events), ["+a@2", "-b@5"]);
    }

    #[test]
    fn above_the_limit_all_keys_are_forgotten() {
        let mut known_keys = known_keys(2, &[kv("a", 2), kv("b", 3)]);
        assert!(known_keys.is_whole());
        known_keys.insert(&kv("b", 4));
        assert!(known_keys.is_whole());
        known_keys.insert(&kv("c", 5));
        assert!(!known_keys.is_whole());
    }
}
