//! The Replication service, which backups and standbys use. Every call needs the role root, as a snapshot does.

pub(super) mod changes;
mod promotion;
mod roles;

pub(super) use roles::Replication;
