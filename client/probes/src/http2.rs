//! One GET over HTTP/2, for a server that has chosen it in the TLS handshake. Some speak nothing
//! else.

use bytes::Bytes;
use h2::RecvStream;
use h2::client::SendRequest;
use http::Request;
use http::header::{CONTENT_LENGTH, LOCATION};
use tokio::io::{AsyncRead, AsyncWrite};

use crate::headers::Headers;
use crate::reason;
use crate::reply::{BODY_LIMIT_BYTES, Reply, await_body};

pub(crate) async fn ask(
    socket: impl AsyncRead + AsyncWrite + Unpin,
    path: &str,
    headers: &Headers,
) -> Result<Reply, String> {
    let mut builder = h2::client::Builder::new();
    builder.enable_push(false);
    let (sender, connection) = builder.handshake(socket).await.map_err(explain)?;
    let request = headers.http2_request("https", path).body(());
    let request = request.expect("the URL and the headers were checked");
    // The connection ends with the exchange, and passes its errors to it.
    tokio::join!(exchange(sender, request), connection).0
}

async fn exchange(mut sender: SendRequest<Bytes>, request: Request<()>) -> Result<Reply, String> {
    let (response, _) = sender.send_request(request, true).map_err(explain)?;
    let (head, stream) = response.await.map_err(explain)?.into_parts();
    let (mut body, has_length) = (Vec::new(), head.headers.contains_key(CONTENT_LENGTH));
    let is_cut_off = await_body(head.status, has_length, read_body(stream, &mut body)).await;
    Ok(Reply {
        status: head.status,
        location: head.headers.get(LOCATION).map(|it| it.as_bytes().to_vec()),
        body,
        is_cut_off,
    })
}

/// Reads until the body is whole or reaches the limit. Returns whether it was cut off.
async fn read_body(mut stream: RecvStream, body: &mut Vec<u8>) -> bool {
    while body.len() < BODY_LIMIT_BYTES
        && let Some(data) = stream.data().await
    {
        let Ok(data) = data else {
            return true;
        };
        body.extend_from_slice(&data);
        // This fails only for a stream that has ended.
        let _ = stream.flow_control().release_capacity(data.len());
    }
    false
}

fn explain(error: h2::Error) -> String {
    error.get_io().map_or_else(|| error.to_string(), reason::of)
}
