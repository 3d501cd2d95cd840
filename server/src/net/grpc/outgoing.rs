//! The messages that the member sends on one stream, within the client's flow-control window.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::task::{Context, Poll, ready};

use bytes::{Bytes, BytesMut};
use h2::SendStream;
use h2::server::SendResponse;
use prost::Message;

use super::{PREFIX_BYTES, STALLED, ok_trailers, put_prefix, response_head, trailers};
use crate::budget::{Pool, Stall};
use crate::error::GrpcStatus;
use crate::metrics::CallMeter;
use crate::threads::task::spawn_local;

/// Messages up to this size are copied behind their prefix. Larger ones are sent without copying,
/// in frames of their own.
const COPY_BYTES: usize = 4096;
/// Small messages share a DATA frame up to this size, which every client accepts.
const FRAME_BYTES: usize = 16 << 10;

/// The messages to the client, and the end of the call. Dropping it without [`Outgoing::finish`]
/// resets the stream.
pub struct Outgoing {
    stream: SendStream<Bytes>,
    /// Small messages that will share the next DATA frame.
    pushed: BytesMut,
    /// What waits for the client's flow-control window. It waits here and not in h2, which would
    /// not show the progress.
    unsent: VecDeque<Bytes>,
    sent_bytes: usize,
    /// The pool in which the messages count, if any.
    pool: Option<Pool>,
    stall: Stall,
    meter: CallMeter,
}

/// The client has cancelled the call or lost its connection. Nothing that is sent afterwards
/// arrives.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the client has disconnected")]
pub struct Closed;

impl Outgoing {
    /// Sends the response headers.
    pub(in crate::net) fn open(respond: &mut SendResponse<Bytes>) -> Result<Self, Closed> {
        respond
            .send_response(response_head(), false)
            .map(Self::over)
            .map_err(|_| Closed)
    }

    /// Continues a response whose headers have been sent.
    pub(in crate::net) fn over(stream: SendStream<Bytes>) -> Self {
        Self {
            stream,
            pushed: BytesMut::new(),
            unsent: VecDeque::new(),
            sent_bytes: 0,
            pool: None,
            stall: Stall::default(),
            meter: CallMeter::default(),
        }
    }

    /// Counts all further messages and the end of the call.
    pub(in crate::net) fn counted_by(self, meter: CallMeter) -> Self {
        Self { meter, ..self }
    }

    /// The meter of the call.
    pub(crate) fn meter(&mut self) -> &mut CallMeter {
        &mut self.meter
    }

    /// Says that the messages count in `pool`. If the client stalls while that is short, the stream
    /// is reset, and [`Outgoing::ready`] fails.
    pub fn holds_memory_of(&mut self, pool: &Pool) {
        self.pool = Some(pool.clone());
    }

    /// Queues one encoded message without waiting. Call [`Outgoing::ready`] regularly to limit how
    /// much is queued. If the client is gone, the message is dropped.
    pub fn try_send(&mut self, message: Bytes) {
        let mut prefix = BytesMut::with_capacity(PREFIX_BYTES + message.len().min(COPY_BYTES));
        put_prefix(&mut prefix, message.len());
        self.meter.sent(&prefix);
        if message.len() > COPY_BYTES {
            self.queue(prefix.freeze());
            return self.queue(message);
        }
        prefix.extend_from_slice(&message);
        self.queue(prefix.freeze());
    }

    /// Queues messages that already have their prefixes.
    pub fn try_send_framed(&mut self, messages: Bytes) {
        self.meter.sent(&messages);
        self.queue(messages);
    }

    /// Like [`Outgoing::try_send_framed`], where the last message continues in `rest`.
    pub fn try_send_split(&mut self, messages: Bytes, rest: Bytes) {
        self.try_send_framed(messages);
        self.queue(rest);
    }

    /// Adds a message to the next DATA frame, which [`Outgoing::flush`] sends. Small messages
    /// should share frames: each frame costs both sides time, and clients with the `h2` crate close
    /// connections on which thousands of tiny frames arrive at once.
    pub fn push_message(&mut self, message: &impl Message) {
        let length = message.encoded_len();
        self.pushed.reserve(PREFIX_BYTES + length);
        let begin = self.pushed.len();
        put_prefix(&mut self.pushed, length);
        self.meter.sent(&self.pushed[begin..]);
        message.encode_raw(&mut self.pushed);
        if self.pushed.len() >= FRAME_BYTES {
            self.flush();
        }
    }

    /// Sends the messages added by [`Outgoing::push_message`]. [`Outgoing::ready`] and
    /// [`Outgoing::finish`] also do this.
    pub fn flush(&mut self) {
        if !self.pushed.is_empty() {
            let pushed = self.pushed.split().freeze();
            self.queue(pushed);
        }
    }

    /// Waits until everything queued fits the client's flow-control window and the send buffer of 1
    /// MiB. At most one more message than that is then unsent.
    ///
    /// # Errors
    /// [`Closed`] when the client is gone.
    pub async fn ready(&mut self) -> Result<(), Closed> {
        poll_fn(|cx| self.poll_ready(cx)).await
    }

    /// Like [`Outgoing::ready`], for hand-written futures.
    pub fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Closed>> {
        self.flush();
        ready!(self.poll_unsent(cx))?;
        loop {
            // Request one more byte than is queued. If there is capacity for it, everything queued
            // fits too.
            self.stream.reserve_capacity(1);
            if self.stream.capacity() > 0 {
                self.stall.end();
                return Poll::Ready(Ok(()));
            }
            ready!(self.poll_capacity(cx))?;
        }
    }

    /// Ready when h2 has taken everything.
    fn poll_unsent(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Closed>> {
        while !self.send_unsent() {
            ready!(self.poll_capacity(cx))?;
        }
        Poll::Ready(Ok(()))
    }

    /// Gives h2 what the client's window has room for. Returns true if that was everything.
    fn send_unsent(&mut self) -> bool {
        while let Some(mut bytes) = self.unsent.pop_front() {
            // Request capacity for the whole rest. Then each response fills whole frames in its
            // turn, instead of all responses sharing a frame byte by byte.
            self.stream.reserve_capacity(bytes.len());
            let room = self.stream.capacity().min(bytes.len());
            if room > 0 {
                self.send(bytes.split_to(room));
            }
            if !bytes.is_empty() {
                self.unsent.push_front(bytes);
            }
            if room == 0 {
                return false;
            }
        }
        true
    }

    fn poll_capacity(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Closed>> {
        match (self.stream.poll_capacity(cx), &self.pool) {
            (Poll::Ready(Some(Ok(_))), _) => return Poll::Ready(Ok(())),
            (Poll::Ready(_), _) => {}
            (Poll::Pending, None) => return Poll::Pending,
            (Poll::Pending, Some(pool)) => {
                ready!(self.stall.poll(cx, self.sent_bytes, &[pool]));
                self.stream.send_reset(STALLED);
            }
        }
        self.unsent.clear();
        Poll::Ready(Err(Closed))
    }

    /// Waits until the client is gone.
    pub async fn closed(&mut self) -> Closed {
        poll_fn(|cx| self.poll_closed(cx)).await
    }

    /// Like [`Outgoing::closed`], for hand-written futures.
    pub fn poll_closed(&mut self, cx: &mut Context<'_>) -> Poll<Closed> {
        self.stream.poll_reset(cx).map(|_| Closed)
    }

    /// Ends the call after everything queued.
    pub fn finish(mut self, status: GrpcStatus) {
        self.flush();
        if !self.unsent.is_empty() {
            return spawn_local(self.finish_later(status));
        }
        self.send_status(&status);
    }

    /// Like [`Outgoing::finish`], but returns when the status is sent or the client is gone.
    pub(in crate::net) async fn finish_later(mut self, status: GrpcStatus) {
        if poll_fn(|cx| self.poll_unsent(cx)).await.is_ok() {
            self.send_status(&status);
        }
    }

    fn send_status(mut self, status: &GrpcStatus) {
        self.meter.end_with(status);
        let _gone = self.stream.send_trailers(trailers(status));
    }

    /// Ends the requests of a call that this side has started. [`Outgoing::ready`] must have
    /// followed the last one.
    pub(in crate::net) fn half_close(mut self) {
        self.flush();
        let _gone = self.stream.send_data(Bytes::new(), true);
    }

    /// Queues bytes on the stream. Up to a frame goes to h2 whatever the client's window, so that
    /// it is not split.
    fn queue(&mut self, bytes: Bytes) {
        match bytes.len() {
            0 => {}
            1..=FRAME_BYTES if self.unsent.is_empty() => self.send(bytes),
            _ => {
                self.unsent.push_back(bytes);
                self.send_unsent();
            }
        }
    }

    /// This fails only if the client is gone.
    fn send(&mut self, bytes: Bytes) {
        self.sent_bytes = self.sent_bytes.wrapping_add(bytes.len());
        let _gone = self.stream.send_data(bytes, false);
    }
}

/// Responds to a unary call at once with headers, message and status if the client's flow-control
/// window has room for the message. Otherwise it sends only the headers and returns the open
/// response with the message, so that the caller can count the waiting bytes.
pub(in crate::net) fn send_response(
    respond: &mut SendResponse<Bytes>,
    framed: Bytes,
) -> Option<Outgoing> {
    let mut stream = respond.send_response(response_head(), false).ok()?;
    stream.reserve_capacity(framed.len());
    if stream.capacity() < framed.len() {
        let mut outgoing = Outgoing::over(stream);
        outgoing.unsent.push_back(framed);
        return Some(outgoing);
    }
    let sent = stream.send_data(framed, false);
    let _gone = sent.and_then(|()| stream.send_trailers(ok_trailers()));
    None
}
