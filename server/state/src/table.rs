//! The small tables that the replicated state keeps alongside the keys, and their numbers in the
//! store.
//!
//! The numbers are stored, so a number must never be reused for another table. The file that owns a
//! table describes its keys and values; docs/storage-format.md has them all.

use bytes::Bytes;
use keystead_mvcc::Table;

/// See [`crate::lease`].
pub(crate) const LEASE: Table = Table(1);
/// See [`crate::alarm`].
pub(crate) const ALARM: Table = Table(2);
/// See [`crate::member`].
pub(crate) const MEMBER: Table = Table(3);
/// The ids of removed members: see [`crate::member`].
pub(crate) const REMOVED_MEMBER: Table = Table(4);
/// See [`crate::auth`].
pub(crate) const USER: Table = Table(5);
/// See [`crate::auth`].
pub(crate) const ROLE: Table = Table(6);
/// Whether authentication is enabled, and the revision of users and roles: see [`crate::auth`].
pub(crate) const AUTH: Table = Table(7);
/// The cluster version: see [`crate::member`].
pub(crate) const CLUSTER: Table = Table(10);
/// Whether the cluster is a primary or a standby: see [`crate::standby::cluster_role`].
pub(crate) const CLUSTER_ROLE: Table = Table(11);
/// The alarms of a standby's source: see [`crate::alarm`].
pub(crate) const SOURCE_ALARM: Table = Table(12);
/// The timeline and the switchover: see [`crate::standby::lineage`].
pub(crate) const LINEAGE: Table = Table(13);
/// The leases that cannot be renewed: see [`crate::lease`].
pub(crate) const ENDING_LEASE: Table = Table(14);

/// An entry of a small table cannot be decoded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("table {table} holds an unreadable entry under {key:?}")]
pub struct MalformedEntry {
    /// The table's number.
    pub table: u8,
    /// The entry's key.
    pub key: Bytes,
}

impl MalformedEntry {
    pub(crate) fn new(table: Table, key: &[u8]) -> Self {
        Self {
            table: table.0,
            key: Bytes::copy_from_slice(key),
        }
    }
}
