//! Logs the calls that are refused because of who makes them, or because of a limit. Each cause has
//! its own message, by which the log bounds its rate, so a flood of one kind hides no other.

use std::net::SocketAddr;

use keystead_state::Refusal;

use crate::error::{Code, GrpcStatus};
use crate::log_text::shorten;

const CAUSES: [(Refusal, &str); 6] = [
    (
        Refusal::PermissionDenied,
        "refused a call without permission",
    ),
    (Refusal::UserNameEmpty, "refused a call without a login"),
    (
        Refusal::InvalidAuthToken,
        "refused a call with an invalid token",
    ),
    (Refusal::RequestTooLarge, "refused a call that is too large"),
    (Refusal::NoSpace, "refused a call for lack of space"),
    (
        Refusal::TooManyRequests,
        "refused a call because too many calls are waiting",
    ),
];

/// A call that has failed.
pub(super) struct RefusedCall<'a> {
    pub(super) path: &'a str,
    pub(super) user: Option<&'a str>,
    pub(super) remote: Option<SocketAddr>,
    pub(super) key: Option<&'a [u8]>,
}

impl RefusedCall<'_> {
    /// Goes by the status's text, because Lock and Election have one code for all errors.
    #[cold]
    pub(super) fn log(&self, status: &GrpcStatus) {
        let mut causes = CAUSES.into_iter();
        let is_cause = |(refusal, _): &(Refusal, _)| {
            GrpcStatus::from(refusal.clone()).message == status.message
        };
        let known = causes.find(is_cause).map(|(_, message)| message);
        // These texts contain sizes and the remedy.
        let is_other_limit = known.is_none() && status.code == Code::ResourceExhausted;
        let error = is_other_limit.then_some(&*status.message);
        if let Some(message) = known.or(error.map(|_| "refused a call that exceeds a memory limit"))
        {
            let key = self.key.map(String::from_utf8_lossy);
            tracing::warn!(
                user = self.user.map(shorten),
                remote = self.remote.map(|address| address.to_string()),
                method = self.path,
                key = key.as_deref().map(shorten),
                error,
                "{message}"
            );
        }
    }
}
