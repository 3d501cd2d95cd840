//! The small tables that are stored alongside the history. The state machine keeps leases, alarms,
//! members, users and roles in them.
//!
//! This crate does not interpret their keys and values.

/// A small table of sorted keys and values. Changes to it are written together with the rows of the
/// same log entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Table(pub u8);

impl Table {
    /// The longest key of a table. LMDB's limit is 511 bytes, one of which is the table's number.
    /// Longer keys must be refused before they are proposed.
    pub const MAX_KEY_BYTES: usize = 510;

    /// The key in LMDB: the table's number, then the key.
    pub(crate) fn stored_key(self, key: &[u8]) -> Vec<u8> {
        let mut stored = Vec::with_capacity(1 + key.len());
        stored.push(self.0);
        stored.extend_from_slice(key);
        stored
    }
}
