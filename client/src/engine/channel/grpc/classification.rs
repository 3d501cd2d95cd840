//! Classifies failed calls: what kind of error it is, whether the call may have been applied, and
//! whether to retry it. A write is retried only if it certainly was not applied. `Error` and the
//! channel's retry loop both use this table, and nothing else decides.

use tonic::Code;

use crate::engine::channel::{Effect, Failure};
use crate::engine::status_codes;
use crate::types::error::{Error, Kind, Outcome};
use Outcome::{NotApplied, Unknown};
use Remedy::{Eject, FailOver, GiveUp, LogIn, Retry};

/// The classification of a failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Classification {
    pub kind: Kind,
    pub outcome: Outcome,
    /// The same call may succeed, and repeating it cannot apply it twice.
    pub retryable: bool,
    /// The endpoint is at fault, so the next attempt uses another one if possible.
    pub endpoint_at_fault: bool,
    /// The token is invalid. A client with a password requests a new one.
    pub stale_token: bool,
}

/// What a failure means for a write.
type Verdict = (Kind, Outcome, Remedy);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Remedy {
    GiveUp,
    Retry,
    /// Give up, and send later calls to another endpoint.
    Eject,
    /// Retry at another endpoint.
    FailOver,
    LogIn,
}

/// What a server's status means for a write: its code, a part of its message, and the
/// verdict. The first matching row decides. Some [`Effect`]s make the outcome less certain.
///
/// `NotApplied` is used where etcd refuses a request before it is proposed, or where applying it
/// fails. Errors after the proposal (leader changed, request timed out, server stopped) leave the
/// outcome open: the entry may still be committed. The write that exceeds the quota is applied,
/// although etcd returns "database space exceeded" and raises the alarm.
#[rustfmt::skip]
const STATUSES: &[(Code, &str, Verdict)] = &[
    (Code::Unavailable,        "etcdserver: no leader",            (Kind::Unavailable, NotApplied, FailOver)),
    (Code::Unavailable,        "rpc not supported for learner",    (Kind::Unavailable, NotApplied, FailOver)),
    // A standby ends a watch stream with this code for a token of its source.
    (Code::Unavailable,        "invalid auth token",               (Kind::Unauthenticated, NotApplied, LogIn)),
    (Code::Unavailable,        "not capable",                      (Kind::Unimplemented, NotApplied, GiveUp)),
    (Code::Unavailable,        "unhealthy cluster",                (Kind::Unavailable, NotApplied, GiveUp)),
    (Code::Unavailable,        "leader changed",                   (Kind::Unavailable, Unknown, GiveUp)),
    (Code::Unavailable,        "",                                 (Kind::Unavailable, Unknown, Eject)),
    // Early releases of etcd 3.4 and 3.5 have this text for "revision of auth store is old".
    (Code::Unknown,            "revision in header is old",        (Kind::Unauthenticated, NotApplied, LogIn)),
    (Code::Unknown,            "raft proposal dropped",            (Kind::Unavailable, NotApplied, Retry)),
    (Code::Unknown,            "",                                 (Kind::Internal, Unknown, GiveUp)),
    (Code::ResourceExhausted,  "too many requests",                (Kind::TooManyRequests, NotApplied, Retry)),
    (Code::ResourceExhausted,  "database space exceeded",          (Kind::NoSpace, Unknown, GiveUp)),
    (Code::ResourceExhausted,  "the answer would be",              (Kind::TooLarge, NotApplied, GiveUp)),
    // A proxy also says this of a response, after the write was applied. See
    // `Failure::RequestTooLarge`.
    (Code::ResourceExhausted,  "message larger than max",          (Kind::TooLarge, Unknown, GiveUp)),
    (Code::ResourceExhausted,  "",                                 (Kind::TooManyRequests, Unknown, GiveUp)),
    (Code::InvalidArgument,    "request is too large",             (Kind::TooLarge, NotApplied, GiveUp)),
    (Code::InvalidArgument,    "do not fit in the member",         (Kind::TooLarge, NotApplied, GiveUp)),
    (Code::InvalidArgument,    "revision of auth store is old",    (Kind::Unauthenticated, NotApplied, LogIn)),
    (Code::InvalidArgument,    "user name is empty",               (Kind::Unauthenticated, NotApplied, LogIn)),
    (Code::InvalidArgument,    "authentication failed",            (Kind::Unauthenticated, NotApplied, GiveUp)),
    (Code::InvalidArgument,    "",                                 (Kind::InvalidArgument, NotApplied, GiveUp)),
    (Code::Unauthenticated,    "",                                 (Kind::Unauthenticated, NotApplied, LogIn)),
    (Code::PermissionDenied,   "",                                 (Kind::PermissionDenied, NotApplied, GiveUp)),
    (Code::OutOfRange,         "has been compacted",               (Kind::Compacted, NotApplied, GiveUp)),
    (Code::OutOfRange,         "is a future revision",             (Kind::FutureRevision, NotApplied, GiveUp)),
    (Code::OutOfRange,         "",                                 (Kind::InvalidArgument, NotApplied, GiveUp)),
    (Code::NotFound,           "requested lease not found",        (Kind::LeaseNotFound, NotApplied, GiveUp)),
    (Code::NotFound,           "",                                 (Kind::NotFound, NotApplied, GiveUp)),
    (Code::FailedPrecondition, "rpc not supported for learner",    (Kind::Unavailable, NotApplied, FailOver)),
    (Code::FailedPrecondition, "not leader",                       (Kind::NotLeader, NotApplied, GiveUp)),
    (Code::FailedPrecondition, "not capable",                      (Kind::Unimplemented, NotApplied, GiveUp)),
    (Code::FailedPrecondition, "user name not found",              (Kind::NotFound, NotApplied, GiveUp)),
    (Code::FailedPrecondition, "role name not found",              (Kind::NotFound, NotApplied, GiveUp)),
    // In etcd 3.6, members with a higher `--max-learners` than the responding one still add the
    // learner.
    (Code::FailedPrecondition, "too many learner members",         (Kind::FailedPrecondition, Unknown, GiveUp)),
    (Code::FailedPrecondition, "",                                 (Kind::FailedPrecondition, NotApplied, GiveUp)),
    (Code::AlreadyExists,      "",                                 (Kind::FailedPrecondition, NotApplied, GiveUp)),
    (Code::Unimplemented,      "",                                 (Kind::Unimplemented, NotApplied, GiveUp)),
    (Code::DataLoss,           "corrupt cluster",                  (Kind::Corrupt, NotApplied, GiveUp)),
    (Code::DataLoss,           "",                                 (Kind::Corrupt, Unknown, GiveUp)),
    (Code::DeadlineExceeded,   "",                                 (Kind::DeadlineExceeded, Unknown, GiveUp)),
    (Code::Cancelled,          "",                                 (Kind::Cancelled, Unknown, GiveUp)),
];

impl Error {
    /// The error for a failed call with `effect`.
    pub(crate) fn new(failure: Failure, effect: Effect, endpoint: &str) -> Error {
        let classification = Classification::of(&failure, effect);
        let (code, message) = failure.status();
        Error {
            kind: classification.kind,
            code,
            message: message.to_owned(),
            outcome: classification.outcome,
            retryable: classification.retryable,
            endpoint: endpoint.to_owned(),
        }
    }

    /// An error for a response that does not fit the request. The outcome is unknown.
    pub(crate) fn invalid_response(message: impl Into<String>) -> Error {
        Error::new(Failure::InvalidResponse(message.into()), Effect::Write, "")
    }
}

impl Classification {
    /// Classifies `failure` of a call with `effect`.
    pub(crate) fn of(failure: &Failure, effect: Effect) -> Classification {
        use Kind::*;
        let (kind, outcome, remedy) = verdict(failure);
        let retryable = matches!(remedy, Retry | FailOver);
        let (outcome, retryable) = match (effect, kind) {
            // A read changes nothing, so it can be repeated after any transient failure.
            (Effect::Read, Unavailable | DeadlineExceeded) => (NotApplied, true),
            (Effect::Read, _) => (NotApplied, retryable),
            (Effect::WriteWithReads, Compacted | FutureRevision | PermissionDenied) => {
                (Unknown, false)
            }
            (Effect::Promotion, _) if may_follow_a_promotion(failure) => (Unknown, false),
            _ => (outcome, retryable),
        };
        Classification {
            kind,
            outcome,
            retryable,
            endpoint_at_fault: matches!(remedy, Eject | FailOver),
            stale_token: remedy == LogIn,
        }
    }
}

fn verdict(failure: &Failure) -> Verdict {
    match failure {
        Failure::Unreachable(_) | Failure::GoneAway => (Kind::Unavailable, NotApplied, FailOver),
        Failure::Unsent(_) | Failure::Refused => (Kind::Unavailable, NotApplied, Retry),
        Failure::Broken(_) if failpoint!(RetryUnknown) => (Kind::Unavailable, Unknown, Retry),
        Failure::Broken(_) => (Kind::Unavailable, Unknown, Eject),
        Failure::TimedOut { sent: false } => (Kind::DeadlineExceeded, NotApplied, Retry),
        Failure::TimedOut { sent: true } => (Kind::DeadlineExceeded, Unknown, GiveUp),
        Failure::InvalidResponse(_) => (Kind::Internal, Unknown, GiveUp),
        Failure::Closed => (Kind::Closed, NotApplied, GiveUp),
        Failure::NoToken(..) => (Kind::Unauthenticated, NotApplied, GiveUp),
        Failure::RequestTooLarge(_) => (Kind::TooLarge, NotApplied, GiveUp),
        Failure::Status(code, message) => {
            let code = status_codes::restore(*code, message);
            STATUSES
                .iter()
                .find(|(of, text, _)| *of == code && message.contains(text))
                .map_or((Kind::Internal, Unknown, GiveUp), |&(.., verdict)| verdict)
        }
    }
}

/// See [`Effect::Promotion`].
fn may_follow_a_promotion(failure: &Failure) -> bool {
    let texts = ["no leader", "can only promote", "member not found"];
    matches!(failure, Failure::Status(_, message) if texts.iter().any(|it| message.contains(it)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status(code: Code, message: &str) -> Failure {
        Failure::Status(code, message.to_owned())
    }

    #[test]
    fn a_write_that_may_have_been_applied_is_never_retryable() {
        for &(code, text, _) in STATUSES {
            let classification = Classification::of(&status(code, text), Effect::Write);
            assert!(
                !classification.retryable || classification.outcome == NotApplied,
                "{code:?} {text}: {classification:?}"
            );
        }
    }

    #[test]
    fn every_row_of_the_table_can_match() {
        for (at, &(code, text, expected)) in STATUSES.iter().enumerate() {
            let first = STATUSES
                .iter()
                .position(|(of, part, _)| *of == code && text.contains(part));
            assert_eq!(
                first,
                Some(at),
                "{code:?} {text:?} is decided by row {first:?}"
            );
            assert_eq!(verdict(&status(code, text)), expected);
        }
    }

    #[test]
    fn a_read_is_never_applied_and_is_retried_after_a_transient_failure() {
        for (failure, again) in [
            (Failure::Broken("reset".to_owned()), true),
            (
                status(Code::Unavailable, "etcdserver: leader changed"),
                true,
            ),
            (
                status(Code::Unavailable, "etcdserver: request timed out"),
                true,
            ),
            (
                status(
                    Code::OutOfRange,
                    "etcdserver: mvcc: required revision has been compacted",
                ),
                false,
            ),
            (
                status(Code::PermissionDenied, "etcdserver: permission denied"),
                false,
            ),
            (Failure::InvalidResponse("no message".to_owned()), false),
        ] {
            let classification = Classification::of(&failure, Effect::Read);
            assert_eq!(
                (classification.outcome, classification.retryable),
                (NotApplied, again),
                "{failure:?}"
            );
        }
    }

    #[test]
    fn a_status_without_a_row_has_an_unknown_outcome() {
        let classification = Classification::of(&status(Code::Aborted, "whatever"), Effect::Write);
        assert_eq!(
            (classification.kind, classification.outcome),
            (Kind::Internal, Unknown)
        );
    }
}
