//! The replicated part of a standby and its source: the cluster's role, its timeline, and copies of
//! the source's data. `tools/standby/src/lib.rs` introduces the subsystem.
//!
//! A demotion takes effect at the end of its log entry, so a standby can consume whole entries.
//! Apply rejects later writes, and reads check the role after their barrier. The response waits
//! until the leader has stopped renewing leases.
//!
//! A forced promotion records the revision before its bump in a row, which lets a later load reject
//! the old primary even if etcd has dropped the timeline. Like a restore, it marks all leases as
//! ending, so keepalives report them as gone.

pub(crate) mod cluster_role;
pub(crate) mod copy;
pub(crate) mod lineage;
pub(crate) mod rollback;
pub(crate) mod succession;
pub mod timeline;
