//! Maps every refusal to its gRPC code and etcd's text. All services return errors through this
//! table, and no other file chooses a code for a refusal.

use std::borrow::Cow;

use keystead_state::Refusal;
use keystead_state::nesting::Undecodable;
pub use tonic::Code;

/// The status that ends a gRPC call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GrpcStatus {
    /// The gRPC code.
    pub code: Code,
    /// The text. etcd's clients compare it literally.
    pub message: Cow<'static, str>,
    /// The cluster's role, if that is why the call is refused. It travels in a trailer, because the
    /// text must be etcd's.
    pub role: Option<&'static str>,
}

impl GrpcStatus {
    /// A successful call.
    pub const OK: Self = Self::of(Code::Ok, "");
    /// RangeStream returns keys only in their own order.
    pub const STREAM_SORT: Self = Self::of(
        Code::Unimplemented,
        "RangeStream does not support custom sort orders",
    );
    /// RangeStream cannot filter by revision.
    pub const STREAM_FILTER: Self = Self::of(
        Code::Unimplemented,
        "RangeStream does not support revision filters",
    );
    /// The client of a snapshot has stopped reading, and another one needs its turn.
    pub const SNAPSHOT_STALLED: Self = Self::of(
        Code::ResourceExhausted,
        "etcdserver: the snapshot was aborted, because its client stopped reading and other snapshots were waiting",
    );
    /// bcrypt accepts no longer password.
    pub const PASSWORD_TOO_LONG: Self =
        Self::of(Code::Unknown, "bcrypt: password length exceeds 72 bytes");
    /// The server has only a public key, so another application must sign the tokens.
    pub const VERIFY_ONLY: Self = Self::of(
        Code::Unknown,
        "auth: token signing attempted with verify-only key",
    );
    /// The member has `--require-auth`.
    pub const AUTH_REQUIRED: Self = Self::of(
        Code::FailedPrecondition,
        "etcdserver: authentication stays on, because this member runs with --require-auth",
    );
    /// A new password for a user who was added without one.
    pub const PASSWORDLESS_USER: Self = Self::of(
        Code::FailedPrecondition,
        "etcdserver: the user was added without a password and cannot get one; add another user, \
         with `keystead user add` or `keystead cert user --gateway`",
    );
    /// The health service does not know the requested service.
    pub const UNKNOWN_HEALTH_SERVICE: Self = Self::of(Code::NotFound, "unknown service");

    /// The client has stopped in the middle of a large request.
    pub const STALLED_REQUEST: Self = Self::of(
        Code::ResourceExhausted,
        "etcdserver: too many requests wait for memory, and this one has stopped arriving",
    );

    /// A unary call has no message.
    pub const NO_MESSAGE: Self = Self::of(Code::Unknown, "EOF");
    /// A server-streaming call has no request message.
    pub const NO_MESSAGE_FOR_STREAM: Self = Self::of(
        Code::Internal,
        "cardinality violation: received no request message from non-client-streaming RPC",
    );

    /// The request has an action that etcd does not know.
    pub const UNKNOWN_METHOD: Self = Self::of(Code::Unknown, "etcdserver: unknown method");
    /// The target of a downgrade is not of the form 3.5 or 3.5.0.
    pub const WRONG_DOWNGRADE_FORMAT: Self = Self::of(
        Code::InvalidArgument,
        "etcdserver: wrong downgrade target version format",
    );
    /// The target of a downgrade is not the minor version before the cluster's.
    pub const INVALID_DOWNGRADE_TARGET: Self = Self::of(
        Code::InvalidArgument,
        "etcdserver: invalid downgrade target version",
    );
    /// The cluster can only be downgraded once it has a version.
    pub const NO_CLUSTER_VERSION: Self = Self::of(
        Code::FailedPrecondition,
        "etcdserver: cluster version not found during downgrade",
    );
    /// A downgrade must be cancelled before another one.
    pub const DOWNGRADE_IN_PROGRESS: Self = Self::of(
        Code::FailedPrecondition,
        "etcdserver: cluster has a downgrade job in progress",
    );

    const fn of(code: Code, text: &'static str) -> Self {
        Self {
            code,
            message: Cow::Borrowed(text),
            role: None,
        }
    }

    /// A refusal with its own text.
    pub fn new(code: Code, message: impl Into<Cow<'static, str>>) -> Self {
        Self {
            code,
            message: message.into(),
            role: None,
        }
    }

    /// A refusal that ends a stream, whose client should open it again elsewhere. Go's client gives
    /// up its watches for good after any code but UNAVAILABLE.
    pub fn reopen(refusal: Refusal) -> Self {
        Self {
            code: Code::Unavailable,
            ..refusal.into()
        }
    }

    /// A refusal by role, in the words that end a watch which requires a leader.
    pub fn no_leader(refusal: Refusal) -> Self {
        Self {
            role: Self::from(refusal).role,
            ..Refusal::NoLeader.into()
        }
    }

    /// The client has cancelled the call.
    pub fn cancelled() -> Self {
        Self::of(Code::Cancelled, "context canceled")
    }

    /// The client's deadline has passed.
    pub fn deadline_exceeded() -> Self {
        Self::of(Code::DeadlineExceeded, "context deadline exceeded")
    }

    /// The request cannot be decoded.
    pub fn undecodable(error: &prost::DecodeError) -> Self {
        Self::new(
            Code::Internal,
            format!("grpc: error unmarshalling request: {error}"),
        )
    }

    /// A message of a stream cannot be decoded. grpc-go has another text for this than for a unary
    /// request.
    pub fn undecodable_in_stream(error: &prost::DecodeError) -> Self {
        Self::new(
            Code::Internal,
            format!("grpc: failed to unmarshal the received message: {error}"),
        )
    }

    /// The state machine's response does not match the request. This is a bug in Keystead.
    pub fn mismatched(response: &keystead_state::Reply) -> Self {
        tracing::error!(
            ?response,
            "the state machine's response does not match the request"
        );
        Self::of(
            Code::Internal,
            "etcdserver: the response does not match the request",
        )
    }
}

impl From<Undecodable> for GrpcStatus {
    /// A transaction nested too deeply has more operations than any limit allows.
    fn from(error: Undecodable) -> Self {
        match error {
            Undecodable::TooDeep | Undecodable::TooManyOps => Refusal::TooManyOps.into(),
            Undecodable::Malformed(error) => Self::undecodable(&error),
        }
    }
}

impl From<Refusal> for GrpcStatus {
    fn from(refusal: Refusal) -> Self {
        use Code::{
            DataLoss, FailedPrecondition, InvalidArgument, NotFound, OutOfRange, PermissionDenied,
            ResourceExhausted, Unauthenticated, Unavailable,
        };
        match refusal {
            Refusal::EmptyKey => Self::of(InvalidArgument, "etcdserver: key is not provided"),
            Refusal::ValueProvided => Self::of(InvalidArgument, "etcdserver: value is provided"),
            Refusal::LeaseProvided => Self::of(InvalidArgument, "etcdserver: lease is provided"),
            Refusal::TooManyOps => Self::of(
                InvalidArgument,
                "etcdserver: too many operations in txn request",
            ),
            Refusal::DuplicateKey => Self::of(
                InvalidArgument,
                "etcdserver: duplicate key given in txn request",
            ),
            Refusal::InvalidSortOption => {
                Self::of(InvalidArgument, "etcdserver: invalid sort option")
            }
            Refusal::RequestTooLarge => {
                Self::of(InvalidArgument, "etcdserver: request is too large")
            }
            Refusal::DeletionTooLarge { .. } => {
                Self::new(InvalidArgument, format!("etcdserver: {refusal}"))
            }
            Refusal::BadMemberUrls => {
                Self::of(InvalidArgument, "etcdserver: given member URLs are invalid")
            }
            Refusal::KeyNotFound => Self::of(InvalidArgument, "etcdserver: key not found"),
            Refusal::LeaseTtlTooLarge => Self::of(OutOfRange, "etcdserver: too large lease TTL"),
            Refusal::Compacted => Self::of(
                OutOfRange,
                "etcdserver: mvcc: required revision has been compacted",
            ),
            Refusal::FutureRevision => Self::of(
                OutOfRange,
                "etcdserver: mvcc: required revision is a future revision",
            ),
            Refusal::LeaseNotFound => Self::of(NotFound, "etcdserver: requested lease not found"),
            Refusal::MemberNotFound => Self::of(NotFound, "etcdserver: member not found"),
            Refusal::MemberExists => {
                Self::of(FailedPrecondition, "etcdserver: member ID already exist")
            }
            Refusal::PeerUrlsExist => {
                Self::of(FailedPrecondition, "etcdserver: Peer URLs already exists")
            }
            Refusal::TooManyLearners => Self::of(
                FailedPrecondition,
                "etcdserver: too many learner members in cluster",
            ),
            Refusal::NotLearner => Self::of(
                FailedPrecondition,
                "etcdserver: can only promote a learner member",
            ),
            Refusal::LearnerNotReady => Self::of(
                FailedPrecondition,
                "etcdserver: can only promote a learner member which is in sync with leader",
            ),
            Refusal::BadTransferee => {
                Self::of(FailedPrecondition, "etcdserver: bad leader transferee")
            }
            Refusal::UnfitTransferee(_) => Self::new(
                FailedPrecondition,
                format!("etcdserver: bad leader transferee: {refusal}"),
            ),
            // etcd's constant has FAILED_PRECONDITION, but its server sends UNKNOWN.
            Refusal::NotEnoughStarted => Self::of(
                Code::Unknown,
                "etcdserver: re-configuration failed due to not enough started members",
            ),
            Refusal::Unhealthy => Self::of(Unavailable, "etcdserver: unhealthy cluster"),
            Refusal::TransferTimeout => Self::of(
                Code::Unknown,
                "etcdserver: request timed out, leader transfer took too long",
            ),
            Refusal::LeaseExists => {
                Self::of(FailedPrecondition, "etcdserver: lease already exists")
            }
            Refusal::NotLeader => Self::of(FailedPrecondition, "etcdserver: not leader"),
            Refusal::LearnerUnsupported => Self::of(
                FailedPrecondition,
                "etcdserver: rpc not supported for learner",
            ),
            // After exactly this error, etcd's clients repeat even a write at their next endpoint.
            Refusal::NotPrimary(role) => Self {
                role: Some(role.as_str_name()),
                ..Refusal::LearnerUnsupported.into()
            },
            Refusal::Detached => Self {
                role: Some("DETACHED"),
                ..Refusal::NoLeader.into()
            },
            Refusal::Superseded => Self {
                role: Some("SUPERSEDED"),
                ..Refusal::LearnerUnsupported.into()
            },
            Refusal::Held => Self {
                role: Some("HELD"),
                ..Refusal::LearnerUnsupported.into()
            },
            Refusal::HasOwnData
            | Refusal::OutOfOrder
            | Refusal::StillLoading
            | Refusal::Conflict(_)
            | Refusal::NotDemotable => Self::new(FailedPrecondition, refusal.to_string()),
            Refusal::BumpTooLarge => Self::new(InvalidArgument, refusal.to_string()),
            Refusal::UserNameEmpty => Self::of(InvalidArgument, "etcdserver: user name is empty"),
            Refusal::UserExists => {
                Self::of(FailedPrecondition, "etcdserver: user name already exists")
            }
            Refusal::UserNotFound => {
                Self::of(FailedPrecondition, "etcdserver: user name not found")
            }
            Refusal::RoleNameEmpty => Self::of(InvalidArgument, "etcdserver: role name is empty"),
            Refusal::RoleExists => {
                Self::of(FailedPrecondition, "etcdserver: role name already exists")
            }
            Refusal::RoleNotFound => {
                Self::of(FailedPrecondition, "etcdserver: role name not found")
            }
            Refusal::RoleNotGranted => Self::of(
                FailedPrecondition,
                "etcdserver: role is not granted to the user",
            ),
            Refusal::PermissionNotGiven => {
                Self::of(InvalidArgument, "etcdserver: permission not given")
            }
            Refusal::PermissionNotGranted => Self::of(
                FailedPrecondition,
                "etcdserver: permission is not granted to the role",
            ),
            Refusal::RootUserMissing => {
                Self::of(FailedPrecondition, "etcdserver: root user does not exist")
            }
            Refusal::RootRoleMissing => Self::of(
                FailedPrecondition,
                "etcdserver: root user does not have root role",
            ),
            Refusal::InvalidAuthManagement => {
                Self::of(InvalidArgument, "etcdserver: invalid auth management")
            }
            Refusal::AuthNotEnabled => Self::of(
                FailedPrecondition,
                "etcdserver: authentication is not enabled",
            ),
            Refusal::AuthFailed => Self::of(
                InvalidArgument,
                "etcdserver: authentication failed, invalid user ID or password",
            ),
            // etcd has no constant for this refusal and sends its internal text.
            Refusal::NoPasswordUser => Self::of(
                Code::Unknown,
                "auth: authentication failed, password was given for no password user",
            ),
            Refusal::InvalidAuthToken => {
                Self::of(Unauthenticated, "etcdserver: invalid auth token")
            }
            Refusal::OldAuthRevision => {
                Self::of(InvalidArgument, "etcdserver: revision of auth store is old")
            }
            Refusal::PermissionDenied => {
                Self::of(PermissionDenied, "etcdserver: permission denied")
            }
            Refusal::NoSpace => Self::of(
                ResourceExhausted,
                "etcdserver: mvcc: database space exceeded",
            ),
            Refusal::Corrupt | Refusal::DamagedRow(_) => {
                Self::of(DataLoss, "etcdserver: corrupt cluster")
            }
            // etcd's constant has RESOURCE_EXHAUSTED, but its server sends UNKNOWN.
            Refusal::TooManyRequests => Self::of(Code::Unknown, "etcdserver: too many requests"),
            Refusal::NoLeader => Self::of(Unavailable, "etcdserver: no leader"),
            // etcd has no such error. Its clients reopen a stream at their next endpoint after this
            // code.
            Refusal::Behind => Self::new(Unavailable, format!("etcdserver: {refusal}")),
            Refusal::Timeout => Self::of(Unavailable, "etcdserver: request timed out"),
            Refusal::LeaderLost => Self::of(
                Unavailable,
                "etcdserver: request timed out, possibly due to previous leader failure",
            ),
            Refusal::ConnectionLost => Self::of(
                Unavailable,
                "etcdserver: request timed out, possibly due to connection lost",
            ),
            Refusal::Stopped => Self::of(Unavailable, "etcdserver: server stopped"),
            // etcd has no such error. The operator needs the text in the client's output as well as
            // in the log.
            Refusal::Storage(_) => Self::new(Code::Unknown, format!("etcdserver: {refusal}")),
            // Clients know "message larger than max" from gRPC's own limit.
            Refusal::ResponseTooLarge { .. } | Refusal::ResponseDropped { .. } => {
                Self::new(Code::ResourceExhausted, format!("etcdserver: {refusal}"))
            }
            Refusal::NotUnderstood(_) => {
                Self::new(Code::FailedPrecondition, format!("etcdserver: {refusal}"))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Clients compare these texts literally, so a change here changes the protocol.
    #[test]
    fn every_refusal_has_etcds_code_and_text() {
        for (refusal, code, text) in [
            (Refusal::EmptyKey, 3, "key is not provided"),
            (Refusal::ValueProvided, 3, "value is provided"),
            (Refusal::LeaseProvided, 3, "lease is provided"),
            (Refusal::TooManyOps, 3, "too many operations in txn request"),
            (
                Refusal::DuplicateKey,
                3,
                "duplicate key given in txn request",
            ),
            (Refusal::InvalidSortOption, 3, "invalid sort option"),
            (Refusal::RequestTooLarge, 3, "request is too large"),
            (Refusal::KeyNotFound, 3, "key not found"),
            (Refusal::LeaseTtlTooLarge, 11, "too large lease TTL"),
            (
                Refusal::Compacted,
                11,
                "mvcc: required revision has been compacted",
            ),
            (
                Refusal::FutureRevision,
                11,
                "mvcc: required revision is a future revision",
            ),
            (Refusal::LeaseNotFound, 5, "requested lease not found"),
            (Refusal::MemberNotFound, 5, "member not found"),
            (Refusal::LeaseExists, 9, "lease already exists"),
            (Refusal::NotLeader, 9, "not leader"),
            (Refusal::BadMemberUrls, 3, "given member URLs are invalid"),
            (Refusal::MemberExists, 9, "member ID already exist"),
            (Refusal::PeerUrlsExist, 9, "Peer URLs already exists"),
            (
                Refusal::TooManyLearners,
                9,
                "too many learner members in cluster",
            ),
            (Refusal::NotLearner, 9, "can only promote a learner member"),
            (
                Refusal::LearnerNotReady,
                9,
                "can only promote a learner member which is in sync with leader",
            ),
            (
                Refusal::NotEnoughStarted,
                2,
                "re-configuration failed due to not enough started members",
            ),
            (Refusal::Unhealthy, 14, "unhealthy cluster"),
            (Refusal::BadTransferee, 9, "bad leader transferee"),
            (
                Refusal::TransferTimeout,
                2,
                "request timed out, leader transfer took too long",
            ),
            (
                Refusal::LearnerUnsupported,
                9,
                "rpc not supported for learner",
            ),
            (Refusal::UserNameEmpty, 3, "user name is empty"),
            (Refusal::UserExists, 9, "user name already exists"),
            (Refusal::UserNotFound, 9, "user name not found"),
            (Refusal::RoleNameEmpty, 3, "role name is empty"),
            (Refusal::RoleExists, 9, "role name already exists"),
            (Refusal::RoleNotFound, 9, "role name not found"),
            (
                Refusal::RoleNotGranted,
                9,
                "role is not granted to the user",
            ),
            (Refusal::PermissionNotGiven, 3, "permission not given"),
            (
                Refusal::PermissionNotGranted,
                9,
                "permission is not granted to the role",
            ),
            (Refusal::RootUserMissing, 9, "root user does not exist"),
            (
                Refusal::RootRoleMissing,
                9,
                "root user does not have root role",
            ),
            (Refusal::InvalidAuthManagement, 3, "invalid auth management"),
            (Refusal::AuthNotEnabled, 9, "authentication is not enabled"),
            (
                Refusal::AuthFailed,
                3,
                "authentication failed, invalid user ID or password",
            ),
            (Refusal::InvalidAuthToken, 16, "invalid auth token"),
            (Refusal::OldAuthRevision, 3, "revision of auth store is old"),
            (Refusal::PermissionDenied, 7, "permission denied"),
            (Refusal::NoSpace, 8, "mvcc: database space exceeded"),
            (Refusal::Corrupt, 15, "corrupt cluster"),
            (Refusal::TooManyRequests, 2, "too many requests"),
            (Refusal::NoLeader, 14, "no leader"),
            (Refusal::Timeout, 14, "request timed out"),
            (
                Refusal::LeaderLost,
                14,
                "request timed out, possibly due to previous leader failure",
            ),
            (
                Refusal::ConnectionLost,
                14,
                "request timed out, possibly due to connection lost",
            ),
            (Refusal::Stopped, 14, "server stopped"),
        ] {
            let status = GrpcStatus::from(refusal);
            assert_eq!(
                (status.code as i32, &*status.message),
                (code, &*format!("etcdserver: {text}"))
            );
        }
    }

    #[test]
    fn a_password_for_a_user_without_one_is_refused_with_etcds_internal_text() {
        let status = GrpcStatus::from(Refusal::NoPasswordUser);
        let text = "auth: authentication failed, password was given for no password user";
        assert_eq!((status.code as i32, &*status.message), (2, text));
    }
}
