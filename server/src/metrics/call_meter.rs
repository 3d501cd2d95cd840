//! Counts single calls. A call has a [`CallMeter`] from its first header to its end. Counting costs
//! a few plain stores, one reading of the clock, and for `top` a look-up of the key in a small
//! table. Slow and refused calls are logged when they end.

use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use http::{HeaderMap, HeaderValue};

use super::calls::ShardCalls;
use super::refused_call::RefusedCall;
use super::slow_request::{self, Stats};
use crate::auth::Credential;
use crate::config::WarnAfter;
use crate::error::{Code, GrpcStatus};
use crate::rpc::{KvOperation, PREFIX_BYTES, Streaming};
use crate::top::{ConnectionLoad, RequestKey, ShardLoad};
use crate::traces::{CallSpan, Traces};

/// Counts the calls of one client connection.
pub struct ClientMeter {
    pub(super) calls: Arc<ShardCalls>,
    shard: Arc<ShardLoad>,
    /// The connection's place in `shard`.
    slot: usize,
    load: Arc<ConnectionLoad>,
    warn_after: WarnAfter,
    traces: Option<Traces>,
}

impl ClientMeter {
    pub(crate) fn new(
        calls: Arc<ShardCalls>,
        shard: Arc<ShardLoad>,
        remote: Option<SocketAddr>,
        warn_after: WarnAfter,
        traces: Option<Traces>,
    ) -> Rc<Self> {
        let (slot, load) = shard.open(remote);
        Rc::new(Self {
            calls,
            shard,
            slot,
            load,
            warn_after,
            traces,
        })
    }

    /// Waits until an operator disconnects the client.
    pub(crate) async fn disconnected(&self) {
        self.load.disconnect.notified().await;
    }

    /// Starts to count a call that arrived at `began`. As in etcd, calls of unknown methods are not
    /// counted.
    pub(crate) fn begin(
        self: &Rc<Self>,
        path: &str,
        headers: &HeaderMap,
        began: Instant,
    ) -> CallMeter {
        self.load.calls.add(1);
        self.load.note_program(headers);
        let method = self.calls.methods.iter().position(|it| it.rpc.path == path);
        let counted = method.map(|method| {
            self.calls.methods[method].started.add(1);
            Counted {
                client: self.clone(),
                method,
                began,
                request: Bytes::new(),
                credential: None,
                watches: 0,
                span: self
                    .traces
                    .as_ref()
                    .map(|traces| traces.begin(path, headers, self.load.address)),
            }
        });
        CallMeter(counted)
    }
}

impl Drop for ClientMeter {
    fn drop(&mut self) {
        self.shard.close(self.slot);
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
    credential: Option<Arc<Credential>>,
    /// The watchers of a watch stream.
    watches: u64,
    span: Option<CallSpan>,
}

/// Counts the messages that a client sends on one call. The default value counts nothing.
#[derive(Default)]
pub(crate) struct ReceivedMeter(Option<(Arc<ShardCalls>, usize, Arc<ConnectionLoad>)>);

impl ReceivedMeter {
    /// Counts one message.
    pub(crate) fn count(&self, message: &Bytes) {
        if let Some((calls, method, load)) = &self.0 {
            calls.count_received(*method, message);
            load.calls.add(1);
            load.received_bytes.add(message.len() as u64);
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
        ReceivedMeter(self.0.as_ref().map(|Counted { client, method, .. }| {
            (client.calls.clone(), *method, client.load.clone())
        }))
    }

    /// The counters of the call's connection.
    pub(crate) fn connection(&self) -> Arc<ConnectionLoad> {
        let counted = self.0.as_ref();
        counted.map_or_else(Arc::default, |counted| counted.client.load.clone())
    }

    /// Notes the token and the certificate's name that the call presents, and returns them as its
    /// credential.
    pub(crate) fn present(
        &mut self,
        token: Option<&str>,
        common_name: Option<&Arc<str>>,
    ) -> Option<Arc<Credential>> {
        let counted = self.0.as_mut()?;
        counted.credential = counted.client.load.credential(token, common_name);
        counted.credential.clone()
    }

    /// Notes that the call has granted a lease.
    pub(crate) fn note_grant(&self, lease: i64) {
        if let Some(Counted { client, .. }) = &self.0 {
            client.shard.note_grant(lease, &client.load);
        }
    }

    /// Notes how many watchers the call has now.
    pub(crate) fn set_watches(&mut self, watches: usize) {
        if let Some(counted) = &mut self.0 {
            counted.set_watches(watches as u64);
        }
    }

    /// Counts and logs a watcher that is refused while its stream continues.
    pub(crate) fn refuse_watcher(&self, key: &[u8], status: &GrpcStatus) {
        if let Some(counted) = &self.0 {
            counted.note_error(Some(key), status);
        }
    }

    /// Counts the message of a unary call and keeps it for the log until the call gets a response.
    pub(crate) fn take_request(&mut self, request: &Bytes) {
        if let Some(counted) = &mut self.0 {
            counted.client.calls.count_received(counted.method, request);
            counted.client.load.received_bytes.add(request.len() as u64);
            counted.request = request.clone();
        }
    }

    /// Counts the messages in `framed`, which have their prefixes.
    pub(crate) fn sent(&self, framed: &[u8]) {
        if let Some(Counted { client, method, .. }) = &self.0 {
            let (messages, bytes) = measure(framed);
            client.calls.methods[*method].sent.add(messages);
            client.calls.sent_bytes.add(bytes);
            client.load.sent_bytes.add(bytes);
        }
    }

    /// Counts the end of the call. `response` is the response to a unary call, or empty if it was
    /// refused.
    pub(crate) fn end(mut self, code: Code, response: &[u8]) {
        if let Some(counted) = self.0.take() {
            counted.end(code, response);
        }
    }

    /// Counts the end of a call that has no response, or of a stream.
    pub(crate) fn end_with(self, status: &GrpcStatus) {
        if let Some(counted) = &self.0
            && !matches!(status.code, Code::Ok | Code::Cancelled)
        {
            counted.note_error(counted.key().map(|it| it.key), status);
        }
        self.end(status.code, &[]);
    }
}

impl Counted {
    fn user(&self) -> Option<&str> {
        Some(self.credential.as_ref()?.user()?)
    }

    fn key(&self) -> Option<RequestKey<'_>> {
        let rpc = self.client.calls.methods[self.method].rpc;
        RequestKey::of(rpc.operation?, &self.request)
    }

    fn set_watches(&mut self, watches: u64) {
        let all = &self.client.load.watches;
        all.set(all.get() - self.watches + watches);
        self.watches = watches;
    }

    fn note_error(&self, key: Option<&[u8]>, status: &GrpcStatus) {
        self.client.load.errors.add(1);
        let call = RefusedCall {
            path: self.client.calls.methods[self.method].rpc.path,
            user: self.user(),
            remote: self.client.load.address,
            key,
        };
        call.log(status);
    }

    fn end(mut self, code: Code, response: &[u8]) {
        self.set_watches(0);
        let ClientMeter {
            calls,
            shard,
            load,
            warn_after,
            ..
        } = &*self.client;
        if let Some(key) = self.key() {
            shard.count_key(key, self.request.len() + response.len());
        }
        if let Some(span) = self.span.take() {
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
            remote: load.address,
            user: self.user(),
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
