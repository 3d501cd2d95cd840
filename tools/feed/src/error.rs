//! Why a feed returns no batch, and what its consumer does next.

use keystead_client::{Error, Kind};
use keystead_server::snapshot::FileError;

/// Why no batch or no snapshot was returned. A feed stays where it was, and may be asked again
/// after any error.
#[derive(Debug, thiserror::Error)]
pub enum FeedError {
    /// The source cannot continue from this position. Take a snapshot.
    #[error("a new snapshot is needed: {0}")]
    NeedsSnapshot(GapReason),
    /// No member responded, or the one that did has no quorum. The next attempt may use another
    /// endpoint.
    #[error("the source is not available: {0}")]
    Unreachable(Error),
    /// The source refused the password, or the user does not have the role root.
    #[error("the source refused the call, which needs the role root: {0}")]
    Refused(Error),
    /// The source lacks a call that a feed needs.
    #[error("the source must be Keystead, or etcd 3.5 or later: {0}")]
    Unsupported(Error),
    /// The snapshot could not be written, or did not arrive intact.
    #[error("the snapshot could not be saved: {0}")]
    Save(Error),
    /// The saved snapshot cannot be read.
    #[error(transparent)]
    File(#[from] FileError),
}

/// Why a source cannot continue from a cursor.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum GapReason {
    /// The member has purged that part of its log, or the cluster was promoted since. The text is
    /// the member's.
    #[error("{0}")]
    Log(String),
    /// The cursor is a position in a log, and the source is etcd or one of the earliest builds of
    /// Keystead 0.1.0.
    #[error("the source does not offer its log")]
    NoLog,
    /// The source has compacted the revisions that follow.
    #[error("the source has compacted the revisions that follow")]
    Compacted,
    /// The source has the same cluster id, but another history.
    #[error(
        "the source was restored, recovered or replaced, so its history does not continue the earlier changes"
    )]
    Restored,
    /// The source has another cluster id.
    #[error("the earlier changes came from another cluster")]
    OtherCluster,
    /// Users or roles have changed. Only a snapshot has the hashes of their passwords.
    #[error("the source's users or roles have changed")]
    UsersChanged,
    /// etcd would stall its writes while it sent so many revisions.
    #[error("the source is {0} revisions ahead, and sending them would stall it")]
    TooFarBehind(i64),
    /// The next revisions exceed the largest gRPC message.
    #[error("the revisions that follow are too large for a watch")]
    TooLarge,
}

impl FeedError {
    /// Whether the client has dropped an invalid token, so that the next attempt logs in again.
    pub(crate) fn is_stale_token(&self) -> bool {
        matches!(self, Self::Unreachable(error) if error.kind == Kind::Unauthenticated)
    }
}

impl From<GapReason> for FeedError {
    fn from(why: GapReason) -> Self {
        Self::NeedsSnapshot(why)
    }
}

impl From<Error> for FeedError {
    fn from(error: Error) -> Self {
        match error.kind {
            _ if is_refusal(&error) => Self::Refused(error),
            Kind::Unimplemented => Self::Unsupported(error),
            _ => Self::Unreachable(error),
        }
    }
}

/// How often an attempt is repeated with a new token before the error is returned. Every change of
/// users or roles may invalidate the token again.
pub(crate) const MAX_TOKEN_RENEWALS: u32 = 4;

/// Whether the source rejects the client's credentials, so that a retry cannot succeed.
pub(crate) fn is_refusal(error: &Error) -> bool {
    match error.kind {
        Kind::Unauthenticated => !error.retryable,
        // A user that was deleted is not found.
        kind => matches!(kind, Kind::PermissionDenied | Kind::NotFound),
    }
}
