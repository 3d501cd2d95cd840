//! What a server has replied to a GET, in either version of HTTP. The status decides, and the body
//! explains a failure.

use std::time::Duration;

use http::StatusCode;
use tokio::time::timeout;

/// The probe reads a body even after a good status, because servers log an error if their client
/// leaves early. It gives up after this many bytes.
pub(crate) const BODY_LIMIT_BYTES: usize = 64 << 10;
/// A body of unknown length may be a stream without an end. It must not hide the status behind the
/// check's timeout.
const BODY_TIME_LIMIT: Duration = Duration::from_millis(250);

pub(crate) struct Reply {
    pub(crate) status: StatusCode,
    pub(crate) location: Option<Vec<u8>>,
    /// The beginning of the body.
    pub(crate) body: Vec<u8>,
    pub(crate) is_cut_off: bool,
}

/// A response that is no failure.
pub(crate) enum Success {
    Healthy,
    /// The value of the header `Location`.
    Redirect(Vec<u8>),
}

impl Reply {
    /// `log` gets the body of a failure.
    pub(crate) fn judge(self, log: impl Fn(&str)) -> Result<Success, String> {
        let status = self.status;
        if let Some(location) = self.location.filter(|_| status.is_redirection()) {
            return Ok(Success::Redirect(location));
        }
        if status.is_success() || status.is_redirection() {
            return match self.is_cut_off {
                true => {
                    Err("the server closed the connection in the middle of its response".to_owned())
                }
                false => Ok(Success::Healthy),
            };
        }
        let status = match status.canonical_reason() {
            Some(name) => format!("status {} {name}", status.as_u16()),
            None => format!("status {}", status.as_u16()),
        };
        // The beginning of an HTML page says nothing.
        let text = self.body.utf8_chunks().next().map(|chunk| chunk.valid());
        if let Some(text) = text.filter(|text| !text.trim_start().starts_with('<')) {
            log(text);
        }
        Err(status)
    }
}

/// Runs `reading`, which returns whether the body was cut off. A success that states its length
/// must deliver it.
pub(crate) async fn await_body(
    status: StatusCode,
    has_length: bool,
    reading: impl Future<Output = bool>,
) -> bool {
    match status.is_success() && has_length {
        true => reading.await,
        false => timeout(BODY_TIME_LIMIT, reading).await.unwrap_or(false),
    }
}
