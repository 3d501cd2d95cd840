//! The results that commands print: one variant for each kind of output that etcdctl has, and those
//! about locks, jobs and services. The commands create them, and the output formats write them.

use std::time::Duration;

use keystead_backup::Listing;
use keystead_client::{
    AddedMember, Alarm, AuthStatus, ClusterVersion, DeleteResult, Endpoint, Event, Granted, Hash,
    Header, JobStatus, Leases, LockQueue, MaintenanceMark, Members, PutResult, RangeResult, Role,
    Roles, Service, Status, TimeToLive, TxnResult, User, Users,
};
use keystead_proto::replication::{
    AbortResponse, DemoteResponse, PromoteResponse, ResumeResponse, StatusResponse,
};
use keystead_server::offline::HashKv;
use keystead_server::snapshot::FileStatus;
use keystead_setup::ListedCertificate;
use keystead_status::Report;

/// A result, with the arguments that its text repeats.
pub enum Response<'a> {
    /// The result of `put`.
    Put(&'a PutResult),
    /// The result of `get`.
    Range(&'a RangeResult),
    /// The result of `del`.
    Delete(&'a DeleteResult),
    /// The result of `txn`.
    Txn(&'a TxnResult),
    /// The result of `watch`.
    Watch(&'a Changes),
    /// The result of `lease grant`.
    Granted(&'a Granted),
    /// The result of `lease revoke`.
    Revoked {
        /// The lease id.
        lease: i64,
        /// The response header.
        header: &'a Header,
    },
    /// The result of `lease keep-alive`.
    KeptAlive {
        /// The lease id.
        lease: i64,
        /// The lease's TTL, counted from the renewal.
        ttl: Duration,
        /// The response header.
        header: &'a Header,
    },
    /// The result of `lease timetolive`.
    TimeToLive {
        /// The lease.
        lease: &'a TimeToLive,
        /// Whether the user asked for the keys.
        keys: bool,
    },
    /// The result of `lease list`.
    Leases(&'a Leases),
    /// The result of `member list`.
    Members(&'a Members),
    /// The result of `member add`.
    MemberAdded {
        /// The response.
        added: &'a AddedMember,
        /// The name of the new member.
        name: &'a str,
        /// The peer URLs as the user wrote them.
        peer_urls: &'a str,
    },
    /// The result of `member remove`, `update` and `promote`.
    MemberChanged {
        /// The member id.
        id: u64,
        /// etcdctl's text for the change, such as `removed from`.
        done: &'static str,
        /// The response.
        members: &'a Members,
    },
    /// The result of `endpoint health`.
    Health(&'a [Health]),
    /// The result of `endpoint status`.
    Statuses(&'a [(String, Status)]),
    /// The result of `endpoint hashkv`.
    Hashes(&'a [(String, Hash)]),
    /// The result of `move-leader`.
    LeaderMoved {
        /// The previous leader.
        from: u64,
        /// The new leader.
        to: u64,
        /// The response header.
        header: &'a Header,
    },
    /// The result of `auth status`.
    AuthStatus(&'a AuthStatus),
    /// The result of `user get`.
    User {
        /// The user's name.
        name: &'a str,
        /// The response.
        user: &'a User,
    },
    /// The result of `user list`.
    Users(&'a Users),
    /// The result of `role get`.
    Role {
        /// The role's name.
        name: &'a str,
        /// The response.
        role: &'a Role,
    },
    /// The result of `role list`.
    Roles(&'a Roles),
    /// The result of a change of users or roles.
    Done {
        /// etcdctl's text for the change.
        message: &'a str,
        /// The response header.
        header: &'a Header,
    },
    /// The result of `snapshot status`.
    FileStatus(&'a FileStatus),
    /// The result of `backup list` and `backup verify`.
    Backup(&'a Listing),
    /// The result of `cert list`.
    Certificates(&'a [ListedCertificate]),
    /// The result of `history`.
    History(&'a keystead_history::Listing),
    /// The result of `undo` and `import`.
    Written {
        /// What was done with each key.
        report: &'a keystead_history::Report,
        /// Whether it only would be done.
        dry_run: bool,
    },
    /// The result of `hashkv`.
    FileHash(&'a HashKv),
    /// The result of `downgrade`.
    Downgrade {
        /// The name of the subcommand.
        name: &'static str,
        /// The response.
        cluster: &'a ClusterVersion,
    },
    /// The result of `alarm list` and `alarm disarm`.
    Alarms {
        /// The response header. None if the result combines several calls.
        header: Option<&'a Header>,
        /// The alarms.
        alarms: &'a [Alarm],
    },
    /// The result of `lock --list`.
    Locks(&'a [LockQueue]),
    /// The result of `once --list`.
    Jobs(&'a [JobStatus]),
    /// The result of `resolve`.
    Endpoints(&'a [Endpoint]),
    /// The result of `resolve --all`.
    Service(&'a Service),
    /// The result of `services`.
    Services(&'a [Service]),
    /// The result of `status`.
    ClusterStatus(&'a Report),
    /// The result of `maintenance list`.
    Marks(&'a [MaintenanceMark]),
    /// The result of `standby status`.
    Standby(&'a StatusResponse),
    /// The result of `standby promote`.
    Promoted(&'a PromoteResponse),
    /// The result of `standby demote`.
    Demoted(&'a DemoteResponse),
    /// The result of `standby abort`.
    Aborted(&'a AbortResponse),
    /// The result of `standby resume`.
    Resumed(&'a ResumeResponse),
}

impl Response<'_> {
    /// Whether this is a result of etcdctl that can contain stored text, which scripts expect byte
    /// for byte.
    pub(super) fn is_exact_in_pipes(&self) -> bool {
        use Response::*;
        let has_keys = matches!(
            self,
            Put(_) | Range(_) | Delete(_) | Txn(_) | Watch(_) | TimeToLive { .. }
        );
        let has_members = matches!(
            self,
            Members(_) | MemberAdded { .. } | MemberChanged { .. } | Statuses(_)
        );
        let has_users = matches!(
            self,
            User { .. } | Users(_) | Role { .. } | Roles(_) | Done { .. }
        );
        has_keys || has_members || has_users
    }
}

/// A message of a watch.
#[derive(Debug, Default)]
pub struct Changes {
    /// The ids of the member that serves the watch, and the revision up to which the changes are
    /// complete.
    pub header: Header,
    /// The changes. Empty for progress.
    pub events: Vec<Event>,
    /// The oldest readable revision, if the watch ended because its next revision was compacted.
    pub compact_revision: i64,
    /// The watch has ended.
    pub cancelled: bool,
}

/// The health of an endpoint.
pub struct Health {
    /// The endpoint as the user wrote it.
    pub endpoint: String,
    /// The response time.
    pub took: Duration,
    /// The problem, if there is one.
    pub error: Option<String>,
}
