//! Fetches a member's `/metrics` from its client URL, for `keystead status` and for `keystead ui`.

use std::error::Error;

use bytes::Bytes;
use http::header::HOST;
use http::{Request, StatusCode};
use http_body_util::{BodyExt as _, Empty, Limited};
use hyper::client::conn::http1::handshake;
use hyper_util::rt::TokioIo;
use keystead_client::relay::HttpDialler;

/// The largest response. etcd's has less than 1 MiB with all histograms.
const MAX_METRICS_BYTES: usize = 16 << 20;

/// Returns the status and the body of the response. Follows no redirect, and has no time limit.
///
/// # Errors
/// The member cannot be reached, does not speak HTTP/1.1 there, or sends a response that is too
/// large.
pub async fn scrape(
    member: &HttpDialler,
) -> Result<(StatusCode, Bytes), Box<dyn Error + Send + Sync>> {
    let (mut requests, connection) = handshake(TokioIo::new(member.dial().await?)).await?;
    let request = Request::get("/metrics").header(HOST, member.host());
    let request = request.body(Empty::<Bytes>::new())?;
    // The connection ends when `requests` is dropped.
    let exchange = async move {
        let (head, body) = requests.send_request(request).await?.into_parts();
        let body = Limited::new(body, MAX_METRICS_BYTES).collect().await?;
        Ok((head.status, body.to_bytes()))
    };
    tokio::join!(exchange, connection).0
}
