//! Chooses the thread on which messages are converted from and to JSON. Small messages are
//! converted on the shard's thread, and large ones on another, so that they do not delay other
//! calls.

use std::sync::Arc;

use bytes::Bytes;
use keystead_json::read::{self, Unreadable};
use keystead_json::write;
use keystead_state::{Refusal, nesting};
use prost_reflect::MessageDescriptor;
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;

use crate::error::{Code, GrpcStatus};
use crate::net::Received;

/// The largest message that is converted on the shard's thread. This takes about a millisecond.
const INLINE_BYTES: usize = 64 << 10;

thread_local! {
    /// A shard converts one large message at a time, because the decoded form can take twenty times
    /// its size.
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

/// Converts a message to JSON, between the texts `before` and `after`.
///
/// # Errors
/// The message cannot be decoded.
pub(super) async fn to_json(
    kind: MessageDescriptor,
    Received { message, memory }: Received,
    before: &'static str,
    after: &'static str,
) -> Result<Bytes, GrpcStatus> {
    let length = message.len();
    let text = run(length, move || {
        let mut text = Vec::with_capacity(2 * length + before.len() + after.len());
        text.extend_from_slice(before.as_bytes());
        write::message(kind, message, &mut text)?;
        text.extend_from_slice(after.as_bytes());
        Ok(match memory {
            Some(memory) => {
                text.shrink_to_fit();
                memory.attach(text.into())
            }
            None => text.into(),
        })
    });
    text.await?.map_err(|error| GrpcStatus::undecodable(&error))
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
