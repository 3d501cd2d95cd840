//! The ids that tie a data directory to one member.

/// The ids of the member that owns a directory. They never change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Identity {
    /// The id of the cluster.
    pub cluster_id: u64,
    /// The id of the member. It is never used for another directory.
    pub member_id: u64,
}
