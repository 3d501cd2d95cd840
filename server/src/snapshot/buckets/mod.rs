//! etcd's records in a bbolt file, as `server/storage/schema` of etcd defines them.
//!
//! ```text
//! key              main revision 8 | _ | sub revision 8 [| t]  ->  mvccpb.KeyValue; `t` marks a tombstone
//! lease            id 8                                        ->  leasepb.Lease
//! alarm            etcdserverpb.AlarmMember                    ->  nothing
//! auth             authEnabled, authRevision
//! authUsers        name                                        ->  authpb.User
//! authRoles        name                                        ->  authpb.Role
//! members          id in hexadecimal                           ->  JSON
//! members_removed  id in hexadecimal                           ->  anything
//! cluster          clusterVersion, downgrade
//! meta             consistent_index, term, confState, storageVersion, scheduledCompactRev, finishedCompactRev
//! keystead_ending  lease id 8                                  ->  nothing; the lease cannot be renewed
//! keystead_origin  origin                                      ->  `Origin`
//! keystead_stamps  revision 8                                  ->  the stamp of its rows
//! ```
//! etcd ignores the last three buckets. Only the files of backups and standbys have the last two.
//!
//! Integers are big-endian. `term`, `confState` and `cluster` exist since etcd 3.5,
//! `storageVersion` since 3.6.

mod read;
mod write;

use keystead_proto::internal::Timeline;
use keystead_state::SnapshotTables;
use prost::Message;

pub use read::{Buckets, FileRow};
pub use write::write;

/// The names of the buckets.
pub mod bucket {
    pub const ALARM: &str = "alarm";
    pub const AUTH: &str = "auth";
    pub const AUTH_ROLES: &str = "authRoles";
    pub const AUTH_USERS: &str = "authUsers";
    pub const CLUSTER: &str = "cluster";
    pub const ENDING_LEASES: &str = "keystead_ending";
    pub const KEY: &str = "key";
    pub const LEASE: &str = "lease";
    pub const MEMBERS: &str = "members";
    pub const MEMBERS_REMOVED: &str = "members_removed";
    pub const META: &str = "meta";
    pub const ORIGIN: &str = "keystead_origin";
    pub const STAMPS: &str = "keystead_stamps";
}

/// The names of single records.
mod key {
    pub const AUTH_ENABLED: &str = "authEnabled";
    pub const AUTH_REVISION: &str = "authRevision";
    pub const CONSISTENT_INDEX: &str = "consistent_index";
    pub const FINISHED_COMPACTION: &str = "finishedCompactRev";
    pub const ORIGIN: &str = "origin";
    pub const SCHEDULED_COMPACTION: &str = "scheduledCompactRev";
    pub const STORAGE_VERSION: &str = "storageVersion";
    pub const TERM: &str = "term";
}

/// All data of a file except the rows, as of one applied entry.
#[derive(Clone, Debug, PartialEq)]
pub struct Facts {
    /// The applied log index and its term.
    pub applied: (u64, u64),
    /// The last requested compaction, if any.
    pub scheduled_compaction: Option<i64>,
    /// The last finished compaction, if any. The rows contain nothing that it removed.
    pub finished_compaction: Option<i64>,
    /// Leases, alarms, members, users and roles, in any order.
    pub tables: SnapshotTables,
    /// The etcd version of the file, such as `3.6.0`. It sets the storage version and the cluster
    /// version.
    pub version: String,
    /// Present if the data was restored from a backup.
    pub origin: Option<Origin>,
}

/// The state in a backup from which a file was written. etcd keeps this record, so the file may
/// have later revisions.
#[derive(Clone, PartialEq, Message)]
pub struct Origin {
    /// The timeline from which a restored cluster descends.
    #[prost(message, required, tag = "1")]
    pub timeline: Timeline,
    /// The last revision that the file has in common with that timeline.
    #[prost(int64, tag = "2")]
    pub revision: i64,
    /// The highest revision in any chain of the backup.
    #[prost(int64, tag = "3")]
    pub highest_revision: i64,
}

/// The message leasepb.Lease in etcd's `lease/leasepb/lease.proto`.
#[derive(Clone, PartialEq, Message)]
struct LeaseRecord {
    #[prost(int64, tag = "1")]
    id: i64,
    #[prost(int64, tag = "2")]
    ttl_secs: i64,
    #[prost(int64, tag = "3")]
    left_secs: i64,
}
