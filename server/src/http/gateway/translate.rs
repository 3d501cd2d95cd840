//! Chooses the thread on which messages are converted from and to JSON. Small messages are
//! converted on the shard's thread, and large ones on another, so that they do not delay other
//! calls.

use std::sync::Arc;

use bytes::Bytes;
use keystead_json::read::{self, Unreadable};
use keystead_json::write::{self, Pieces};
use keystead_state::{Refusal, nesting};
use prost_reflect::MessageDescriptor;
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;

use crate::budget::Share;
use crate::error::{Code, GrpcStatus};
use crate::net::Received;

/// The largest message that is converted on the shard's thread. This takes about a millisecond.
const INLINE_BYTES: usize = 64 << 10;

/// A message that is too large for one chunk is converted and sent in pieces of about this size.
const PIECE_BYTES: usize = 256 << 10;

thread_local! {
    /// A shard converts one large message at a time, because that takes memory outside the budget.
    static PERMIT: Arc<Semaphore> = Arc::new(Semaphore::new(1));
}

// JSON must carry every transaction that gRPC carries, and no deeper one.
const _: () = assert!(read::MAX_NESTED_TXNS == nesting::MAX_NESTED_TXNS);

/// Converts a request's body to a message.
///
/// # Errors
/// The body is not JSON or does not fit the message type.
pub(super) async fn from_json(kind: MessageDescriptor, body: Bytes) -> Result<Bytes, GrpcStatus> {
    let message = run(body.len(), move || read::message(&kind, &body)).await?;
    message.map_err(|error| match error {
        // The same transactions get this response over gRPC.
        Unreadable::TooDeep => Refusal::TooManyOps.into(),
        error => GrpcStatus::new(Code::InvalidArgument, error.to_string()),
    })
}

/// Converts the response of a unary call to JSON.
///
/// # Errors
/// The message cannot be decoded.
pub(super) async fn to_json(
    kind: MessageDescriptor,
    Received { message, memory }: Received,
) -> Result<Bytes, GrpcStatus> {
    let length = message.len();
    let text = run(length, move || {
        let mut text = Vec::with_capacity(2 * length);
        write::message(kind, message, &mut text)?;
        Ok(counted(text, memory))
    });
    text.await?.map_err(|error| GrpcStatus::undecodable(&error))
}

/// A message of a stream, which becomes one line of JSON.
pub(super) struct Line {
    pieces: Pieces,
    length: usize,
    piece_bytes: usize,
    /// The start of the next piece.
    text: Vec<u8>,
    memory: Option<Share>,
}

impl Line {
    /// A message up to `one_chunk_bytes` stays in one piece, because some clients parse each chunk of
    /// the response by itself.
    pub(super) fn new(kind: MessageDescriptor, received: Received, one_chunk_bytes: usize) -> Self {
        let (length, mut memory) = (received.message.len(), received.memory);
        let is_split = length > one_chunk_bytes;
        if let Some(memory) = memory.as_mut().filter(|_| is_split) {
            memory.resize(length + 2 * PIECE_BYTES);
        }
        Self {
            pieces: Pieces::new(kind, received.message),
            length,
            piece_bytes: if is_split { PIECE_BYTES } else { usize::MAX },
            text: b"{\"result\":".to_vec(),
            memory,
        }
    }

    /// Returns the next piece, and the rest of the line. Only the last piece ends with a newline.
    ///
    /// # Errors
    /// The message cannot be decoded.
    pub(super) async fn next_piece(mut self) -> Result<(Bytes, Option<Self>), GrpcStatus> {
        let piece = run(self.length, move || {
            let mut text = std::mem::take(&mut self.text);
            if !self.pieces.write(&mut text, self.piece_bytes)? {
                return Ok((text.into(), Some(self)));
            }
            text.extend_from_slice(b"}\n");
            Ok((counted(text, self.memory), None))
        });
        piece
            .await?
            .map_err(|error| GrpcStatus::undecodable(&error))
    }
}

fn counted(mut text: Vec<u8>, memory: Option<Share>) -> Bytes {
    let Some(memory) = memory else {
        return text.into();
    };
    text.shrink_to_fit();
    memory.attach(text.into())
}

async fn run<T: Send + 'static>(
    length: usize,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, GrpcStatus> {
    if length <= INLINE_BYTES {
        return Ok(work());
    }
    let permit = PERMIT.with(Arc::clone).acquire_owned().await;
    let work = move || (work(), permit).0;
    // The runtime drops blocking tasks only when the member stops.
    Ok(spawn_blocking(work).await.map_err(|_| Refusal::Stopped)?)
}
