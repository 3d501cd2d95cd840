//! Why a request failed, in the form of the JSON gateway's errors.

use bytes::Bytes;
use http::Response;
use keystead_client::{Code, Error};
use keystead_json::status;

/// A gRPC code with its text: the cluster's, or this program's own.
#[derive(Debug)]
pub(crate) struct Refusal {
    pub code: Code,
    pub message: String,
}

impl Refusal {
    pub(crate) fn new(code: Code, message: impl ToString) -> Refusal {
        let message = message.to_string();
        Refusal { code, message }
    }

    /// The request is malformed.
    pub(crate) fn invalid(cause: impl ToString) -> Refusal {
        Refusal::new(Code::InvalidArgument, cause)
    }

    /// The web UI does not need this request.
    pub(crate) fn not_served() -> Refusal {
        Refusal::new(Code::NotFound, "keystead ui does not serve this request")
    }

    pub(crate) fn to_response(&self) -> Response<Bytes> {
        status::refuse(self.code, &self.message).map(Bytes::from)
    }
}

impl From<Error> for Refusal {
    fn from(Error { code, message, .. }: Error) -> Refusal {
        Refusal { code, message }
    }
}
