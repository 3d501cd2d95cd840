//! Interprets the reason with which a server cancels a watch: the status code it stands for, and
//! whether to try again. The stream task acts on the result.

use tonic::Code;

use crate::types::error::{Error, Kind};

/// Turns etcd's reason into a code and a message. The reason is a gRPC status as text or an error
/// of the store. Without either the watch was merely interrupted.
pub(crate) fn reason(text: &str, at_creation: bool) -> (Code, String) {
    const CODES: [(&str, Code); 6] = [
        ("PermissionDenied", Code::PermissionDenied),
        ("Unauthenticated", Code::Unauthenticated),
        ("InvalidArgument", Code::InvalidArgument),
        ("FailedPrecondition", Code::FailedPrecondition),
        ("OutOfRange", Code::OutOfRange),
        ("Unavailable", Code::Unavailable),
    ];
    let status = text.strip_prefix("rpc error: code = ");
    if let Some((name, message)) = status.and_then(|status| status.split_once(" desc = ")) {
        let code = CODES.iter().find(|(code, _)| *code == name);
        return (
            code.map_or(Code::Unknown, |&(_, code)| code),
            message.to_owned(),
        );
    }
    let code = if at_creation && !text.is_empty() {
        Code::InvalidArgument
    } else {
        Code::Unavailable
    };
    (code, text.to_owned())
}

/// Whether trying again may succeed.
pub(super) fn is_transient(error: &Error) -> bool {
    // An expired token is renewed when the next stream is opened.
    let stale_token = error.kind == Kind::Unauthenticated && error.retryable;
    stale_token
        || !matches!(
            error.kind,
            Kind::Closed
                | Kind::Unauthenticated
                | Kind::PermissionDenied
                | Kind::InvalidArgument
                | Kind::TooLarge
                | Kind::Unimplemented
        )
}
