//! Reads JSON documents from an HTTP body: a single one, or several in a row for a stream. The
//! buffer has a size limit, and a large one waits for the memory budget.

use std::fmt::Display;
use std::future::poll_fn;
use std::pin::Pin;
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use http_body::Body as _;
use keystead_json::read;
use prost_reflect::MessageDescriptor;
use tokio::time::timeout;

use super::translate;
use crate::budget::{Budget, Pool, Share, Stall};
use crate::error::{Code, GrpcStatus};
use crate::net::RequestBody;

/// An incomplete document up to this size is parsed again after each chunk of the body. A larger
/// one is parsed again when it has grown by a share of its size, or the body has ended. That keeps
/// the work linear.
const REPARSED_BYTES: usize = 64 << 10;
const GROWTH_SHARE: usize = 8;
/// How long a client may pause within the body of a unary call.
const IDLE_TIMEOUT: Duration = Duration::from_secs(120);

/// How often a request is in memory: as a document and as a message.
const COPIES: usize = 2;

/// Reads the documents of one body.
pub(super) struct Documents {
    body: RequestBody,
    limit_bytes: usize,
    unread: BytesMut,
    /// The size of `unread` when it was last found to be incomplete.
    incomplete_bytes: usize,
    ended: bool,
    /// The size of the body, if the client has stated it.
    length: Option<usize>,
    pool: Pool,
    small_bytes: usize,
    /// The memory for a large document.
    memory: Option<Share>,
    stall: Stall,
}

impl Documents {
    /// Reads documents of at most `limit_bytes`.
    pub(super) fn new(
        body: RequestBody,
        length: Option<usize>,
        limit_bytes: usize,
        budget: &Budget,
    ) -> Self {
        Self {
            body,
            limit_bytes,
            unread: BytesMut::new(),
            incomplete_bytes: 0,
            ended: false,
            length,
            pool: budget.requests.clone(),
            small_bytes: budget.small_request_bytes(),
            memory: None,
            stall: Stall::default(),
        }
    }

    /// The memory for the document that was read last, if it is large.
    pub(super) fn into_memory(self) -> Option<Share> {
        self.memory
    }

    /// Returns the request of a call that takes one: the whole body, or the first document of a
    /// WebSocket, whose body does not end.
    ///
    /// # Errors
    /// The body is too large, stalls or is incomplete.
    pub(super) async fn only(&mut self) -> Result<Bytes, GrpcStatus> {
        if matches!(self.body, RequestBody::WebSocket(_)) {
            let first = unless_idle(self.next_document()).await??;
            return first.ok_or_else(GrpcStatus::cancelled);
        }
        self.whole_body().await
    }

    async fn whole_body(&mut self) -> Result<Bytes, GrpcStatus> {
        while !self.ended {
            if let Err(refusal) = unless_idle(self.read_chunk()).await? {
                (self.unread, self.memory) = (BytesMut::new(), None);
                // Many clients read the response only after they have sent the whole body.
                unless_idle(self.discard()).await?;
                return Err(refusal);
            }
        }
        Ok(std::mem::take(&mut self.unread).freeze())
    }

    /// Returns the next message of a stream, or None when the body has ended.
    ///
    /// # Errors
    /// The body is too large or incomplete, or a document does not fit the message type.
    pub(super) async fn next(
        &mut self,
        kind: &MessageDescriptor,
    ) -> Result<Option<Bytes>, GrpcStatus> {
        let Some(document) = self.next_document().await? else {
            return Ok(None);
        };
        let message = translate::from_json(kind.clone(), document).await;
        // A stream may wait for its client from here on.
        if self.memory.take().is_some() {
            self.unread = BytesMut::from(&self.unread[..]);
            self.stall.end();
        }
        message.map(Some).map_err(|status| match status.code {
            Code::InvalidArgument => undecodable(status.message),
            _ => status,
        })
    }

    async fn next_document(&mut self) -> Result<Option<Bytes>, GrpcStatus> {
        loop {
            let has_grown =
                self.unread.len() - self.incomplete_bytes >= self.incomplete_bytes / GROWTH_SHARE;
            let is_due = self.ended || self.incomplete_bytes <= REPARSED_BYTES || has_grown;
            if is_due && let Some(document) = self.take_document()? {
                return Ok(Some(document.freeze()));
            }
            if self.ended {
                return Ok(None);
            }
            self.read_chunk().await?;
        }
    }

    /// Returns the first document if it is complete.
    fn take_document(&mut self) -> Result<Option<BytesMut>, GrpcStatus> {
        self.incomplete_bytes = 0;
        match read::first_value(&self.unread) {
            Ok(Some(length)) => Ok(Some(self.unread.split_to(length))),
            Ok(None) => {
                self.unread.clear();
                Ok(None)
            }
            Err(error) if error.is_eof() && !self.ended => {
                self.incomplete_bytes = self.unread.len();
                Ok(None)
            }
            Err(error) => Err(undecodable(error)),
        }
    }

    /// Reads the rest of the body without keeping it.
    async fn discard(&mut self) {
        while let Some(Ok(_)) = poll_fn(|cx| Pin::new(&mut self.body).poll_frame(cx)).await {}
    }

    async fn read_chunk(&mut self) -> Result<(), GrpcStatus> {
        if self.unread.len() >= self.small_bytes && self.memory.is_none() {
            let bytes = self.length.unwrap_or(usize::MAX).min(self.limit_bytes);
            self.memory = Some(self.pool.take(COPIES * bytes).await);
        }
        let (unread_bytes, is_large) = (self.unread.len(), self.memory.is_some());
        let frame = tokio::select! {
            biased;
            frame = poll_fn(|cx| Pin::new(&mut self.body).poll_frame(cx)) => frame,
            () = poll_fn(|cx| self.stall.poll(cx, unread_bytes, &[&self.pool])), if is_large => {
                return Err(GrpcStatus::STALLED_REQUEST);
            }
        };
        match frame {
            Some(Ok(frame)) => {
                // Ignore trailers.
                let chunk = frame.into_data().unwrap_or_default();
                if self.unread.len() + chunk.remaining() > self.limit_bytes {
                    return Err(too_large(self.limit_bytes));
                }
                self.unread.extend_from_slice(&chunk);
            }
            Some(Err(_)) => return Err(GrpcStatus::cancelled()),
            None => self.ended = true,
        }
        Ok(())
    }
}

async fn unless_idle<T>(step: impl Future<Output = T>) -> Result<T, GrpcStatus> {
    timeout(IDLE_TIMEOUT, step).await.map_err(|_| too_slow())
}

fn undecodable(error: impl Display) -> GrpcStatus {
    GrpcStatus::new(
        Code::InvalidArgument,
        format!("Failed to decode request: {error}"),
    )
}

fn too_large(limit_bytes: usize) -> GrpcStatus {
    GrpcStatus::new(
        Code::ResourceExhausted,
        format!("etcdserver: the request's body is larger than {limit_bytes} bytes"),
    )
}

fn too_slow() -> GrpcStatus {
    GrpcStatus::new(
        Code::DeadlineExceeded,
        format!("etcdserver: the request's body did not arrive within {IDLE_TIMEOUT:?}"),
    )
}

#[cfg(test)]
mod tests {
    use tokio::sync::mpsc;
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_slow_body_is_refused_only_if_it_stalls() {
        for (pause, expected) in [
            (IDLE_TIMEOUT / 2, Ok(Bytes::from("xxxxx"))),
            (IDLE_TIMEOUT * 2, Err(Code::DeadlineExceeded)),
        ] {
            let (chunks, body) = mpsc::channel(5);
            let budget = Budget::new(64 << 20, 1 << 20);
            let mut documents = Documents::new(RequestBody::WebSocket(body), None, 100, &budget);
            let sending = async move {
                for _ in 0..5 {
                    chunks.send("x".into()).await.expect("the body exists");
                    sleep(pause).await;
                }
            };
            let (read, ()) = tokio::join!(documents.whole_body(), sending);
            assert_eq!(read.map_err(|status| status.code), expected);
        }
    }
}
