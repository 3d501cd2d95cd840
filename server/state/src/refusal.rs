//! Why a request was refused: one error type for the state machine, consensus and the services.
//!
//! It is independent of gRPC; the server maps it to codes and etcd's texts. Unless a variant says
//! otherwise, the request has changed nothing and will not be applied later.

use keystead_mvcc::{ReadError, Revision};
use keystead_proto::internal::Role;

/// The reason for a refusal.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    // Errors in the request itself, found before it is proposed.
    /// A key is empty.
    #[error("the key is empty")]
    EmptyKey,
    /// `ignore_value` was set together with a value.
    #[error("ignore_value was set together with a value")]
    ValueProvided,
    /// `ignore_lease` was set together with a lease.
    #[error("ignore_lease was set together with a lease")]
    LeaseProvided,
    /// A transaction, with its nested ones, has too many operations.
    #[error("the transaction has too many operations")]
    TooManyOps,
    /// A transaction writes a key twice, or writes and deletes it.
    #[error("the transaction writes a key twice")]
    DuplicateKey,
    /// A sort order or target that does not exist.
    #[error("the sort order or target is not valid")]
    InvalidSortOption,
    /// The lease's time to live is above [`crate::requests::check::MAX_LEASE_TTL_SECS`].
    #[error("the lease's time to live is too large")]
    LeaseTtlTooLarge,
    /// The encoded request is too large.
    #[error("the request is too large")]
    RequestTooLarge,
    /// The request deletes more keys than fit into this member's memory.
    #[error(
        "request is too large: it deletes more than the {keys} keys that fit into the member's memory at once; \
         delete smaller ranges, or raise --memory-budget-bytes"
    )]
    DeletionTooLarge {
        /// So many of its keys would fit.
        keys: u64,
    },

    // The request names something that does not exist, or already exists.
    /// The revision was compacted. Read at a newer one.
    #[error("the revision has been compacted")]
    Compacted,
    /// The revision is above the store's current revision.
    #[error("the revision is in the future")]
    FutureRevision,
    /// `ignore_value` or `ignore_lease` was set for a key that does not exist. Also: an operation
    /// of a transaction is empty.
    #[error("the key does not exist")]
    KeyNotFound,
    /// A member's peer URLs are not valid.
    #[error("the peer URLs are not valid")]
    BadMemberUrls,
    /// The lease does not exist.
    #[error("the lease does not exist")]
    LeaseNotFound,
    /// A lease with this id already exists.
    #[error("the lease already exists")]
    LeaseExists,
    /// No member has this id.
    #[error("the member does not exist")]
    MemberNotFound,

    /// A member with this id already exists.
    #[error("a member already has this id")]
    MemberExists,
    /// Another member has one of the peer URLs.
    #[error("a member has one of the peer URLs already")]
    PeerUrlsExist,
    /// The cluster has the maximum number of learners already.
    #[error("there are too many learners")]
    TooManyLearners,
    /// The member is a voter already, so it cannot be promoted.
    #[error("the member is not a learner")]
    NotLearner,
    /// The learner is too far behind the leader. Try again later.
    #[error("the learner is too far behind the leader")]
    LearnerNotReady,
    /// Too few of the future voters have ever started.
    #[error("too few members have started")]
    NotEnoughStarted,
    /// Too few of the future voters are reachable.
    #[error("too few members are reachable")]
    Unhealthy,
    /// The target of a leadership transfer is not a voting member.
    #[error("the member cannot become the leader")]
    BadTransferee,
    /// The next leader would hand over again. The field says why.
    #[error("the member would give up the leadership, because {0}")]
    UnfitTransferee(&'static str),

    // Errors of users and roles.
    /// The request has no user. Also: the name of a new user is empty.
    #[error("the user's name is empty")]
    UserNameEmpty,
    /// A user with this name already exists.
    #[error("the user already exists")]
    UserExists,
    /// No user has this name.
    #[error("the user does not exist")]
    UserNotFound,
    /// The name of a new role is empty.
    #[error("the role's name is empty")]
    RoleNameEmpty,
    /// A role with this name already exists.
    #[error("the role already exists")]
    RoleExists,
    /// No role has this name.
    #[error("the role does not exist")]
    RoleNotFound,
    /// The user does not have the role that the request revokes.
    #[error("the user does not have the role")]
    RoleNotGranted,
    /// The request to grant a permission contains none.
    #[error("the request contains no permission")]
    PermissionNotGiven,
    /// The role has no permission on exactly this range.
    #[error("the role does not have the permission")]
    PermissionNotGranted,
    /// Authentication cannot be enabled: there is no user root, so no user could manage users and
    /// roles.
    #[error("the user root does not exist")]
    RootUserMissing,
    /// Authentication cannot be enabled: the user root does not have the role root.
    #[error("the user root does not have the role root")]
    RootRoleMissing,
    /// The permission's range is empty. Also: the request would remove the user or the role root
    /// while authentication is enabled.
    #[error("this change of users and roles is not allowed")]
    InvalidAuthManagement,
    /// Users cannot log in, because authentication is not enabled.
    #[error("authentication is not enabled")]
    AuthNotEnabled,
    /// The user does not exist or the password is wrong.
    #[error("the user or the password is wrong")]
    AuthFailed,
    /// The user has no password and cannot log in with one. Also: the hash of a new password is not
    /// valid base64.
    #[error("the user has no password")]
    NoPasswordUser,
    /// The token is unknown or has expired. Log in again.
    #[error("the token is not valid")]
    InvalidAuthToken,
    /// Users or roles have changed since the caller's token was checked. Log in again.
    #[error("users or roles have changed")]
    OldAuthRevision,
    /// The user lacks the permission.
    #[error("permission denied")]
    PermissionDenied,

    // Errors of standbys.
    /// Only a primary serves the request, and the cluster has this role. Try the other cluster.
    #[error("the cluster is not a primary; its role is {}", .0.as_str_name())]
    NotPrimary(Role),
    /// The standby has a history that its source has abandoned. Try the other cluster.
    #[error("the standby is held, because its source has lost data")]
    Held,
    /// The standby has lost its source, and the call requires a leader. Try the other cluster.
    #[error("the standby has lost its source")]
    Detached,
    /// Another cluster has taken over from this primary. Try the other cluster.
    #[error("another cluster has taken over")]
    Superseded,
    /// A primary with data of its own never follows a source.
    #[error("the cluster is a primary with data of its own, so it follows no source")]
    HasOwnData,
    /// Changes of a source do not continue where the store ends.
    #[error("the source's changes do not continue where this store ends")]
    OutOfOrder,
    /// The store is incomplete, so the cluster can neither be promoted nor give a snapshot.
    #[error("the standby is still loading a snapshot of its source, so its data are incomplete")]
    StillLoading,
    /// Only a primary can be demoted.
    #[error("the cluster is a standby, and only a primary can be demoted")]
    NotDemotable,
    /// The revision would be too large after the bump.
    #[error("the revision bump is too large")]
    BumpTooLarge,
    /// A change of the role does not fit the switchover that the cluster takes part in.
    #[error(transparent)]
    Conflict(#[from] Conflict),

    // Errors of the cluster or of this member.
    /// The alarm NOSPACE is raised. Compact, defragment, then disarm it.
    #[error("the store's quota is used up")]
    NoSpace,
    /// The alarm CORRUPT is raised, or this member's store is damaged. A member must be replaced.
    #[error("the cluster's data is corrupt")]
    Corrupt,
    /// A stored row of this member is damaged. Its data must be replaced.
    #[error("the row of revision {0} is damaged")]
    DamagedRow(Revision),
    /// This member could not read its storage, for the given reason.
    #[error("reading the store failed: {0}")]
    Storage(std::sync::Arc<str>),
    /// Not every member understands the request, or another one that was forwarded with it. The
    /// text names the cause.
    #[error("{0}")]
    NotUnderstood(std::sync::Arc<str>),
    /// The response does not fit in this member's memory budget.
    #[error(
        "the answer would be a message larger than max (at least {needed_bytes} vs. {limit_bytes}); read in pages: set a \
         limit, then continue after the last key at the first page's revision; or ask for keys only, or for no previous \
         values; or raise --memory-budget-bytes"
    )]
    ResponseTooLarge {
        /// The response needs at least this much.
        needed_bytes: usize,
        /// What a response may take.
        limit_bytes: usize,
    },
    /// The write **was applied**, but what it read does not fit in this member's memory budget.
    #[error(
        "the write was applied at revision {revision}, but its answer would be a message larger than max; read the \
         values in pages, at that revision or the one before"
    )]
    ResponseDropped {
        /// The store's revision after the write.
        revision: i64,
    },
    /// The member's queue is full. Try again later.
    #[error("the member's queue of requests is full")]
    TooManyRequests,
    /// The member knows no leader. Try again, or try another member.
    #[error("there is no leader")]
    NoLeader,
    /// Only the leader can do this.
    #[error("this member is not the leader")]
    NotLeader,
    /// A learner does not serve this request.
    #[error("a learner does not serve this request")]
    LearnerUnsupported,
    /// This member does not apply what the cluster commits. Try another member.
    #[error("the member lags behind the cluster")]
    Behind,
    /// The new leader did not take over in time. It may still do so.
    #[error("the next leader did not take over in time")]
    TransferTimeout,
    /// The request timed out. A write may or may not be applied.
    #[error("the request timed out")]
    Timeout,
    /// A new leader was elected before the request had a result. A write may or may not be applied.
    /// It gets one of etcd's timeouts, because applications repeat a call after "leader changed",
    /// which etcd returns only for reads.
    #[error("the request timed out, and the leader was lost meanwhile")]
    LeaderLost,
    /// The request timed out, and this member had no connection to the leader for part of that
    /// time. A write may or may not be applied.
    #[error("the request timed out, and the connection to the leader was lost meanwhile")]
    ConnectionLost,
    /// The member is stopping. A write may or may not be applied.
    #[error("the member is stopping")]
    Stopped,
}

/// Why a cluster refuses a step of a switchover. The texts say what to do.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Conflict {
    /// The source has another successor, with these client URLs.
    #[error(
        "the source has switched over to the cluster at {0}; if that is still a standby, run `keystead standby abort` \
         there, and if it is gone, use `keystead standby promote --force` with a revision bump"
    )]
    SwitchedOver(std::sync::Arc<str>),
    /// The promotion never finishes.
    #[error("the promotion has ended: it was aborted, or its source was allowed to continue")]
    Ended,
    /// The source may still be stopped for an aborted promotion.
    #[error(
        "an aborted promotion has not released the source yet; repeat `keystead standby abort`"
    )]
    Aborting,
    /// The standby keeps data that its source lacks.
    #[error(
        "the standby keeps data that its source lacks; `keystead standby status` shows the details"
    )]
    Held,
    /// The cluster is a primary, or demoted.
    #[error("the cluster is not a standby; a promotion that has finished cannot be aborted")]
    NotStandby,
    /// The cluster is a standby.
    #[error("the source is a standby itself")]
    NotSource,
}

impl From<ReadError> for Refusal {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::Compacted => Self::Compacted,
            ReadError::Future => Self::FutureRevision,
            ReadError::Corrupt(damage) => Self::DamagedRow(damage.revision),
            ReadError::Storage(error) if error.is_damage() => Self::Corrupt,
            ReadError::Storage(error) => Self::Storage(error.to_string().into()),
        }
    }
}
