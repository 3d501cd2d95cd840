//! Counts single calls. A call has a [`CallMeter`] from its first header to its end. Counting costs a
//! few plain stores and one reading of the clock. Slow calls are logged when they end.

use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use http::{HeaderMap, HeaderValue};
use keystead_traces::{CallSpan, Traces};

use super::calls::ShardCalls;
use super::slow_request::{self, Stats};
use crate::config::WarnAfter;
use crate::error::Code;
use crate::net::grpc::PREFIX_BYTES;
use crate::rpc::{KvOperation, Streaming};

/// Counts the calls of one client connection.
pub struct ClientMeter {
    pub(super) calls: Arc<ShardCalls>,
    /// The client's address. None for a Unix socket.
    remote: Option<SocketAddr>,
    warn_after: WarnAfter,
    traces: Option<Traces>,
}

impl ClientMeter {
    pub(crate) fn new(
        calls: Arc<ShardCalls>,
        remote: Option<SocketAddr>,
        warn_after: WarnAfter,
        traces: Option<Traces>,
    ) -> Rc<Self> {
        Rc::new(Self {
            calls,
            remote,
            warn_after,
            traces,
        })
    }

    /// Starts to count a call that arrived at `began`. As in etcd, calls of unknown methods are not
    /// counted.
    pub(crate) fn begin(
        self: &Rc<Self>,
        path: &str,
        headers: &HeaderMap,
        began: Instant,
    ) -> CallMeter {
        let method = self.calls.methods.iter().position(|it| it.rpc.path == path);
        let counted = method.map(|method| {
            self.calls.methods[method].started.add(1);
            Counted {
                client: self.clone(),
                method,
                began,
                request: Bytes::new(),
                span: self
                    .traces
                    .as_ref()
                    .map(|traces| traces.begin(path, headers, self.remote)),
            }
        });
        CallMeter(counted)
    }
}

/// Counts one call. If it is dropped before [`CallMeter::end`], the client has cancelled the call.
/// The default value counts nothing.
#[derive(Default)]
pub(crate) struct CallMeter(Option<Counted>);

struct Counted {
    client: Rc<ClientMeter>,
    method: usize,
    began: Instant,
    /// The message of a unary call, for the log.
    request: Bytes,
    span: Option<CallSpan>,
}

/// Counts the messages that a client sends on one call. The default value counts nothing.
#[derive(Default)]
pub(crate) struct ReceivedMeter(Option<(Arc<ShardCalls>, usize)>);

impl ReceivedMeter {
    /// Counts one message.
    pub(crate) fn count(&self, message: &Bytes) {
        if let Some((calls, method)) = &self.0 {
            calls.count_received(*method, message);
        }
    }
}

impl CallMeter {
    /// Counts the API version that the client reports.
    pub(crate) fn count_version(&self, version: Option<&HeaderValue>) {
        if let Some(counted) = &self.0 {
            let version = version.map_or(&b"unknown"[..], HeaderValue::as_bytes);
            let calls = &counted.client.calls;
            let streaming = calls.methods[counted.method].rpc.streaming;
            calls.count_version(version, streaming == Streaming::Neither);
        }
    }

    /// Returns a counter for incoming messages. Unlike the [`CallMeter`], it may be dropped on
    /// another thread.
    pub(crate) fn received(&self) -> ReceivedMeter {
        let counted = self.0.as_ref();
        ReceivedMeter(counted.map(|counted| (counted.client.calls.clone(), counted.method)))
    }

    /// Counts the message of a unary call and keeps it for the log until the call is answered.
    pub(crate) fn take_request(&mut self, request: &Bytes) {
        if let Some(counted) = &mut self.0 {
            counted.client.calls.count_received(counted.method, request);
            counted.request = request.clone();
        }
    }

    /// Counts the messages in `framed`, which have their prefixes.
    pub(crate) fn sent(&self, framed: &[u8]) {
        if let Some(Counted { client, method, .. }) = &self.0 {
            let (messages, bytes) = measure(framed);
            client.calls.methods[*method].sent.add(messages);
            client.calls.sent_bytes.add(bytes);
        }
    }

    /// Counts the end of the call. `response` is the answer to a unary call, or empty if it was
    /// refused.
    pub(crate) fn end(mut self, code: Code, response: &[u8]) {
        if let Some(counted) = self.0.take() {
            counted.end(code, response);
        }
    }
}

impl Counted {
    fn end(self, code: Code, response: &[u8]) {
        let ClientMeter {
            calls,
            remote,
            warn_after,
            ..
        } = &*self.client;
        if let Some(span) = self.span {
            span.end(code);
        }
        let counts = &calls.methods[self.method];
        counts.handled[code as usize].add(1);
        let took = self.began.elapsed();
        if let Some(durations) = &counts.durations {
            durations.observe_duration(took);
        }
        let rpc = counts.rpc;
        if rpc.operation == Some(KvOperation::Range) {
            calls.ranges[usize::from(code == Code::Ok)].observe_duration(took);
        }
        if rpc.streaming != Streaming::Neither {
            return;
        }
        let stats = Stats {
            path: rpc.path,
            operation: rpc.operation,
            remote: *remote,
            took,
            request: &self.request,
            response,
        };
        if took > warn_after.apply && slow_request::warn_of_read(&stats, warn_after.apply) {
            calls.slow_reads.add(1);
        }
        if took > warn_after.unary {
            slow_request::warn(&stats);
        } else if tracing::enabled!(tracing::Level::DEBUG) {
            slow_request::debug(&stats);
        }
    }
}

impl Drop for CallMeter {
    fn drop(&mut self) {
        if let Some(counted) = self.0.take() {
            counted.end(Code::Cancelled, &[]);
        }
    }
}

/// Returns the number of framed messages and their size without prefixes.
fn measure(mut framed: &[u8]) -> (u64, u64) {
    let (mut messages, mut bytes) = (0, 0);
    while let Some(([_, length @ ..], rest)) = framed.split_first_chunk::<PREFIX_BYTES>() {
        let length = u32::from_be_bytes(*length) as usize;
        messages += 1;
        bytes += length as u64;
        framed = rest.get(length..).unwrap_or_default();
    }
    (messages, bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_are_counted_with_their_sizes() {
        assert_eq!(measure(&[0, 0, 0, 0, 0, 0, 0, 0, 0, 2, 1, 1]), (2, 2));
        assert_eq!(measure(&[]), (0, 0));
    }
}
