//! Splits a request body into gRPC messages (`flag:1 length:4 payload`), without I/O or HTTP.
//!
//! A message that lies within one DATA frame is returned as a slice, without copying. A message
//! that spans several frames is copied into a buffer of its exact size, once the caller has memory
//! for it. A message above the size limit is refused as soon as its length is known.

use bytes::{Buf, Bytes, BytesMut};

use super::gzip;
use crate::error::{Code, GrpcStatus};
use crate::rpc::PREFIX_BYTES;

/// The first byte of the prefix of a compressed message.
const COMPRESSED: u8 = 1;

/// Splits one request body.
pub(super) struct Deframer {
    /// The rest of the last DATA frame.
    chunk: Bytes,
    /// The start of a message that continues in a later frame, with its prefix.
    gathered: BytesMut,
    limit_bytes: usize,
    /// Whether messages may be compressed.
    gzip: bool,
}

impl Deframer {
    pub(super) fn new(limit_bytes: usize, gzip: bool) -> Self {
        Self {
            chunk: Bytes::new(),
            gathered: BytesMut::new(),
            limit_bytes,
            gzip,
        }
    }

    /// Adds the next DATA frame. Call [`Self::next`] first until it returns None.
    pub(super) fn push(&mut self, chunk: Bytes) {
        debug_assert!(
            self.chunk.is_empty(),
            "a chunk is drained before the next is pushed"
        );
        self.chunk = chunk;
    }

    /// Returns the payload of the next message, or None if it is not complete yet.
    pub(super) fn next(&mut self) -> Result<Option<Bytes>, GrpcStatus> {
        if !self.gathered.is_empty() {
            return self.gather();
        }
        if self.chunk.len() >= PREFIX_BYTES {
            let length = self.length_of(&self.chunk[..PREFIX_BYTES])?;
            if self.chunk.len() - PREFIX_BYTES >= length {
                let message = self.chunk.split_to(PREFIX_BYTES + length);
                return self.payload_of(message).map(Some);
            }
        }
        if self.chunk.is_empty() {
            Ok(None)
        } else {
            self.gather()
        }
    }

    /// The size of the incomplete message with its prefix, once that is known. Call [`Self::next`]
    /// first until it returns None.
    pub(super) fn incomplete_bytes(&self) -> Option<usize> {
        let prefix = self.gathered.get(..PREFIX_BYTES)?;
        Some(PREFIX_BYTES + self.length_of(prefix).ok()?)
    }

    /// How much of the incomplete message has arrived.
    pub(super) fn gathered_bytes(&self) -> usize {
        self.gathered.len()
    }

    /// Allocates the buffer for an incomplete message of `whole_bytes`.
    pub(super) fn allocate(&mut self, whole_bytes: usize) {
        if self.gathered.capacity() < whole_bytes {
            let begun = std::mem::replace(&mut self.gathered, BytesMut::with_capacity(whole_bytes));
            self.gathered.extend_from_slice(&begun);
        }
    }

    /// Whether the body may end here, because no message is incomplete. As in grpc-go, an
    /// incomplete prefix does not count as a message.
    pub(super) fn may_end(&self) -> bool {
        self.gathered.len() + self.chunk.len() < PREFIX_BYTES
    }

    fn gather(&mut self) -> Result<Option<Bytes>, GrpcStatus> {
        self.take_up_to(PREFIX_BYTES);
        if self.gathered.len() < PREFIX_BYTES {
            return Ok(None);
        }
        let whole = PREFIX_BYTES + self.length_of(&self.gathered[..PREFIX_BYTES])?;
        self.take_up_to(whole);
        if self.gathered.len() < whole {
            return Ok(None);
        }
        let message = std::mem::take(&mut self.gathered).freeze();
        self.payload_of(message).map(Some)
    }

    /// Removes the prefix and decompresses the message if necessary.
    fn payload_of(&self, mut message: Bytes) -> Result<Bytes, GrpcStatus> {
        let is_compressed = message[0] == COMPRESSED;
        message.advance(PREFIX_BYTES);
        if is_compressed {
            return gzip::decompress(&message, self.limit_bytes);
        }
        Ok(message)
    }

    fn take_up_to(&mut self, whole: usize) {
        let missing = whole.saturating_sub(self.gathered.len());
        let taken = self.chunk.split_to(missing.min(self.chunk.len()));
        self.gathered.extend_from_slice(&taken);
    }

    fn length_of(&self, prefix: &[u8]) -> Result<usize, GrpcStatus> {
        let length = u32::from_be_bytes([prefix[1], prefix[2], prefix[3], prefix[4]]) as usize;
        match prefix[0] {
            COMPRESSED if !self.gzip => Err(GrpcStatus::new(
                Code::Internal,
                "grpc: compressed flag set with identity or empty encoding",
            )),
            0 | COMPRESSED if length > self.limit_bytes => Err(too_large(length, self.limit_bytes)),
            0 | COMPRESSED => Ok(length),
            flag => Err(GrpcStatus::new(
                Code::Internal,
                format!("grpc: received unexpected payload format {flag}"),
            )),
        }
    }
}

fn too_large(length: usize, limit: usize) -> GrpcStatus {
    GrpcStatus::new(
        Code::ResourceExhausted,
        format!("grpc: received message larger than max ({length} vs. {limit})"),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn framed(payload: &[u8]) -> Vec<u8> {
        let length = u32::try_from(payload.len()).expect("a test's message is small");
        [&[0u8][..], &length.to_be_bytes(), payload].concat()
    }

    /// Pushes `body` in chunks of `step` bytes and returns the messages.
    fn messages(body: &[u8], step: usize) -> Vec<Vec<u8>> {
        let mut deframer = Deframer::new(100, false);
        let mut out = Vec::new();
        for chunk in body.chunks(step) {
            deframer.push(Bytes::copy_from_slice(chunk));
            while let Some(message) = deframer.next().expect("the body is well formed") {
                out.push(message.to_vec());
            }
        }
        assert!(deframer.gathered.is_empty() && deframer.chunk.is_empty());
        out
    }

    #[test]
    fn messages_do_not_depend_on_how_the_body_is_split() {
        let body = [framed(b"one"), framed(b""), framed(&[7; 90]), framed(b"x")].concat();
        for step in 1..=body.len() {
            let expected = vec![b"one".to_vec(), vec![], vec![7; 90], b"x".to_vec()];
            assert_eq!(messages(&body, step), expected, "cut every {step} bytes");
        }
    }

    #[test]
    fn a_message_above_the_size_limit_is_refused_by_its_prefix() {
        let mut deframer = Deframer::new(100, false);
        deframer.push(Bytes::from_static(&[0, 0, 0, 0, 101]));
        let refusal = deframer.next().expect_err("101 is over the limit");
        assert_eq!(refusal.code, Code::ResourceExhausted);
        assert_eq!(
            refusal.message,
            "grpc: received message larger than max (101 vs. 100)"
        );
    }

    #[test]
    fn a_compressed_message_without_a_declared_encoding_is_refused() {
        let mut deframer = Deframer::new(100, false);
        deframer.push(Bytes::from_static(&[1, 0, 0, 0, 1, 0]));
        let refusal = deframer.next().expect_err("compression was not declared");
        assert_eq!(refusal.code, Code::Internal);
        assert_eq!(
            refusal.message,
            "grpc: compressed flag set with identity or empty encoding"
        );
    }
}
