//! gRPC on h2's streams: the headers, the framing of messages, and the status that ends a call.
//! This module knows no services, and it never blocks.

mod incoming;
mod outgoing;

use std::fmt::Write as _;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::{BufMut, Bytes, BytesMut};
use h2::Reason;
use h2::server::SendResponse;
use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderName, HeaderValue, Response, StatusCode};
use keystead_tls::Holder;
use prost::Message;

use super::drain::Departure;
use super::library::Library;
use crate::auth::Credential;
use crate::error::{Code, GrpcStatus};
pub(crate) use crate::rpc::PREFIX_BYTES;
pub use incoming::Incoming;
pub(super) use outgoing::send_response;
pub use outgoing::{Closed, Outgoing};

/// Resets the stream of a client that has stalled. After any other code but REFUSED_STREAM, which
/// says that the call did not run, Go's client would give up its watches.
pub(super) const STALLED: Reason = Reason::INTERNAL_ERROR;

const GRPC_STATUS: HeaderName = HeaderName::from_static("grpc-status");
const GRPC_MESSAGE: HeaderName = HeaderName::from_static("grpc-message");
/// The trailer with [`GrpcStatus::role`].
pub(super) const ROLE: HeaderName = HeaderName::from_static("keystead-role");

/// The headers of a request that services use.
#[derive(Clone, Debug, Default)]
pub struct Metadata {
    /// The header `hasleader: true`: the call must fail while this member knows no leader.
    pub require_leader: bool,
    /// The client's time limit, counted from the arrival of the request.
    pub timeout: Option<Duration>,
    /// The header `token`, or else `authorization`.
    pub token: Option<Box<str>>,
    /// Remembers whose token or certificate this is. None if the call has neither.
    pub credential: Option<Arc<Credential>>,
    /// The client's library.
    pub library: Library,
    /// Whether an HTTP gateway has forwarded the request of one of its clients.
    pub through_gateway: bool,
    /// The header `keystead-any-role: true`: the caller wants the members of this cluster even if
    /// it is not the primary.
    pub accepts_any_role: bool,
    /// The common name in the client's verified certificate. None without a certificate, and for a
    /// request [through a gateway](Self::through_gateway), because the certificate is the
    /// gateway's.
    pub common_name: Option<Arc<str>>,
    /// The holder of the connection's certificate, if the cluster can revoke it. It identifies no
    /// user.
    pub holder: Option<Arc<Holder>>,
    /// The client's address, also if the member's own gateway makes the call. None for a Unix
    /// socket.
    pub address: Option<SocketAddr>,
    /// The connection's part in the drain. None for the member's own gateway.
    pub departure: Option<Arc<Departure>>,
}

impl Metadata {
    /// When the client stops waiting. Call it before the request waits for anything.
    pub(crate) fn deadline(&self) -> Option<tokio::time::Instant> {
        self.timeout.map(|it| tokio::time::Instant::now() + it)
    }

    /// Notes that a healthier member could serve the client, whose connection may then get GOAWAY.
    pub(crate) fn note_stranded(&self) {
        if let Some(departure) = &self.departure {
            departure.note_stranded();
        }
    }

    /// The name of the user or in the certificate, as far as it is known. It is for the log, and
    /// proves no permission.
    pub(crate) fn user(&self) -> Option<&str> {
        Some(self.credential.as_ref()?.user()?)
    }
}

/// Refuses a call before anything was sent: the response has only headers.
pub(super) fn refuse(respond: &mut SendResponse<Bytes>, status: &GrpcStatus) {
    refuse_with(respond, StatusCode::OK, status);
}

/// Refuses a request that is not gRPC, with an HTTP status as well.
pub(super) fn refuse_with(
    respond: &mut SendResponse<Bytes>,
    http: StatusCode,
    status: &GrpcStatus,
) {
    let mut response = response_head();
    *response.status_mut() = http;
    response.headers_mut().extend(trailers(status));
    let _gone = respond.send_response(response, true);
}

/// Encodes a message with its five-byte prefix.
pub fn framed(message: &impl Message) -> Bytes {
    let length = message.encoded_len();
    let mut frame = BytesMut::with_capacity(PREFIX_BYTES + length);
    put_prefix(&mut frame, length);
    message.encode_raw(&mut frame);
    frame.freeze()
}

/// Writes the prefix of an uncompressed message.
pub(crate) fn put_prefix(frame: &mut BytesMut, length: usize) {
    frame.put_u8(0);
    // gRPC cannot carry 4 GiB. The store refuses to build such messages long before.
    frame.put_u32(u32::try_from(length).unwrap_or(u32::MAX));
}

/// Parses the header `grpc-timeout`: up to eight digits and a unit.
///
/// # Errors
/// grpc-go's text for an invalid value.
pub(crate) fn parse_timeout(text: &[u8]) -> Result<Duration, String> {
    let quoted = || format!("{:?}", String::from_utf8_lossy(text));
    let (unit, digits) = match text {
        [] | [_] => {
            return Err(format!(
                "transport: timeout string is too short: {}",
                quoted()
            ));
        }
        [digits @ .., unit] if digits.len() <= 8 => (unit, digits),
        _ => {
            return Err(format!(
                "transport: timeout string is too long: {}",
                quoted()
            ));
        }
    };
    if !b"HMSmun".contains(unit) {
        return Err(format!(
            "transport: timeout unit is not recognized: {}",
            quoted()
        ));
    }
    if !digits.iter().all(u8::is_ascii_digit) {
        let digits = String::from_utf8_lossy(digits);
        return Err(format!(
            "strconv.ParseUint: parsing {digits:?}: invalid syntax"
        ));
    }
    let count = digits
        .iter()
        .fold(0u64, |sum, digit| sum * 10 + u64::from(digit - b'0'));
    Ok(match unit {
        b'H' => Duration::from_secs(count * 3600),
        b'M' => Duration::from_secs(count * 60),
        b'S' => Duration::from_secs(count),
        b'm' => Duration::from_millis(count),
        b'u' => Duration::from_micros(count),
        _ => Duration::from_nanos(count),
    })
}

fn response_head() -> Response<()> {
    let mut response = Response::new(());
    response
        .headers_mut()
        .insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    response
}

/// gRPC makes the empty message optional, but etcd sends it, and Erlang's client eetcd matches
/// exactly this pair.
fn ok_trailers() -> HeaderMap {
    let mut trailers = HeaderMap::with_capacity(2);
    trailers.insert(GRPC_STATUS, HeaderValue::from_static("0"));
    trailers.insert(GRPC_MESSAGE, HeaderValue::from_static(""));
    trailers
}

fn trailers(status: &GrpcStatus) -> HeaderMap {
    if status.code == Code::Ok {
        return ok_trailers();
    }
    let mut trailers = HeaderMap::with_capacity(2);
    trailers.insert(GRPC_STATUS, HeaderValue::from(status.code as i32));
    let message = percent_encoded(&status.message);
    trailers.insert(
        GRPC_MESSAGE,
        HeaderValue::try_from(message).expect("percent-encoded text is visible ASCII"),
    );
    if let Some(role) = status.role {
        trailers.insert(ROLE, HeaderValue::from_static(role));
    }
    trailers
}

/// Encodes a status text for its header: `%` and everything that is not visible ASCII becomes
/// `%XX`.
fn percent_encoded(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for byte in text.bytes() {
        if (b' '..=b'~').contains(&byte) && byte != b'%' {
            out.push(char::from(byte));
        } else {
            write!(out, "%{byte:02X}").expect("writing to a String never fails");
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn status_texts_are_percent_encoded() {
        assert_eq!(
            percent_encoded("etcdserver: no leader"),
            "etcdserver: no leader"
        );
        assert_eq!(percent_encoded("50 %\nü"), "50 %25%0A%C3%BC");
    }

    #[test]
    fn timeouts_have_up_to_eight_digits_and_a_unit() {
        for (text, expected) in [
            ("1H", Duration::from_secs(3600)),
            ("2M", Duration::from_secs(120)),
            ("99999999S", Duration::from_secs(99_999_999)),
            ("5m", Duration::from_millis(5)),
            ("7u", Duration::from_micros(7)),
            ("9n", Duration::from_nanos(9)),
        ] {
            assert_eq!(parse_timeout(text.as_bytes()), Ok(expected), "{text:?}");
        }
        for text in ["S", "123456789S", "-1S", "5x", ""] {
            assert!(parse_timeout(text.as_bytes()).is_err(), "{text:?}");
        }
    }
}
