//! Remembers which passwords bcrypt has accepted, so that the clients of one user cost a single
//! comparison when they all log in after a restart or a failover.
//!
//! An entry belongs to a stored hash, not to a user, so a new password or a deleted user needs no
//! invalidation. It holds an HMAC of the password, whose random key never leaves this process.

use std::collections::HashMap;

use aws_lc_rs::hmac::{self, HMAC_SHA256, Key, Tag};
use aws_lc_rs::rand::SystemRandom;
use parking_lot::Mutex;

/// About 3 MB. The hashes of old passwords stay until this limit empties the table.
const MAX_ENTRIES: usize = 10_000;

/// The verified passwords of one member.
pub(super) struct VerifiedPasswords {
    key: Key,
    by_hash: Mutex<HashMap<String, Tag>>,
}

impl VerifiedPasswords {
    pub(super) fn new() -> Self {
        let key = Key::generate(HMAC_SHA256, &SystemRandom::new());
        Self {
            key: key.expect("the system has random numbers"),
            by_hash: Mutex::default(),
        }
    }

    /// Returns true if `password` has matched `hash` before, and otherwise the result of `compare`.
    /// A wrong password always costs a comparison.
    pub(super) fn verify(
        &self,
        password: &str,
        hash: &str,
        compare: impl FnOnce() -> bool,
    ) -> bool {
        let salted = [hash, password].concat().into_bytes();
        let known = self.by_hash.lock().get(hash).copied();
        if known.is_some_and(|tag| hmac::verify(&self.key, &salted, tag.as_ref()).is_ok()) {
            return true;
        }
        if !compare() {
            return false;
        }
        let tag = hmac::sign(&self.key, &salted);
        let mut by_hash = self.by_hash.lock();
        if by_hash.len() >= MAX_ENTRIES {
            by_hash.clear();
        }
        by_hash.insert(hash.to_owned(), tag);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_password_that_has_matched_the_same_hash_skips_the_comparison() {
        let verified = VerifiedPasswords::new();
        for (password, hash, is_right, is_compared) in [
            ("secret", "first", true, true),
            ("secret", "first", true, false),
            ("guess", "first", false, true),
            ("guess", "first", false, true),
            ("secret", "first", true, false),
            ("secret", "changed", false, true),
        ] {
            let mut compared = false;
            let accepted = verified.verify(password, hash, || {
                compared = true;
                is_right
            });
            assert_eq!(
                (accepted, compared),
                (is_right, is_compared),
                "{password}, {hash}"
            );
        }
    }

    #[test]
    fn the_table_is_bounded() {
        let verified = VerifiedPasswords::new();
        for hash in 0..=MAX_ENTRIES {
            verified.verify("secret", &hash.to_string(), || true);
        }
        assert!(verified.by_hash.lock().len() <= MAX_ENTRIES);
    }
}
