//! A namespace: a prefix that is added to all keys in requests and removed from all keys in
//! responses. Every operation must use it. An empty namespace costs nothing.

use bytes::Bytes;
use keystead_proto::mvccpb::KeyValue;

use crate::types::key_range::{KeyRange, join};

/// The prefix; empty for none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Namespace(Bytes);

impl Namespace {
    pub(crate) fn new(prefix: Bytes) -> Namespace {
        Namespace(prefix)
    }

    /// The namespace `prefix` inside this one.
    pub(crate) fn inner(&self, prefix: Bytes) -> Namespace {
        Namespace(self.key(prefix))
    }

    /// Adds the prefix to a key.
    pub(crate) fn key(&self, key: Bytes) -> Bytes {
        if self.0.is_empty() {
            return key;
        }
        join(&self.0, &key)
    }

    /// Adds the prefix to a range.
    pub(crate) fn range(&self, range: KeyRange) -> KeyRange {
        if self.0.is_empty() {
            return range;
        }
        range.within(&self.0)
    }

    /// Removes the prefix from a key, without copying.
    pub(crate) fn strip(&self, key: &mut Bytes) {
        if key.starts_with(&self.0) {
            *key = key.split_off(self.0.len());
        }
    }

    /// Removes the prefix from a key with its value.
    pub(crate) fn strip_kv(&self, mut kv: KeyValue) -> KeyValue {
        self.strip(&mut kv.key);
        kv
    }

    /// Removes the prefix from several keys.
    pub(crate) fn strip_all(&self, mut kvs: Vec<KeyValue>) -> Vec<KeyValue> {
        if !self.0.is_empty() {
            kvs.iter_mut().for_each(|kv| self.strip(&mut kv.key));
        }
        kvs
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_prefix_is_added_to_requests_and_removed_from_responses() {
        let namespace = Namespace::new("app/".into()).inner("cfg/".into());
        let mut key = namespace.key("a".into());
        assert_eq!(key, "app/cfg/a");
        namespace.strip(&mut key);
        assert_eq!(key, "a");
    }

    #[test]
    fn an_empty_namespace_leaves_keys_unchanged() {
        let namespace = Namespace::default();
        assert_eq!(namespace.key("a".into()), "a");
        assert_eq!(namespace.range(KeyRange::all()), KeyRange::all());
        let mut key = Bytes::from_static(b"a");
        namespace.strip(&mut key);
        assert_eq!(key, "a");
    }
}
