//! gRPC on h2's streams: incoming and outgoing messages, and the status that ends a call. This
//! file knows no services, and it never blocks.

use std::collections::VecDeque;
use std::fmt::Write as _;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::{BufMut, Bytes, BytesMut};
use h2::server::SendResponse;
use h2::{Reason, RecvStream, SendStream};
use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderName, HeaderValue, Response, StatusCode};
use prost::Message;

use super::deframer::Deframer;
pub(crate) use super::deframer::PREFIX_BYTES;
use super::intake::Gate;
use crate::budget::{Pool, Share, Stall};
use crate::error::{Code, GrpcStatus};
use crate::metrics::{CallMeter, ReceivedMeter};
use crate::task::spawn_local;

/// Messages up to this size are copied behind their prefix. Larger ones are sent without copying,
/// in frames of their own.
const COPY_BYTES: usize = 4096;
/// Small messages share a DATA frame up to this size, which every client accepts.
const FRAME_BYTES: usize = 16 << 10;

/// Resets the stream of a client that has stalled. After any other code but REFUSED_STREAM, which says that the call did not
/// run, Go's client would give up its watches.
pub(super) const STALLED: Reason = Reason::INTERNAL_ERROR;

const GRPC_STATUS: HeaderName = HeaderName::from_static("grpc-status");
const GRPC_MESSAGE: HeaderName = HeaderName::from_static("grpc-message");
/// The trailer with [`GrpcStatus::role`].
pub(super) const ROLE: HeaderName = HeaderName::from_static("keystead-role");

/// The headers of a request that services use.
#[derive(Clone, Debug, Default)]
pub struct Metadata {
    /// The header `hasleader: true`: the call must fail while this member knows no leader.
    pub require_leader: bool,
    /// The client's time limit, counted from the arrival of the request.
    pub timeout: Option<Duration>,
    /// The header `token`, or else `authorization`.
    pub token: Option<Box<str>>,
    /// Whether an HTTP gateway has forwarded the request of one of its clients.
    pub through_gateway: bool,
    /// The common name in the client's verified certificate. None without a certificate, and for a
    /// request [through a gateway](Self::through_gateway), because the certificate is the gateway's.
    pub common_name: Option<Arc<str>>,
}

/// The messages from the client.
pub struct Incoming {
    body: RecvStream,
    deframer: Deframer,
    /// The result of the next read, after [`Incoming::poll_prefetch`].
    prefetched: Option<Result<Option<Bytes>, GrpcStatus>>,
    /// None for the gateway's calls, whose memory the gateway counts.
    gate: Option<Gate>,
    /// The memory of the last message, until the call's answer takes it over. None for a stream, which keeps no message.
    memory: Option<Vec<Share>>,
    /// How much of the body was read.
    read_bytes: usize,
    /// The status code for a call whose last message is incomplete.
    cut_short: Code,
    meter: ReceivedMeter,
}

/// The messages to the client, and the end of the call. Dropping it without [`Outgoing::finish`]
/// resets the stream.
pub struct Outgoing {
    stream: SendStream<Bytes>,
    /// Small messages that will share the next DATA frame.
    pushed: BytesMut,
    /// What waits for the client's flow-control window. It waits here and not in h2, which would not show the progress.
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
#[error("the client has gone")]
pub struct Closed;

impl Incoming {
    /// Reads messages of at most `limit_bytes` from `body`. With `gzip` they may be compressed.
    pub(super) fn new(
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
    pub(super) fn into_stream(self, meter: ReceivedMeter) -> Self {
        Self {
            meter,
            memory: None,
            ..self
        }
    }

    /// Takes the memory of the message that was read last.
    pub(super) fn take_memory(&mut self) -> Vec<Share> {
        self.memory.as_mut().map(std::mem::take).unwrap_or_default()
    }

    /// Changes the status code for incomplete messages to that of grpc-go for unary calls.
    pub(super) fn expect_unary(&mut self) {
        self.cut_short = Code::Unknown;
    }

    /// Reads the next message and keeps it for [`Incoming::message`]. Ready when that call will not wait.
    pub(super) fn poll_prefetch(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        self.prefetched = Some(ready!(self.poll_message(cx)));
        Poll::Ready(())
    }

    /// The message that [`Incoming::poll_prefetch`] has read, if it is valid.
    pub(super) fn prefetched(&self) -> Option<&Bytes> {
        self.prefetched.as_ref()?.as_ref().ok()?.as_ref()
    }

    /// Returns the size of the next message as soon as it is known, or 0 if none follows.
    pub(super) fn poll_size(&mut self, cx: &mut Context<'_>) -> Poll<usize> {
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
    pub(super) fn poll_trailers(&mut self, cx: &mut Context<'_>) -> Poll<HeaderMap> {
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

impl Outgoing {
    /// Sends the response headers.
    pub(super) fn open(respond: &mut SendResponse<Bytes>) -> Result<Self, Closed> {
        respond
            .send_response(response_head(), false)
            .map(Self::over)
            .map_err(|_| Closed)
    }

    /// Continues an answer whose headers have been sent.
    pub(super) fn over(stream: SendStream<Bytes>) -> Self {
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
    pub(super) fn counted_by(self, meter: CallMeter) -> Self {
        Self { meter, ..self }
    }

    /// Says that the messages count in `pool`. If the client stalls while that is short, the stream is reset, and
    /// [`Outgoing::ready`] fails.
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
            // Request capacity for the whole rest. Then each answer fills whole frames in its turn,
            // instead of all answers sharing a frame byte by byte.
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

    /// Sends one message in pieces as the client's flow-control window allows, then ends the call
    /// with the status OK.
    pub(super) async fn finish_with(mut self, framed: Bytes) {
        self.unsent.push_back(framed);
        self.finish_later(GrpcStatus::OK).await;
    }

    /// Ends the call after everything queued.
    pub fn finish(mut self, status: GrpcStatus) {
        self.flush();
        if !self.unsent.is_empty() {
            return spawn_local(self.finish_later(status));
        }
        self.send_status(&status);
    }

    async fn finish_later(mut self, status: GrpcStatus) {
        if poll_fn(|cx| self.poll_unsent(cx)).await.is_ok() {
            self.send_status(&status);
        }
    }

    fn send_status(mut self, status: &GrpcStatus) {
        self.meter.end(status.code, &[]);
        let _gone = self.stream.send_trailers(trailers(status));
    }

    /// Ends the requests of a call that this side has started. [`Outgoing::ready`] must have followed the last one.
    pub(super) fn half_close(mut self) {
        self.flush();
        let _gone = self.stream.send_data(Bytes::new(), true);
    }

    /// Queues bytes on the stream. Up to a frame goes to h2 whatever the client's window, so that it is not split.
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

/// Answers a unary call at once with headers, message and status if the client's flow-control
/// window has room for the message. Otherwise it sends only the headers and returns the open
/// answer, so that the caller can count the waiting bytes.
pub(super) fn answer(respond: &mut SendResponse<Bytes>, framed: &Bytes) -> Option<Outgoing> {
    let mut stream = respond.send_response(response_head(), false).ok()?;
    stream.reserve_capacity(framed.len());
    if stream.capacity() < framed.len() {
        return Some(Outgoing::over(stream));
    }
    let sent = stream.send_data(framed.clone(), false);
    let _gone = sent.and_then(|()| stream.send_trailers(ok_trailers()));
    None
}

/// Refuses a call before anything was sent: the answer has only headers.
pub(super) fn refuse(respond: &mut SendResponse<Bytes>, status: &GrpcStatus) {
    refuse_with(respond, StatusCode::OK, status);
}

/// Refuses a request that is not gRPC, with an HTTP status as well.
pub(super) fn refuse_with(
    respond: &mut SendResponse<Bytes>,
    http: StatusCode,
    status: &GrpcStatus,
) {
    let mut response = response_head();
    *response.status_mut() = http;
    response.headers_mut().extend(trailers(status));
    let _gone = respond.send_response(response, true);
}

/// Encodes a message with its five-byte prefix.
pub fn framed(message: &impl Message) -> Bytes {
    let length = message.encoded_len();
    let mut frame = BytesMut::with_capacity(PREFIX_BYTES + length);
    put_prefix(&mut frame, length);
    message.encode_raw(&mut frame);
    frame.freeze()
}

/// Writes the prefix of an uncompressed message.
pub(crate) fn put_prefix(frame: &mut BytesMut, length: usize) {
    frame.put_u8(0);
    // gRPC cannot carry 4 GiB. The store refuses to build such messages long before.
    frame.put_u32(u32::try_from(length).unwrap_or(u32::MAX));
}

/// Parses the header `grpc-timeout`: up to eight digits and a unit.
///
/// # Errors
/// grpc-go's text for an invalid value.
pub(crate) fn parse_timeout(text: &[u8]) -> Result<Duration, String> {
    let quoted = || format!("{:?}", String::from_utf8_lossy(text));
    let (unit, digits) = match text {
        [] | [_] => {
            return Err(format!(
                "transport: timeout string is too short: {}",
                quoted()
            ));
        }
        [digits @ .., unit] if digits.len() <= 8 => (unit, digits),
        _ => {
            return Err(format!(
                "transport: timeout string is too long: {}",
                quoted()
            ));
        }
    };
    if !b"HMSmun".contains(unit) {
        return Err(format!(
            "transport: timeout unit is not recognized: {}",
            quoted()
        ));
    }
    if !digits.iter().all(u8::is_ascii_digit) {
        let digits = String::from_utf8_lossy(digits);
        return Err(format!(
            "strconv.ParseUint: parsing {digits:?}: invalid syntax"
        ));
    }
    let count = digits
        .iter()
        .fold(0u64, |sum, digit| sum * 10 + u64::from(digit - b'0'));
    Ok(match unit {
        b'H' => Duration::from_secs(count * 3600),
        b'M' => Duration::from_secs(count * 60),
        b'S' => Duration::from_secs(count),
        b'm' => Duration::from_millis(count),
        b'u' => Duration::from_micros(count),
        _ => Duration::from_nanos(count),
    })
}

fn response_head() -> Response<()> {
    let mut response = Response::new(());
    response
        .headers_mut()
        .insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    response
}

fn ok_trailers() -> HeaderMap {
    let mut trailers = HeaderMap::with_capacity(1);
    trailers.insert(GRPC_STATUS, HeaderValue::from_static("0"));
    trailers
}

fn trailers(status: &GrpcStatus) -> HeaderMap {
    if status.code == Code::Ok {
        return ok_trailers();
    }
    let mut trailers = HeaderMap::with_capacity(2);
    trailers.insert(GRPC_STATUS, HeaderValue::from(status.code as i32));
    let message = percent_encoded(&status.message);
    trailers.insert(
        GRPC_MESSAGE,
        HeaderValue::try_from(message).expect("percent-encoded text is visible ASCII"),
    );
    if let Some(role) = status.role {
        trailers.insert(ROLE, HeaderValue::from_static(role.as_str_name()));
    }
    trailers
}

/// Encodes a status text for its header: `%` and everything that is not visible ASCII becomes
/// `%XX`.
fn percent_encoded(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for byte in text.bytes() {
        if (b' '..=b'~').contains(&byte) && byte != b'%' {
            out.push(char::from(byte));
        } else {
            write!(out, "%{byte:02X}").expect("writing to a String never fails");
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn status_texts_are_percent_encoded() {
        assert_eq!(
            percent_encoded("etcdserver: no leader"),
            "etcdserver: no leader"
        );
        assert_eq!(percent_encoded("50 %\nü"), "50 %25%0A%C3%BC");
    }

    #[test]
    fn timeouts_have_up_to_eight_digits_and_a_unit() {
        for (text, expected) in [
            ("1H", Duration::from_secs(3600)),
            ("2M", Duration::from_secs(120)),
            ("99999999S", Duration::from_secs(99_999_999)),
            ("5m", Duration::from_millis(5)),
            ("7u", Duration::from_micros(7)),
            ("9n", Duration::from_nanos(9)),
        ] {
            assert_eq!(parse_timeout(text.as_bytes()), Ok(expected), "{text:?}");
        }
        for text in ["S", "123456789S", "-1S", "5x", ""] {
            assert!(parse_timeout(text.as_bytes()).is_err(), "{text:?}");
        }
    }
}
