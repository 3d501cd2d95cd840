//! The replicated part of a standby and its source: the cluster's role, its timeline, and copies of the source's data.

pub(crate) mod cluster_role;
pub(crate) mod copy;
pub(crate) mod lineage;
pub(crate) mod rollback;
pub(crate) mod succession;
pub mod timeline;
