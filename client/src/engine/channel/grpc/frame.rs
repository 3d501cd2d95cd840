//! gRPC message framing: the five-byte prefix of each message, and the status in headers or
//! trailers. It does no I/O.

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
        let message = format!("a message of {length} bytes: request is too large");
        return Err(Failure::Status(Code::InvalidArgument, message));
    };
    let mut buffer = BytesMut::with_capacity(PREFIX_BYTES + length);
    buffer.put_u8(0);
    buffer.put_u32(prefix);
    Ok(buffer)
}

/// Splits received data into messages. A message within one chunk is not copied.
#[derive(Default)]
pub(crate) struct Deframer {
    chunk: Bytes,
    /// What earlier chunks have had of the current prefix or message.
    parts: Vec<Bytes>,
    parts_bytes: usize,
    /// Known once the prefix is complete.
    message_bytes: Option<usize>,
}

impl Deframer {
    /// Adds data after [`Deframer::next`] has returned `None`.
    pub(crate) fn push(&mut self, chunk: Bytes) {
        debug_assert!(self.chunk.is_empty());
        self.chunk = chunk;
    }

    /// The next complete message.
    ///
    /// # Errors
    /// The message is compressed, although the client does not accept compression.
    pub(crate) fn next(&mut self) -> Result<Option<Bytes>, Failure> {
        if self.message_bytes.is_none()
            && let Some(mut prefix) = self.take(PREFIX_BYTES)
        {
            if prefix.get_u8() != 0 {
                return Err(Failure::invalid("the response is compressed"));
            }
            self.message_bytes = Some(prefix.get_u32() as usize);
        }
        let message = self.message_bytes.and_then(|length| self.take(length));
        Ok(message.inspect(|_| self.message_bytes = None))
    }

    /// No incomplete message is buffered.
    pub(crate) fn is_empty(&self) -> bool {
        self.message_bytes.is_none() && self.parts.is_empty()
    }

    /// Returns the next `length` bytes once all of them have arrived.
    fn take(&mut self, length: usize) -> Option<Bytes> {
        let missing = length - self.parts_bytes;
        let part = self.chunk.split_to(self.chunk.len().min(missing));
        if part.len() == length {
            return Some(part);
        }
        self.parts_bytes += part.len();
        self.parts.extend(Some(part).filter(|it| !it.is_empty()));
        (self.parts_bytes == length).then(|| {
            self.parts_bytes = 0;
            std::mem::take(&mut self.parts).concat().into()
        })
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
    Some(Err(Failure::Status(code, message)))
}

const DEMOTED: &str = "this cluster was demoted; use the endpoints of the cluster that took over";
const HELD: &str =
    "this standby is held, because its source has lost data; use the endpoints of the primary";
const DETACHED: &str = "this standby has lost its source";
const SUPERSEDED: &str =
    "this cluster is superseded; use the endpoints of the cluster that took over";

/// How the errors begin of a cluster that knows that it may lack the newest writes.
pub(crate) const OUTDATED: [&str; 4] = [DEMOTED, HELD, DETACHED, SUPERSEDED];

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
        b"HELD" => HELD,
        b"DETACHED" => DETACHED,
        b"SUPERSEDED" => SUPERSEDED,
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
    Failure::Status(code, format!("{HTTP_STATUS} {status}"))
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
        let messages = [put(0), PutRequest::default(), put(3), put(1000)];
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
        let expected = Failure::Status(Code::Unavailable, "50% of étcd".to_owned());
        assert_eq!(status(&headers), Some(Err(expected)));
        headers.insert("grpc-status", http::HeaderValue::from_static("0"));
        assert_eq!(status(&headers), Some(Ok(())));
    }
}
