//! Reads the status of a member.

use keystead_proto::etcdserverpb::StatusRequest;

use super::without_leader;
use crate::client::Client;
use crate::engine::channel::rpc;
use crate::types::error::Result;
use crate::types::header::Header;

/// The status of a member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[expect(clippy::exhaustive_structs)]
pub struct Status {
    /// The response header.
    pub header: Header,
    /// The server's version.
    pub version: String,
    /// The version of the storage format; empty when the server is older than etcd 3.6.
    pub storage_version: String,
    /// The size of the database file in bytes, including free space.
    pub db_size_bytes: i64,
    /// The size in bytes without free space, which a defragmentation would release.
    pub db_size_in_use_bytes: i64,
    /// The size limit in bytes; 0 when the server does not report it.
    pub db_size_quota_bytes: i64,
    /// The id of the current leader; 0 when the member knows none.
    pub leader: u64,
    /// The index of the last committed log entry that the member knows.
    pub raft_index: u64,
    /// The index of the last applied log entry.
    pub raft_applied_index: u64,
    /// The member's Raft term.
    pub raft_term: u64,
    /// The member is a learner, which has no vote.
    pub is_learner: bool,
    /// Problems of the member, for example raised alarms.
    pub errors: Vec<String>,
    /// The cluster's downgrade; `None` when the server is older than etcd 3.6.
    pub downgrade: Option<Downgrade>,
}

/// The downgrade of a cluster to an older version.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[expect(clippy::exhaustive_structs)]
pub struct Downgrade {
    /// A downgrade is in progress.
    pub enabled: bool,
    /// The target version; empty when there is no downgrade.
    pub target_version: String,
}

impl Client {
    /// Returns the status of the connected member.
    ///
    /// # Errors
    /// See [`Client::range`].
    pub async fn status(&self) -> Result<Status> {
        let options = without_leader(self);
        let channel = self.channel();
        let response = channel
            .call(&rpc::STATUS, &StatusRequest {}, &options)
            .await?;
        Ok(Status {
            header: response.header.into(),
            version: response.version,
            storage_version: response.storage_version,
            db_size_bytes: response.db_size,
            db_size_in_use_bytes: response.db_size_in_use,
            db_size_quota_bytes: response.db_size_quota,
            leader: response.leader,
            raft_index: response.raft_index,
            raft_applied_index: response.raft_applied_index,
            raft_term: response.raft_term,
            is_learner: response.is_learner,
            errors: response.errors,
            downgrade: response.downgrade_info.map(|info| Downgrade {
                enabled: info.enabled,
                target_version: info.target_version,
            }),
        })
    }
}
