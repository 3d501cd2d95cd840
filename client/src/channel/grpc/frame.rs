//! gRPC message framing: the five-byte prefix of each message, and the status in headers or
//! trailers. It does no I/O.

use std::collections::VecDeque;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use http::{HeaderMap, StatusCode};
use percent_encoding::percent_decode;
use prost::Message;
use tonic::Code;

use super::failure::Failure;

/// One byte for the compression flag and a big-endian length.
pub(crate) const PREFIX_BYTES: usize = 5;

/// Encodes a message with its prefix.
///
/// # Errors
/// The message exceeds the 4 GiB that the length field can express.
pub(crate) fn encode(message: &impl Message) -> Result<Bytes, Failure> {
    let mut buffer = with_prefix(message.encoded_len())?;
    message.encode_raw(&mut buffer);
    Ok(buffer.freeze())
}

/// Like [`encode`] for a message that is encoded already.
pub(crate) fn prefixed(message: &[u8]) -> Result<Bytes, Failure> {
    let mut buffer = with_prefix(message.len())?;
    buffer.put_slice(message);
    Ok(buffer.freeze())
}

fn with_prefix(length: usize) -> Result<BytesMut, Failure> {
    let Ok(prefix) = u32::try_from(length) else {
        return Err(Failure::Status {
            code: Code::InvalidArgument,
            message: format!("a message of {length} bytes: request is too large"),
        });
    };
    let mut buffer = BytesMut::with_capacity(PREFIX_BYTES + length);
    buffer.put_u8(0);
    buffer.put_u32(prefix);
    Ok(buffer)
}

/// Splits received data into messages. A message within one chunk is not copied.
#[derive(Default)]
pub(crate) struct Deframer {
    chunks: VecDeque<Bytes>,
    buffered: usize,
}

impl Deframer {
    pub(crate) fn push(&mut self, chunk: Bytes) {
        if !chunk.is_empty() {
            self.buffered += chunk.len();
            self.chunks.push_back(chunk);
        }
    }

    /// The next complete message.
    ///
    /// # Errors
    /// The message is compressed, although the client does not accept compression.
    pub(crate) fn next(&mut self) -> Result<Option<Bytes>, Failure> {
        if self.buffered < PREFIX_BYTES {
            return Ok(None);
        }
        let prefix = self.prefix();
        if prefix[0] != 0 {
            return Err(Failure::InvalidResponse(
                "the response is compressed".to_owned(),
            ));
        }
        let length = u32::from_be_bytes([prefix[1], prefix[2], prefix[3], prefix[4]]) as usize;
        if self.buffered < PREFIX_BYTES + length {
            return Ok(None);
        }
        self.take(PREFIX_BYTES);
        Ok(Some(self.take(length)))
    }

    /// No incomplete message is buffered.
    pub(crate) fn is_empty(&self) -> bool {
        self.buffered == 0
    }

    fn prefix(&self) -> [u8; PREFIX_BYTES] {
        let mut bytes = self.chunks.iter().flat_map(|chunk| chunk.iter());
        std::array::from_fn(|_| *bytes.next().expect("the caller counted the bytes buffered"))
    }

    /// Removes `length` bytes. At least that many must be buffered.
    fn take(&mut self, length: usize) -> Bytes {
        self.buffered -= length;
        let first = self.chunks.front_mut();
        let taken = match first {
            Some(first) if first.len() >= length => first.split_to(length),
            _ => self.gather(length),
        };
        while self.chunks.front().is_some_and(Bytes::is_empty) {
            self.chunks.pop_front();
        }
        taken
    }

    fn gather(&mut self, length: usize) -> Bytes {
        let mut whole = BytesMut::with_capacity(length);
        while whole.len() < length {
            let Some(chunk) = self.chunks.front_mut() else {
                break;
            };
            let part = chunk.len().min(length - whole.len());
            whole.extend_from_slice(&chunk[..part]);
            chunk.advance(part);
            if chunk.is_empty() {
                self.chunks.pop_front();
            }
        }
        whole.freeze()
    }
}

/// Decodes a message; its bytes fields share the chunk's memory.
pub(crate) fn decode<A: Message + Default>(message: Bytes) -> Result<A, Failure> {
    A::decode(message).map_err(|error| Failure::InvalidResponse(error.to_string()))
}

/// The call's status; `None` when the headers have none.
pub(crate) fn status(headers: &HeaderMap) -> Option<Result<(), Failure>> {
    let code = headers.get("grpc-status")?.to_str().ok()?.parse().ok()?;
    let code = Code::from_i32(code);
    if code == Code::Ok {
        return Some(Ok(()));
    }
    let text = headers
        .get("grpc-message")
        .map_or(&b""[..], |text| text.as_bytes());
    let mut message = percent_decode(text).decode_utf8_lossy().into_owned();
    if let Some(role) = headers.get("keystead-role") {
        message = format!("{} ({message})", describe_role(role.as_bytes()));
    }
    Some(Err(Failure::Status { code, message }))
}

/// How the error begins with which a demoted cluster refuses a call.
pub(crate) const DEMOTED: &str =
    "this cluster was demoted; use the endpoints of the cluster that took over";

/// How the message for a response without a gRPC status begins.
pub(crate) const HTTP_STATUS: &str = "the server responded with HTTP";

/// A cluster that is not a primary refuses with etcd's text for learners, and names its role in a
/// trailer.
fn describe_role(role: &[u8]) -> &'static str {
    match role {
        b"STANDBY" => {
            "this cluster is a standby, which serves only serializable reads and watches until it is promoted"
        }
        b"LOADING" => "this cluster is a standby, and is still copying the data of its source",
        b"DEMOTED" => DEMOTED,
        _ => "this cluster is not a primary",
    }
}

/// Maps an HTTP error, usually from a proxy, to a gRPC status as the gRPC specification does.
pub(crate) fn http_status(status: StatusCode) -> Failure {
    let code = match status.as_u16() {
        400 => Code::Internal,
        401 => Code::Unauthenticated,
        403 => Code::PermissionDenied,
        404 => Code::Unimplemented,
        429 | 502 | 503 | 504 => Code::Unavailable,
        _ => Code::Unknown,
    };
    Failure::Status {
        code,
        message: format!("{HTTP_STATUS} {status}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use keystead_proto::etcdserverpb::PutRequest;

    fn put(size: usize) -> PutRequest {
        PutRequest {
            key: "key".into(),
            value: vec![7; size].into(),
            ..Default::default()
        }
    }

    #[test]
    fn messages_are_reassembled_from_chunks_of_any_size() -> Result<(), Failure> {
        let messages = [put(0), put(3), put(1000)];
        let mut wire = Vec::new();
        for message in &messages {
            wire.extend_from_slice(&encode(message)?);
        }
        for size in [1, 2, 4, 5, 6, 7, 100, wire.len()] {
            let mut deframer = Deframer::default();
            let mut seen = Vec::new();
            for chunk in wire.chunks(size) {
                deframer.push(Bytes::copy_from_slice(chunk));
                while let Some(message) = deframer.next()? {
                    seen.push(decode::<PutRequest>(message)?);
                }
            }
            assert_eq!(seen, messages, "chunks of {size}");
            assert!(deframer.is_empty());
        }
        Ok(())
    }

    #[test]
    fn a_value_within_one_chunk_is_not_copied() -> Result<(), Failure> {
        let frame = encode(&put(1000))?;
        let memory = frame.as_ptr_range();
        let mut deframer = Deframer::default();
        deframer.push(frame);
        let message = deframer.next()?.expect("the frame is whole");
        let value = decode::<PutRequest>(message)?.value;
        assert!(memory.contains(&value.as_ptr()));
        Ok(())
    }

    #[test]
    fn a_status_message_is_percent_decoded() {
        let mut headers = HeaderMap::new();
        assert_eq!(status(&headers), None);
        headers.insert("grpc-status", http::HeaderValue::from_static("14"));
        headers.insert(
            "grpc-message",
            http::HeaderValue::from_static("50%25 of %C3%A9tcd"),
        );
        let expected = Failure::Status {
            code: Code::Unavailable,
            message: "50% of étcd".to_owned(),
        };
        assert_eq!(status(&headers), Some(Err(expected)));
        headers.insert("grpc-status", http::HeaderValue::from_static("0"));
        assert_eq!(status(&headers), Some(Ok(())));
    }
}
