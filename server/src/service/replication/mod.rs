//! The Replication service, which backups and standbys use.

pub(super) mod changes;
