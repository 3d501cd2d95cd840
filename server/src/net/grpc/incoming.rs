//! The messages that a client sends on one stream. A large one is read only when it has memory.

use std::future::poll_fn;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use h2::RecvStream;
use http::HeaderMap;

use crate::budget::Share;
use crate::error::{Code, GrpcStatus};
use crate::metrics::ReceivedMeter;
use crate::net::deframer::Deframer;
use crate::net::request_budget::Gate;

/// The messages from the client.
pub struct Incoming {
    body: RecvStream,
    deframer: Deframer,
    /// The result of the next read, after [`Incoming::poll_prefetch`].
    prefetched: Option<Result<Option<Bytes>, GrpcStatus>>,
    /// None for the gateway's calls, whose memory the gateway counts.
    gate: Option<Gate>,
    /// The memory of the last message, until the call's response takes it over. None for a stream,
    /// which keeps no message.
    memory: Option<Vec<Share>>,
    /// How much of the body was read.
    read_bytes: usize,
    /// The status code for a call whose last message is incomplete.
    cut_short: Code,
    meter: ReceivedMeter,
}

impl Incoming {
    /// Reads messages of at most `limit_bytes` from `body`. With `gzip` they may be compressed.
    pub(in crate::net) fn new(
        body: RecvStream,
        limit_bytes: usize,
        gzip: bool,
        gate: Option<Gate>,
    ) -> Self {
        Self {
            body,
            deframer: Deframer::new(limit_bytes, gzip),
            prefetched: None,
            gate,
            memory: Some(Vec::new()),
            read_bytes: 0,
            cut_short: Code::Internal,
            meter: ReceivedMeter::default(),
        }
    }

    /// Prepares for many messages, and counts them with `meter`.
    pub(in crate::net) fn into_stream(self, meter: ReceivedMeter) -> Self {
        Self {
            meter,
            memory: None,
            ..self
        }
    }

    /// Takes the memory of the message that was read last.
    pub(in crate::net) fn take_memory(&mut self) -> Vec<Share> {
        self.memory.as_mut().map(std::mem::take).unwrap_or_default()
    }

    /// Changes the status code for incomplete messages to that of grpc-go for unary calls.
    pub(in crate::net) fn expect_unary(&mut self) {
        self.cut_short = Code::Unknown;
    }

    /// Reads the next message and keeps it for [`Incoming::message`]. Ready when that call will not
    /// wait.
    pub(in crate::net) fn poll_prefetch(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        self.prefetched = Some(ready!(self.poll_message(cx)));
        Poll::Ready(())
    }

    /// The message that [`Incoming::poll_prefetch`] has read, if it is valid.
    pub(in crate::net) fn prefetched(&self) -> Option<&Bytes> {
        self.prefetched.as_ref()?.as_ref().ok()?.as_ref()
    }

    /// Returns the size of the next message as soon as it is known, or 0 if none follows.
    pub(in crate::net) fn poll_size(&mut self, cx: &mut Context<'_>) -> Poll<usize> {
        while self.prefetched.is_none() {
            self.prefetched = self.deframer.next().transpose().map(|read| read.map(Some));
            if self.prefetched.is_some() {
                break;
            }
            if let Some(bytes) = self.deframer.incomplete_bytes() {
                return Poll::Ready(bytes);
            }
            self.prefetched = ready!(self.poll_chunk(cx)).map(|end| end.map(|()| None));
        }
        Poll::Ready(self.prefetched().map_or(0, Bytes::len))
    }

    /// Returns the payload of the next message, or None when the client has closed its side.
    ///
    /// # Errors
    /// The status to end the call with: the message is invalid or too large, or the client is gone
    /// (CANCELLED). No further message can be read.
    pub async fn message(&mut self) -> Result<Option<Bytes>, GrpcStatus> {
        poll_fn(|cx| self.poll_message(cx)).await
    }

    /// Like [`Incoming::message`], for hand-written futures. It is safe to cancel.
    pub fn poll_message(
        &mut self,
        cx: &mut Context<'_>,
    ) -> Poll<Result<Option<Bytes>, GrpcStatus>> {
        if let Some(prefetched) = self.prefetched.take() {
            return Poll::Ready(prefetched);
        }
        loop {
            if let Some(message) = self.deframer.next()? {
                self.meter.count(&message);
                if let Some(gate) = &mut self.gate {
                    let memory = gate.complete(message.len())?;
                    self.memory = self.memory.take().map(|_| memory);
                }
                return Poll::Ready(Ok(Some(message)));
            }
            let incomplete_bytes = self.deframer.incomplete_bytes();
            if let Some(bytes) = incomplete_bytes {
                ready!(self.poll_may_read(cx, bytes))?;
            }
            match (self.poll_chunk(cx), &mut self.gate) {
                (Poll::Ready(None), _) => {}
                (Poll::Ready(Some(end)), _) => return Poll::Ready(end.map(|()| None)),
                (Poll::Pending, Some(gate)) => {
                    gate.wait_for_client(cx, &self.body, self.read_bytes, incomplete_bytes)?;
                    return Poll::Pending;
                }
                (Poll::Pending, None) => return Poll::Pending,
            }
        }
    }

    /// Ready when more may be read of the incomplete message, which has `bytes`.
    fn poll_may_read(
        &mut self,
        cx: &mut Context<'_>,
        bytes: usize,
    ) -> Poll<Result<(), GrpcStatus>> {
        if let Some(gate) = &mut self.gate
            && gate.poll_admit(cx, bytes, &self.body)?.is_pending()
        {
            // What the small window lets the client send is read even so.
            return match self.deframer.gathered_bytes() <= gate.small_bytes() {
                true => Poll::Ready(Ok(())),
                false => Poll::Pending,
            };
        }
        self.deframer.allocate(bytes);
        Poll::Ready(Ok(()))
    }

    /// Passes the next DATA frame to the deframer, or returns how the body has ended.
    fn poll_chunk(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<(), GrpcStatus>>> {
        Poll::Ready(match ready!(self.body.poll_data(cx)) {
            Some(Ok(chunk)) => {
                self.take(chunk);
                None
            }
            Some(Err(_)) => Some(Err(GrpcStatus::cancelled())),
            None if self.deframer.may_end() => Some(Ok(())),
            None => Some(Err(GrpcStatus::new(self.cut_short, "unexpected EOF"))),
        })
    }

    /// Returns the trailers after the last message. They are empty if the stream was reset.
    pub(in crate::net) fn poll_trailers(&mut self, cx: &mut Context<'_>) -> Poll<HeaderMap> {
        self.body
            .poll_trailers(cx)
            .map(|trailers| trailers.ok().flatten().unwrap_or_default())
    }

    /// Returns the flow-control capacity at once, because the gate limits what is read.
    fn take(&mut self, chunk: Bytes) {
        let _gone_with_its_stream = self.body.flow_control().release_capacity(chunk.len());
        self.read_bytes = self.read_bytes.saturating_add(chunk.len());
        if let Some(gate) = &self.gate {
            gate.received(chunk.len());
        }
        self.deframer.push(chunk);
    }
}
