//! Classifies failed calls: what kind of error it is, whether the call may have been applied, and
//! whether to retry it. A write is retried only if it certainly was not applied. `Error` and the
//! channel's retry loop both use this table, and nothing else decides.

use tonic::Code;

use crate::channel::{Effect, Failure};
use crate::error::{Error, Kind, Outcome};
use crate::status_codes;
use Outcome::{NotApplied, Unknown};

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

/// What a server's status means for a write: its code, a part of its message, and the
/// classification. The first matching row decides. Some [`Effect`]s make the outcome less certain.
///
/// `NotApplied` is used where etcd refuses a request before it is proposed, or where applying it
/// fails. Errors after the proposal (leader changed, request timed out, server stopped) leave the
/// outcome open: the entry may still be committed. The write that exceeds the quota is applied,
/// although etcd returns "database space exceeded" and raises the alarm.
#[rustfmt::skip]
const STATUSES: &[(Code, &str, Classification)] = &[
    (Code::Unavailable,        "etcdserver: no leader",            row(Kind::Unavailable, NotApplied).retryable().endpoint_at_fault()),
    (Code::Unavailable,        "rpc not supported for learner",    row(Kind::Unavailable, NotApplied).retryable().endpoint_at_fault()),
    // A standby ends a watch stream with this code for a token of its source.
    (Code::Unavailable,        "invalid auth token",               row(Kind::Unauthenticated, NotApplied).stale_token()),
    (Code::Unavailable,        "not capable",                      row(Kind::Unimplemented, NotApplied)),
    (Code::Unavailable,        "unhealthy cluster",                row(Kind::Unavailable, NotApplied)),
    (Code::Unavailable,        "leader changed",                   row(Kind::Unavailable, Unknown)),
    (Code::Unavailable,        "",                                 row(Kind::Unavailable, Unknown).endpoint_at_fault()),
    // Early releases of etcd 3.4 and 3.5 have this text for "revision of auth store is old".
    (Code::Unknown,            "revision in header is old",        row(Kind::Unauthenticated, NotApplied).stale_token()),
    (Code::Unknown,            "raft proposal dropped",            row(Kind::Unavailable, NotApplied).retryable()),
    (Code::Unknown,            "",                                 row(Kind::Internal, Unknown)),
    (Code::ResourceExhausted,  "too many requests",                row(Kind::TooManyRequests, NotApplied).retryable()),
    (Code::ResourceExhausted,  "database space exceeded",          row(Kind::NoSpace, Unknown)),
    (Code::ResourceExhausted,  "the answer would be",              row(Kind::TooLarge, NotApplied)),
    // A proxy also says this of a response, after the write was applied. See
    // `Failure::RequestTooLarge`.
    (Code::ResourceExhausted,  "message larger than max",          row(Kind::TooLarge, Unknown)),
    (Code::ResourceExhausted,  "",                                 row(Kind::TooManyRequests, Unknown)),
    (Code::InvalidArgument,    "request is too large",             row(Kind::TooLarge, NotApplied)),
    (Code::InvalidArgument,    "do not fit in the member",         row(Kind::TooLarge, NotApplied)),
    (Code::InvalidArgument,    "revision of auth store is old",    row(Kind::Unauthenticated, NotApplied).stale_token()),
    (Code::InvalidArgument,    "user name is empty",               row(Kind::Unauthenticated, NotApplied).stale_token()),
    (Code::InvalidArgument,    "authentication failed",            row(Kind::Unauthenticated, NotApplied)),
    (Code::InvalidArgument,    "",                                 row(Kind::InvalidArgument, NotApplied)),
    (Code::Unauthenticated,    "",                                 row(Kind::Unauthenticated, NotApplied).stale_token()),
    (Code::PermissionDenied,   "",                                 row(Kind::PermissionDenied, NotApplied)),
    (Code::OutOfRange,         "has been compacted",               row(Kind::Compacted, NotApplied)),
    (Code::OutOfRange,         "is a future revision",             row(Kind::FutureRevision, NotApplied)),
    (Code::OutOfRange,         "",                                 row(Kind::InvalidArgument, NotApplied)),
    (Code::NotFound,           "requested lease not found",        row(Kind::LeaseNotFound, NotApplied)),
    (Code::NotFound,           "",                                 row(Kind::NotFound, NotApplied)),
    (Code::FailedPrecondition, "rpc not supported for learner",    row(Kind::Unavailable, NotApplied).retryable().endpoint_at_fault()),
    (Code::FailedPrecondition, "not leader",                       row(Kind::NotLeader, NotApplied)),
    (Code::FailedPrecondition, "not capable",                      row(Kind::Unimplemented, NotApplied)),
    (Code::FailedPrecondition, "user name not found",              row(Kind::NotFound, NotApplied)),
    (Code::FailedPrecondition, "role name not found",              row(Kind::NotFound, NotApplied)),
    // In etcd 3.6, members with a higher `--max-learners` than the responding one still add the
    // learner.
    (Code::FailedPrecondition, "too many learner members",         row(Kind::FailedPrecondition, Unknown)),
    (Code::FailedPrecondition, "",                                 row(Kind::FailedPrecondition, NotApplied)),
    (Code::AlreadyExists,      "",                                 row(Kind::FailedPrecondition, NotApplied)),
    (Code::Unimplemented,      "",                                 row(Kind::Unimplemented, NotApplied)),
    (Code::DataLoss,           "corrupt cluster",                  row(Kind::Corrupt, NotApplied)),
    (Code::DataLoss,           "",                                 row(Kind::Corrupt, Unknown)),
    (Code::DeadlineExceeded,   "",                                 row(Kind::DeadlineExceeded, Unknown)),
    (Code::Cancelled,          "",                                 row(Kind::Cancelled, Unknown)),
];

impl Error {
    /// The error for a failed call with `effect`.
    pub(crate) fn new(failure: Failure, effect: Effect, endpoint: &str) -> Error {
        let Classification {
            kind,
            outcome,
            retryable,
            ..
        } = Classification::of(&failure, effect);
        let (code, message) = failure.into_status();
        Error {
            kind,
            code,
            message,
            outcome,
            retryable,
            endpoint: endpoint.to_owned(),
        }
    }

    /// An error for a response that does not fit the request. The outcome is unknown.
    pub(crate) fn invalid_response(message: impl Into<String>) -> Error {
        Error::new(Failure::InvalidResponse(message.into()), Effect::Write, "")
    }
}

/// A failure that must not be retried.
const fn row(kind: Kind, outcome: Outcome) -> Classification {
    Classification {
        kind,
        outcome,
        retryable: false,
        endpoint_at_fault: false,
        stale_token: false,
    }
}

impl Classification {
    const fn retryable(self) -> Classification {
        Classification {
            retryable: true,
            ..self
        }
    }

    const fn endpoint_at_fault(self) -> Classification {
        Classification {
            endpoint_at_fault: true,
            ..self
        }
    }

    const fn stale_token(self) -> Classification {
        Classification {
            stale_token: true,
            ..self
        }
    }

    const fn uncertain(self) -> Classification {
        Classification {
            outcome: Unknown,
            retryable: false,
            ..self
        }
    }

    /// Classifies `failure` of a call with `effect`.
    pub(crate) fn of(failure: &Failure, effect: Effect) -> Classification {
        let classification = Classification::of_write(failure);
        match effect {
            Effect::WriteWithReads if may_come_from_a_read(classification.kind) => {
                classification.uncertain()
            }
            Effect::Promotion if may_follow_a_promotion(failure) => classification.uncertain(),
            Effect::Write | Effect::WriteWithReads | Effect::Promotion => classification,
            // A read changes nothing, so it can be repeated after any transient failure.
            Effect::Read => Classification {
                outcome: NotApplied,
                retryable: classification.retryable
                    || matches!(
                        classification.kind,
                        Kind::Unavailable | Kind::DeadlineExceeded
                    ),
                ..classification
            },
        }
    }

    fn of_write(failure: &Failure) -> Classification {
        match failure {
            Failure::Unreachable(_) | Failure::GoneAway => row(Kind::Unavailable, NotApplied)
                .retryable()
                .endpoint_at_fault(),
            Failure::Unsent(_) | Failure::Refused => row(Kind::Unavailable, NotApplied).retryable(),
            Failure::Broken(_) if failpoint!(RetryUnknown) => {
                row(Kind::Unavailable, Unknown).retryable()
            }
            Failure::Broken(_) => row(Kind::Unavailable, Unknown).endpoint_at_fault(),
            Failure::TimedOut { sent: false } => {
                row(Kind::DeadlineExceeded, NotApplied).retryable()
            }
            Failure::TimedOut { sent: true } => row(Kind::DeadlineExceeded, Unknown),
            Failure::InvalidResponse(_) => row(Kind::Internal, Unknown),
            Failure::Closed => row(Kind::Closed, NotApplied),
            Failure::NoToken { .. } => row(Kind::Unauthenticated, NotApplied),
            Failure::RequestTooLarge(_) => row(Kind::TooLarge, NotApplied),
            Failure::Status { code, message } => {
                let code = status_codes::restore(*code, message);
                STATUSES
                    .iter()
                    .find(|(of, text, _)| *of == code && message.contains(text))
                    .map_or(row(Kind::Internal, Unknown), |&(_, _, row)| row)
            }
        }
    }
}

/// See [`Effect::WriteWithReads`].
fn may_come_from_a_read(kind: Kind) -> bool {
    matches!(
        kind,
        Kind::Compacted | Kind::FutureRevision | Kind::PermissionDenied
    )
}

/// See [`Effect::Promotion`].
fn may_follow_a_promotion(failure: &Failure) -> bool {
    let Failure::Status { message, .. } = failure else {
        return false;
    };
    let texts = ["no leader", "can only promote", "member not found"];
    texts.iter().any(|text| message.contains(text))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status(code: Code, message: &str) -> Failure {
        Failure::Status {
            code,
            message: message.to_owned(),
        }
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
        for (at, &(code, text, classification)) in STATUSES.iter().enumerate() {
            let first = STATUSES
                .iter()
                .position(|(of, part, _)| *of == code && text.contains(part));
            assert_eq!(
                first,
                Some(at),
                "{code:?} {text:?} is decided by row {first:?}"
            );
            assert_eq!(
                Classification::of(&status(code, text), Effect::Write),
                classification
            );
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
