//! The framing of messages on a connection between members.
//!
//! ```text
//! length  4 bytes, little endian: of the body
//! crc     4 bytes, little endian: CRC-32C of the body
//! body    one message of peer.proto
//! ```
//!
//! TCP's own checksum has only 16 bits and is not preserved across proxies, and the messages become
//! replicated state. So every frame has a checksum. A checksum mismatch closes the connection, and
//! openraft sends the entries again.

use std::io;
use std::sync::Arc;

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use keystead_checksum::{crc32c, crc32c_append};
use prost::Message;
use tokio::io::{AsyncRead, AsyncReadExt as _};

use super::progress::ProgressReports;
use crate::metrics::PeerMetrics;

const HEAD_BYTES: usize = 8;
/// The limit for a message before the handshake is complete.
pub(crate) const HANDSHAKE_BYTES: usize = 64 << 10;
/// The limit for any other message. The log is sent in messages of a few megabytes, but a single
/// request may be as large as its own limit allows.
pub(crate) const MAX_BYTES: usize = 1 << 30;
/// The least size of a new read buffer.
const READ_BYTES: usize = 64 << 10;
/// Shorter bodies are copied. Otherwise a small log entry would keep the whole read buffer in
/// memory, and the next read would need another buffer.
const COPIED_BYTES: usize = 8 << 10;

/// Appends `message` as a frame.
pub(crate) fn put(out: &mut BytesMut, message: &impl Message) {
    let length = message.encoded_len();
    out.reserve(HEAD_BYTES + length);
    let begin = out.len();
    out.put_bytes(0, HEAD_BYTES);
    message
        .encode(out)
        .expect("room for the message was made just now");
    let (head, body) = out[begin..].split_at_mut(HEAD_BYTES);
    head.copy_from_slice(&self::head(&[body]));
}

/// The bytes that precede a body, which is given in chunks.
pub(super) fn head(body: &[impl AsRef<[u8]>]) -> [u8; HEAD_BYTES] {
    let (mut length, mut crc) = (0, 0);
    for chunk in body.iter().map(AsRef::as_ref) {
        length += chunk.len() as u32;
        crc = crc32c_append(crc, chunk);
    }
    let mut head = [0; HEAD_BYTES];
    head[..4].copy_from_slice(&length.to_le_bytes());
    head[4..].copy_from_slice(&crc.to_le_bytes());
    head
}

/// Reads frames from a connection.
pub(crate) struct FrameReader<R> {
    from: R,
    buffer: BytesMut,
    max_bytes: usize,
    /// The metrics of the sending member, once it is known.
    metrics: Option<Arc<PeerMetrics>>,
    progress: Option<ProgressReports>,
}

impl<R: AsyncRead + Unpin> FrameReader<R> {
    /// Accepts frames of up to `max_bytes`.
    pub(crate) fn new(from: R, max_bytes: usize) -> Self {
        Self {
            from,
            buffer: BytesMut::new(),
            max_bytes,
            metrics: None,
            progress: None,
        }
    }

    /// Accepts frames of up to [`MAX_BYTES`] from now on.
    pub(crate) fn accept_large_frames(&mut self) {
        self.max_bytes = MAX_BYTES;
    }

    /// Counts the bytes that are read from now on.
    pub(crate) fn count(&mut self, metrics: Arc<PeerMetrics>) {
        self.metrics = Some(metrics);
    }

    /// From now on, reports progress whenever a part of a message arrives.
    pub(crate) fn report_to(&mut self, progress: ProgressReports) {
        self.progress = Some(progress);
    }

    /// Reports progress although nothing is read.
    pub(crate) fn report_progress(&mut self) {
        if let Some(progress) = &mut self.progress {
            progress.report();
        }
    }

    /// The bytes that were received and are not part of a returned message.
    pub(crate) fn unread(&self) -> &[u8] {
        &self.buffer
    }

    /// Returns the next message, or `None` if the peer closed the connection between two messages.
    /// Cancel-safe: dropping the future loses no data.
    pub(crate) async fn next<M: Message + Default>(&mut self) -> io::Result<Option<M>> {
        loop {
            if let Some(body) = self.cut()? {
                return M::decode(body).map(Some).map_err(invalid);
            }
            if !self.buffer.is_empty() {
                self.report_progress();
            }
            let missing = self.frame_bytes()?.saturating_sub(self.buffer.len());
            // More room may move what was read so far, so a frame that fits is completed where it
            // is.
            if self.buffer.is_empty() || missing > self.buffer.capacity() - self.buffer.len() {
                self.buffer.reserve(missing.max(READ_BYTES));
            }
            let read = self.from.read_buf(&mut self.buffer).await?;
            if read > 0 {
                if let Some(metrics) = &self.metrics {
                    metrics.received_bytes.add(read as u64);
                }
                continue;
            }
            return match self.buffer.is_empty() {
                true => Ok(None),
                false => Err(io::ErrorKind::UnexpectedEof.into()),
            };
        }
    }

    /// The length of the frame at the front of the buffer; the length of a header while that is
    /// incomplete.
    fn frame_bytes(&self) -> io::Result<usize> {
        let Some(length) = self.buffer.first_chunk() else {
            return Ok(HEAD_BYTES);
        };
        let length = u32::from_le_bytes(*length) as usize;
        if length > self.max_bytes {
            return Err(invalid(format!(
                "a message of {length} bytes exceeds the limit"
            )));
        }
        Ok(HEAD_BYTES + length)
    }

    fn cut(&mut self) -> io::Result<Option<Bytes>> {
        let whole = self.frame_bytes()?;
        if self.buffer.len() < whole {
            return Ok(None);
        }
        let (head, body) = self.buffer[..whole].split_at(HEAD_BYTES);
        if crc32c(body).to_le_bytes() != head[4..] {
            return Err(invalid("a message failed its checksum"));
        }
        if body.len() <= COPIED_BYTES {
            let body = Bytes::copy_from_slice(body);
            self.buffer.advance(whole);
            return Ok(Some(body));
        }
        let mut frame = self.buffer.split_to(whole).freeze();
        Ok(Some(frame.split_off(HEAD_BYTES)))
    }
}

fn invalid(error: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error)
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt as _;
    use keystead_proto::peer::{Hello, PeerRequest, peer_request};
    use tokio::io::AsyncWriteExt as _;

    fn hello(from: u64) -> Hello {
        Hello {
            version: 1,
            from,
            ..Hello::default()
        }
    }

    async fn read(bytes: &[u8]) -> io::Result<Vec<Hello>> {
        let mut frames = FrameReader::new(bytes, HANDSHAKE_BYTES);
        let mut messages = Vec::new();
        while let Some(message) = frames.next().await? {
            messages.push(message);
        }
        Ok(messages)
    }

    #[tokio::test]
    async fn messages_are_read_one_by_one_however_the_bytes_arrive() {
        let mut out = BytesMut::new();
        let sent = [hello(1), Hello::default(), hello(u64::MAX)];
        sent.iter().for_each(|message| put(&mut out, message));
        let (near, mut far) = tokio::io::duplex(1);
        let sending = tokio::spawn(async move {
            far.write_all(&out).await.unwrap();
        });
        let mut frames = FrameReader::new(near, HANDSHAKE_BYTES);
        for message in &sent {
            assert_eq!(frames.next().await.unwrap().as_ref(), Some(message));
        }
        sending.await.unwrap();
        assert_eq!(frames.next::<Hello>().await.unwrap(), None);
    }

    #[tokio::test]
    async fn a_small_message_does_not_keep_its_read_buffer_in_memory() {
        let mut out = BytesMut::new();
        for bytes in [100, COPIED_BYTES, 100] {
            let body = Some(peer_request::Body::LeaderRequest(vec![0; bytes].into()));
            put(&mut out, &PeerRequest { id: 1, body });
        }
        let mut frames = FrameReader::new(&out[..], HANDSHAKE_BYTES);
        for alone in [true, false, true] {
            let message = frames.next::<PeerRequest>().await.unwrap().unwrap();
            let Some(peer_request::Body::LeaderRequest(request)) = message.body else {
                panic!("{message:?}");
            };
            assert_eq!(request.is_unique(), alone);
        }
    }

    #[tokio::test]
    async fn a_large_message_that_arrives_in_parts_is_not_moved() {
        let mut out = BytesMut::new();
        let body = Some(peer_request::Body::LeaderRequest(
            vec![7; 4 * READ_BYTES].into(),
        ));
        put(&mut out, &PeerRequest { id: 1, body });
        let (near, mut far) = tokio::io::duplex(out.len());
        let mut frames = FrameReader::new(near, MAX_BYTES);
        let mut places = Vec::new();
        for part in out[..out.len() - 1].chunks(READ_BYTES / 4) {
            far.write_all(part).await.unwrap();
            assert!(frames.next::<PeerRequest>().now_or_never().is_none());
            places.push((frames.buffer.as_ptr(), frames.buffer.capacity()));
        }
        places.dedup();
        assert_eq!(places.len(), 1);
    }

    #[tokio::test]
    async fn a_flipped_bit_a_truncated_frame_and_an_oversized_length_are_errors() {
        let mut out = BytesMut::new();
        put(&mut out, &hello(7));
        put(&mut out, &hello(8));
        assert_eq!(read(&out).await.unwrap().len(), 2);
        for place in 0..out.len() {
            let mut flipped = out.clone();
            flipped[place] ^= 4;
            read(&flipped).await.unwrap_err();
        }
        for end in 1..out.len() {
            assert!(read(&out[..end]).await.map_or(true, |read| read.len() < 2));
        }
        let mut long = BytesMut::new();
        let body = Some(peer_request::Body::LeaderRequest(
            vec![0; HANDSHAKE_BYTES + 1].into(),
        ));
        put(&mut long, &PeerRequest { id: 1, body });
        let refused = read(&long).await.unwrap_err().to_string();
        assert!(refused.contains("a message of 65"), "{refused}");
    }
}
