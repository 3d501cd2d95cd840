//! One GET over HTTP/1.1. It reads responses as leniently as curl, because health pages are often
//! small scripts: they respond before they have read the request, and their headers have mistakes.

use http::StatusCode;
use httparse::{EMPTY_HEADER, ParserConfig, Response, Status, parse_chunk_size};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use crate::headers::Headers;
use crate::reason;
use crate::reply::{BODY_LIMIT_BYTES, Reply, await_body};

/// Far more than any server sends.
const MAX_HEADERS: usize = 1000;

const NOT_HTTP: &str = "the response is not valid HTTP/1; the port may need another scheme";

struct Head {
    status: StatusCode,
    location: Option<Vec<u8>>,
    framing: Framing,
}

/// Where a body ends.
#[derive(Clone, Copy)]
enum Framing {
    Length(usize),
    Chunked,
    UntilClosed,
}

pub(crate) async fn ask(
    mut socket: impl AsyncRead + AsyncWrite + Unpin,
    path: &str,
    headers: &Headers,
) -> Result<Reply, String> {
    let lines = headers
        .iter()
        .map(|(name, value)| format!("{name}: {value}\r\n"));
    let request = format!("GET {path} HTTP/1.1\r\n{}\r\n", String::from_iter(lines));
    // A server that has responded and left already makes these fail. The read tells what has
    // happened.
    let _ = socket.write_all(request.as_bytes()).await;
    let _ = socket.flush().await;
    let mut bytes = Vec::new();
    let head = read_head(&mut socket, &mut bytes).await?;
    let has_length = matches!(head.framing, Framing::Length(_));
    let reading = read_body(&mut socket, head.framing, &mut bytes);
    let is_cut_off = await_body(head.status, has_length, reading).await;
    Ok(Reply {
        status: head.status,
        location: head.location,
        body: head.framing.content(&bytes).0,
        is_cut_off,
    })
}

/// Skips interim responses, and leaves the beginning of the body in `bytes`.
async fn read_head(
    socket: &mut (impl AsyncRead + Unpin),
    bytes: &mut Vec<u8>,
) -> Result<Head, String> {
    loop {
        let Some((head, length)) = parse_head(bytes)? else {
            match socket.read_buf(bytes).await {
                Ok(0) => return Err(reason::CLOSED.to_owned()),
                Ok(_) => continue,
                Err(error) => return Err(reason::of(&error)),
            }
        };
        bytes.drain(..length);
        if !head.status.is_informational() {
            return Ok(head);
        }
    }
}

/// The head and its length; `None` while it is incomplete.
fn parse_head(bytes: &[u8]) -> Result<Option<(Head, usize)>, &'static str> {
    let mut headers = [EMPTY_HEADER; MAX_HEADERS];
    let mut response = Response::new(&mut headers);
    let parsed = ParserConfig::default()
        .allow_multiple_spaces_in_response_status_delimiters(true)
        .allow_obsolete_multiline_headers_in_responses(true)
        .allow_spaces_after_header_name_in_responses(true)
        .ignore_invalid_headers_in_responses(true)
        .parse_response(&mut response, bytes);
    let Status::Complete(length) = parsed.map_err(|_| NOT_HTTP)? else {
        return Ok(None);
    };
    let status = response.code.and_then(|it| StatusCode::from_u16(it).ok());
    let status = status.ok_or(NOT_HTTP)?;
    let header = |name: &str| {
        let mut headers = response.headers.iter();
        let found = headers.find(|it| it.name.eq_ignore_ascii_case(name));
        found.map(|it| it.value.trim_ascii())
    };
    let is_chunked = |coding: &[u8]| coding.to_ascii_lowercase().ends_with(b"chunked");
    let number = |text: &[u8]| str::from_utf8(text).ok()?.parse().ok();
    let framing = if matches!(status.as_u16(), 204 | 304) {
        Framing::Length(0)
    } else if header("transfer-encoding").is_some_and(is_chunked) {
        Framing::Chunked
    } else {
        let length = header("content-length").and_then(number);
        length.map_or(Framing::UntilClosed, Framing::Length)
    };
    let head = Head {
        status,
        location: header("location").map(<[u8]>::to_vec),
        framing,
    };
    Ok(Some((head, length)))
}

/// Reads until the body is whole or reaches the limit. Returns whether it was cut off.
async fn read_body(
    socket: &mut (impl AsyncRead + Unpin),
    framing: Framing,
    bytes: &mut Vec<u8>,
) -> bool {
    while bytes.len() < BODY_LIMIT_BYTES && !framing.content(bytes).1 {
        match (socket.read_buf(bytes).await, framing) {
            (Ok(1..), _) => {}
            (_, Framing::UntilClosed) => break,
            _ => return true,
        }
    }
    false
}

impl Framing {
    /// The content in the beginning of a body, and whether it is all.
    fn content(self, mut bytes: &[u8]) -> (Vec<u8>, bool) {
        match self {
            Framing::Length(length) => (bytes.to_vec(), bytes.len() >= length),
            Framing::UntilClosed => (bytes.to_vec(), false),
            Framing::Chunked => {
                let mut content = Vec::new();
                while let Ok(Status::Complete((start, size))) = parse_chunk_size(bytes) {
                    if size == 0 {
                        return (content, true);
                    }
                    let rest = &bytes[start..];
                    let size = usize::try_from(size).map_or(rest.len(), |it| it.min(rest.len()));
                    content.extend_from_slice(&rest[..size]);
                    bytes = rest[size..].trim_ascii_start();
                }
                (content, false)
            }
        }
    }
}
