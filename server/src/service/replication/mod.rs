//! The Replication service, which backups and standbys use. Every call needs the role root, as a
//! snapshot does.

pub(super) mod changes;
mod cluster_role;
mod promotion;

pub(super) use cluster_role::Replication;
