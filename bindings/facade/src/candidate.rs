//! Passes the question of a candidate's loop, whether and when to campaign again, to the client.

use keystead_client::{CampaignFailure, Kind};

/// Every kind of error. The languages know a kind by its number.
const KINDS: [Kind; 25] = [
    Kind::Unavailable,
    Kind::DeadlineExceeded,
    Kind::Cancelled,
    Kind::Compacted,
    Kind::FutureRevision,
    Kind::LeaseNotFound,
    Kind::LockLost,
    Kind::NotLeader,
    Kind::Unauthenticated,
    Kind::PermissionDenied,
    Kind::NoSpace,
    Kind::TooManyRequests,
    Kind::TooLarge,
    Kind::InvalidArgument,
    Kind::NotFound,
    Kind::FailedPrecondition,
    Kind::CompareFailed,
    Kind::Unimplemented,
    Kind::Corrupt,
    Kind::File,
    Kind::Closed,
    Kind::Internal,
    Kind::LockTimeout,
    Kind::Forked,
    Kind::Interrupted,
];

/// The argument of [`RetryPolicy::pause_after`](crate::RetryPolicy::pause_after) for an error of a
/// language. An unknown number counts as `Internal`, as it does in the languages.
pub fn campaign_failure(kind_number: i32, retryable: bool) -> CampaignFailure {
    let kind = KINDS.into_iter().find(|it| *it as i32 == kind_number);
    CampaignFailure {
        kind: kind.unwrap_or(Kind::Internal),
        retryable,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_of_the_client_is_listed() {
        let source = include_str!("../../../client/src/types/error.rs");
        let variants = source.lines().filter_map(|line| {
            let (name, number) = line.trim().strip_suffix(',')?.split_once(" = ")?;
            Some((name.to_owned(), number.parse::<i32>().ok()?))
        });
        let listed = KINDS.map(|kind| (format!("{kind:?}"), kind as i32));
        assert_eq!(variants.collect::<Vec<_>>(), listed);
    }
}
