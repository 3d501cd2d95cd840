//! The ways in which an attempt at a call can fail. `classification.rs` decides what each means for
//! the call.

use h2::Reason;
use tonic::Code;

/// Why an attempt failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Failure {
    /// No connection could be established.
    Unreachable(String),
    /// The connection was closing, and nothing of the request was sent.
    Unsent(String),
    /// The server reset the stream with REFUSED_STREAM: it did not process the request.
    Refused,
    /// The server sent GOAWAY with a last stream id below this stream's: it did not process the
    /// request.
    GoneAway,
    /// The connection or the stream broke after the request was sent.
    Broken(String),
    /// The deadline passed.
    TimedOut {
        /// The request may have reached the server.
        sent: bool,
    },
    /// The server responded with an error status.
    Status(Code, String),
    /// The request exceeded gRPC's size limit.
    RequestTooLarge(String),
    /// The server rejected the user and password, so the call itself was not sent.
    NoToken(Code, String),
    /// The response is not valid gRPC, or not the message type of this RPC.
    InvalidResponse(String),
    /// The client was closed.
    Closed,
}

impl From<h2::Error> for Failure {
    /// The failure of a stream that was open.
    ///
    /// h2 reports a received GOAWAY only on streams above its last stream id. The others continue,
    /// and end with an I/O error if the connection closes first.
    fn from(error: h2::Error) -> Failure {
        if error.is_remote() && error.is_go_away() {
            Failure::GoneAway
        } else if error.is_remote() && error.reason() == Some(Reason::REFUSED_STREAM) {
            Failure::Refused
        } else {
            Failure::Broken(error.to_string())
        }
    }
}

impl Failure {
    pub(crate) fn invalid(problem: &str) -> Failure {
        Failure::InvalidResponse(problem.to_owned())
    }

    /// Distinguishes a request that is too large from a response that is. Their texts differ only
    /// in the length.
    pub(crate) fn of_request(self, request_bytes: usize) -> Failure {
        match self {
            Failure::Status(Code::ResourceExhausted, message)
                if message.contains(&format!("larger than max ({request_bytes} vs.")) =>
            {
                Failure::RequestTooLarge(message)
            }
            other => other,
        }
    }

    /// Whether a member has sent the error, and not a proxy.
    pub(crate) fn is_from_member(&self) -> bool {
        matches!(self, Failure::Status(_, message) if message.starts_with("etcdserver: "))
    }

    /// Whether a learner, a standby or a demoted cluster refused the call.
    pub(crate) fn is_refused_by_role(&self) -> bool {
        matches!(self, Failure::Status(_, message) if message.contains("rpc not supported for learner"))
    }

    /// Whether a member that has no leader refused the call.
    pub(crate) fn is_refused_without_leader(&self) -> bool {
        matches!(self, Failure::Status(_, message) if message.contains("etcdserver: no leader"))
    }

    /// Whether users or roles changed while the call was in flight, so that it was not applied. Early
    /// releases of etcd 3.4 and 3.5 have the second text.
    pub(crate) fn is_overtaken_by_auth_change(&self) -> bool {
        let texts = ["revision of auth store is old", "revision in header is old"];
        matches!(self, Failure::Status(_, message) if texts.iter().any(|it| message.contains(it)))
    }

    /// Whether the alarm CORRUPT refused the call. It also stops an etcd whose standby takes over.
    pub(crate) fn is_refused_by_alarm(&self) -> bool {
        matches!(self, Failure::Status(_, message) if message == "etcdserver: corrupt cluster")
    }

    /// The gRPC status code and the message.
    pub(crate) fn status(&self) -> (Code, &str) {
        use Failure::*;
        match self {
            Unreachable(text) | Unsent(text) | Broken(text) => (Code::Unavailable, text),
            Refused => (Code::Unavailable, "the server refused the stream"),
            GoneAway => (Code::Unavailable, "the server is going away"),
            TimedOut { .. } => (
                Code::DeadlineExceeded,
                "the deadline of the call has passed",
            ),
            Status(code, text) | NoToken(code, text) => (*code, text),
            RequestTooLarge(text) => (Code::ResourceExhausted, text),
            InvalidResponse(text) => (Code::Internal, text),
            Closed => (Code::Cancelled, "the client is closed"),
        }
    }

    pub(crate) fn message(&self) -> &str {
        self.status().1
    }
}
