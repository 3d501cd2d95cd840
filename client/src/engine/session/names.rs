//! The keys that a session uses below a prefix. As in Go's concurrency package, a key consists of
//! the prefix and the lease's id. Further keys below the same prefix get a suffix, so that two
//! guards of one session also exclude each other.

use std::collections::{BTreeSet, HashMap};

use crate::types::mutex::Mutex;
use bytes::Bytes;

/// The numbers in use below each prefix.
#[derive(Default)]
pub(crate) struct Names(Mutex<HashMap<Bytes, BTreeSet<u32>>>);

/// A key reserved for one user until it is freed. It must be freed only when the key certainly does
/// not exist. Otherwise it remains reserved until the session ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Name {
    prefix: Bytes,
    number: u32,
}

impl Names {
    /// Reserves the lowest free number below `prefix`.
    pub(crate) fn take(&self, prefix: Bytes) -> Name {
        let mut all = self.0.lock();
        let used = all.entry(prefix.clone()).or_default();
        let number = (0..).find(|number| !used.contains(number));
        let number = number.expect("fewer names are used than there are numbers");
        used.insert(number);
        Name { prefix, number }
    }

    /// Frees a name whose key does not exist and cannot be created any more.
    pub(crate) fn free(&self, name: &Name) {
        let mut all = self.0.lock();
        debug_assert!(
            all.get(&name.prefix)
                .is_some_and(|used| used.contains(&name.number)),
            "two owners have removed one key"
        );
        if let Some(used) = all.get_mut(&name.prefix) {
            used.remove(&name.number);
            if used.is_empty() {
                all.remove(&name.prefix);
            }
        }
    }
}

impl Name {
    /// Distinguishes the names below one prefix; the first is 0.
    pub(crate) fn number(&self) -> u32 {
        self.number
    }

    /// The key for the session with `lease`.
    pub(crate) fn key(&self, lease: i64) -> Bytes {
        let mut key = self.prefix.to_vec();
        key.extend_from_slice(format!("{lease:x}").as_bytes());
        if self.number > 0 {
            key.extend_from_slice(format!("-{:x}", self.number).as_bytes());
        }
        key.into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_key_is_that_of_go_and_further_keys_have_a_suffix() {
        let names = Names::default();
        let prefix = Bytes::from_static(b"locks/x/");
        let [first, second, third] = [0; 3].map(|_| names.take(prefix.clone()));
        assert_eq!(first.key(0x2a), "locks/x/2a");
        assert_eq!(second.key(0x2a), "locks/x/2a-1");
        names.free(&second);
        assert_eq!(names.take(prefix.clone()), second);
        assert_eq!(third.key(-1), "locks/x/ffffffffffffffff-2");
        let other = names.take("locks/y/".into());
        assert_eq!(other.key(0x2a), "locks/y/2a");
    }

    #[test]
    fn freed_names_take_no_memory() {
        let names = Names::default();
        let all: Vec<Name> = (0..10)
            .map(|n| names.take(format!("{}/", n % 3).into()))
            .collect();
        all.iter().for_each(|name| names.free(name));
        assert!(names.0.lock().is_empty());
    }
}
