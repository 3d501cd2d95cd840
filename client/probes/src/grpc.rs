//! The gRPC probe: one call of `grpc.health.v1.Health/Check`, directly over h2.

use bytes::{BufMut, Bytes};
use h2::client::SendRequest;
use http::header::{CONTENT_TYPE, TE};
use http::{HeaderMap, Method, Request, StatusCode};
use keystead_proto::health::health_check_response::ServingStatus;
use keystead_proto::health::{HealthCheckRequest, HealthCheckResponse};
use percent_encoding::percent_decode;
use prost::Message;
use tokio::io::{AsyncRead, AsyncWrite};
use tonic::Code;

use crate::headers::Headers;
use crate::reason;

/// A flag for compression and the length precede each message.
const PREFIX_BYTES: usize = 5;
/// A valid response has seven bytes. The limit must stay below HTTP/2's window, which the probe
/// never extends.
const RESPONSE_LIMIT_BYTES: usize = 4 << 10;

const NOT_GRPC: &str = "the response is not valid gRPC; the port may need another scheme";

/// `log` gets the message of a failed call.
pub(crate) async fn ask(
    socket: impl AsyncRead + AsyncWrite + Unpin,
    is_encrypted: bool,
    headers: &Headers,
    service: &str,
    log: impl Fn(&str),
) -> Result<(), String> {
    let mut builder = h2::client::Builder::new();
    builder.enable_push(false);
    let (sender, connection) = builder.handshake(socket).await.map_err(explain)?;
    // The connection ends with the call, and passes its errors to it.
    let response = tokio::join!(
        call(sender, head(is_encrypted, headers), service, log),
        connection
    )
    .0?;
    let message = response.get(PREFIX_BYTES..).ok_or(NOT_GRPC)?;
    let message = HealthCheckResponse::decode(message).map_err(|_| NOT_GRPC)?;
    match message.status() {
        ServingStatus::Serving => Ok(()),
        status => Err(format!("status {}", status.as_str_name())),
    }
}

/// Returns the body of a call that has succeeded.
async fn call(
    mut sender: SendRequest<Bytes>,
    request: Request<()>,
    service: &str,
    log: impl Fn(&str),
) -> Result<Vec<u8>, String> {
    let (response, mut stream) = sender.send_request(request, false).map_err(explain)?;
    stream.send_data(message(service), true).map_err(explain)?;
    let (head, mut body) = response.await.map_err(explain)?.into_parts();
    if head.status != StatusCode::OK {
        return Err(format!("HTTP status {}, not gRPC", head.status.as_u16()));
    }
    let mut response = Vec::new();
    while let Some(data) = body.data().await {
        response.extend_from_slice(&data.map_err(explain)?);
        if response.len() > RESPONSE_LIMIT_BYTES {
            return Err(NOT_GRPC.to_owned());
        }
    }
    // A call that fails at once has its status in the headers.
    let trailers = body.trailers().await.map_err(explain)?;
    check_status(&trailers.unwrap_or(head.headers), log)?;
    Ok(response)
}

fn head(is_encrypted: bool, headers: &Headers) -> Request<()> {
    let scheme = if is_encrypted { "https" } else { "http" };
    headers
        .http2_request(scheme, "/grpc.health.v1.Health/Check")
        .method(Method::POST)
        .header(CONTENT_TYPE, "application/grpc")
        .header(TE, "trailers")
        .body(())
        .expect("the URL and the headers were checked")
}

fn message(service: &str) -> Bytes {
    let service = service.to_owned();
    let message = HealthCheckRequest { service }.encode_to_vec();
    let mut framed = vec![0];
    framed.put_u32(u32::try_from(message.len()).expect("a URL is shorter than 64 KiB"));
    framed.extend(message);
    framed.into()
}

fn check_status(trailers: &HeaderMap, log: impl Fn(&str)) -> Result<(), String> {
    let code = trailers.get("grpc-status").ok_or(NOT_GRPC)?;
    match Code::from_bytes(code.as_bytes()) {
        Code::Ok => Ok(()),
        Code::Unimplemented => Err("the server lacks gRPC's health service".to_owned()),
        Code::NotFound => Err("the server does not know this service".to_owned()),
        code => {
            let words = trailers.get("grpc-message").map(|words| words.as_bytes());
            let words = percent_decode(words.unwrap_or_default()).decode_utf8_lossy();
            log(&words);
            Err(format!("gRPC error {code:?}"))
        }
    }
}

fn explain(error: h2::Error) -> String {
    match (error.get_io(), error.reason()) {
        (Some(cause), _) => reason::of(cause),
        (None, Some(cause)) if error.is_remote() => format!("the server ended the call: {cause}"),
        // The connection had ended before the call was sent.
        (None, None) => reason::CLOSED.to_owned(),
        (None, Some(_)) => NOT_GRPC.to_owned(),
    }
}
