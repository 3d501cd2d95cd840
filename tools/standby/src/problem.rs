//! Why a standby does not advance, or what else its operator must know. `keystead standby status`
//! shows these texts.

use std::time::Duration;

use keystead_client::{Error, Kind};
use keystead_feed::FeedError;
use keystead_server::standby::StandbyError;
use keystead_state::Conflict;

/// A cause, and what to do about it.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Problem {
    #[error(
        "cannot reach the source: {0}; check --standby-of and the certificates, or use `keystead standby promote --force` if \
         the source is gone"
    )]
    Unreachable(Error),
    #[error(
        "the source refuses this member: {0}; --standby-user or --standby-cert must specify a user with the role root"
    )]
    Refused(Error),
    #[error("the source refused the request: {}", .0.message)]
    Declined(Error),
    #[error(
        "the source is not a primary; --standby-of must specify the cluster that accepts writes, not this one \
         or another standby"
    )]
    NotPrimary,
    #[error(
        "--standby-of points to another cluster: its id is {found:x}, and the data here are those of {expected:x}; \
         correct the flag, or start with empty data directories"
    )]
    OtherCluster { expected: u64, found: u64 },
    #[error(
        "the source was restored, recovered or replaced, and has lost changes that this cluster has"
    )]
    Restored,
    #[error(
        "this cluster has data of its own, so it ignores --standby-of until it is demoted; a new standby needs empty data \
         directories"
    )]
    OwnData,
    #[error(
        "the source has stopped its writes; promote this cluster, or if another one has taken over, make sure that \
         --standby-of lists that cluster and that it is reachable"
    )]
    SourceStopped,
    #[error(
        "the source has switched over to the cluster at {0}; make sure that --standby-of lists that cluster and that it \
         is reachable"
    )]
    SwitchedOver(String),
    #[error(
        "another standby has stopped etcd, and may have taken over; if it is still a standby, run `keystead standby abort` \
         there, or if it is gone without having accepted writes, run `etcdctl alarm disarm`"
    )]
    EtcdClaimed,
    #[error("the promotion was aborted, because etcd's alarm was disarmed")]
    EtcdDisarmed,
    #[error("the standby did not catch up within {} s: {reason}", limit.as_secs())]
    Behind { limit: Duration, reason: String },
    #[error(
        "this member has not caught up with the source for {0} s; the status of this cluster's leader may show the cause"
    )]
    Stalled(u64),
    #[error(
        "cannot check for split brain, because a cluster in --standby-of does not report its role: {0}; restore the \
         access to it, or remove --standby-of if that cluster is retired"
    )]
    Unobserved(String),
    #[error(
        "--standby-of now points to another cluster, with the id {0:x}; keep this cluster's clients away from it, and \
         correct or remove the flag"
    )]
    Replaced(u64),
    #[error("the old etcd still runs, and its reads and watches are out of date; stop it")]
    EtcdRuns,
    #[error(
        "split brain: the old source is a primary too; stop it, or use `keystead standby demote` there"
    )]
    TwoPrimaries,
    #[error(
        "the old source was made a primary later, so this cluster refuses writes and locks; use \
         `keystead standby demote` here, or there"
    )]
    Overruled,
    #[error(
        "split brain: a cluster in --standby-of has the same history, and is a primary too; choose the one to give up, \
         and stop it or use `keystead standby demote` there"
    )]
    Forked,
    #[error(
        "the cluster at {0} has taken over from the old source too, which means split brain if it still runs; stop one \
         of them, and the old source"
    )]
    Sibling(String),
    #[error(
        "the data here differ from the source's at revision {0}; compare the source's members with `keystead endpoint \
         hashkv --cluster`, then start the standby with empty data directories"
    )]
    DataDiffer(i64),
    #[error("the source's response is malformed: {0}")]
    Malformed(#[from] prost::DecodeError),
    #[error(transparent)]
    Conflict(#[from] Conflict),
    #[error(transparent)]
    Feed(FeedError),
    #[error(transparent)]
    Standby(#[from] StandbyError),
}

impl Problem {
    /// Whether the standby may have the only copy of some changes.
    pub(crate) fn is_loss(&self) -> bool {
        matches!(
            self,
            Self::Restored | Self::Standby(StandbyError::Contradicts(_) | StandbyError::Unrelated)
        )
    }
}

impl From<Error> for Problem {
    fn from(error: Error) -> Self {
        match error.kind {
            Kind::Unauthenticated | Kind::PermissionDenied if !error.retryable => {
                Self::Refused(error)
            }
            Kind::FailedPrecondition => Self::Declined(error),
            _ => Self::Unreachable(error),
        }
    }
}

impl From<FeedError> for Problem {
    fn from(error: FeedError) -> Self {
        match error {
            FeedError::Unreachable(error) => Self::Unreachable(error),
            FeedError::Refused(error) => Self::Refused(error),
            error => Self::Feed(error),
        }
    }
}
