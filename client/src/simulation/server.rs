//! Serves the store over gRPC on one connection, with random delays and lost responses.

use std::sync::Arc;

use bytes::{BufMut, Bytes, BytesMut};
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use h2::server::SendResponse;
use h2::{RecvStream, SendStream};
use http::{HeaderMap, HeaderValue, Request, Response};
use keystead_proto::etcdserverpb::watch_request::RequestUnion;
use keystead_proto::etcdserverpb::*;
use prost::Message;
use tokio::io::DuplexStream;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tonic::Code;

use super::store::{Refusal, Store};
use super::{millis, one_in};
use crate::mutex::Mutex;

/// What all connections share.
pub(super) struct Shared {
    pub(super) store: watch::Sender<Store>,
    pub(super) hosts: Vec<Host>,
    pub(super) loses_responses: Mutex<bool>,
    pub(super) traffic: Arc<Mutex<Traffic>>,
}

/// The messages of all connections.
#[derive(Clone, Copy, Default)]
pub(super) struct Traffic {
    /// Unary calls and the creations of watches.
    pub(super) requests: usize,
    pub(super) events: usize,
    /// In both directions.
    pub(super) bytes: usize,
}

/// When the server last did something for a host.
#[derive(Default)]
pub(super) struct Host {
    pub(super) responded: Mutex<Option<Instant>>,
    pub(super) created_watch: Mutex<Option<Instant>>,
}

impl Shared {
    /// Changes the store, and wakes the watches if that made a revision.
    pub(super) fn write<T>(&self, change: impl FnOnce(&mut Store) -> T) -> T {
        let mut result = None;
        self.store.send_if_modified(|store| {
            let before = store.revision();
            result = Some(change(store));
            store.revision() != before
        });
        result.expect("the function has run")
    }
}

/// All calls run inside this future, so they stop when it is no longer polled.
pub(super) async fn serve(shared: Arc<Shared>, host: usize, socket: DuplexStream) {
    let Ok(mut connection) = h2::server::handshake(socket).await else {
        return;
    };
    let mut calls = FuturesUnordered::new();
    loop {
        tokio::select! {
            accepted = connection.accept() => match accepted {
                Some(Ok((request, respond))) => calls.push(call(&shared, &shared.hosts[host], request, respond)),
                _ => return,
            },
            Some(_) = calls.next() => {}
        }
    }
}

pub(super) async fn call(
    shared: &Shared,
    host: &Host,
    request: Request<RecvStream>,
    respond: SendResponse<Bytes>,
) -> Option<()> {
    let method = request.uri().path().rsplit('/').next()?.to_owned();
    let mut stream = Stream::accept(shared, request, respond)?;
    match method.as_str() {
        "Watch" => watches(shared, host, stream).await,
        "LeaseKeepAlive" => loop {
            let LeaseKeepAliveRequest { id } = decode(stream.next().await?);
            stream.send(&shared.write(|store| store.renew(id)).encode_to_vec())?;
        },
        _ => {
            let request = stream.next().await?;
            shared.traffic.lock().requests += 1;
            sleep(millis(10)).await;
            let result = shared.write(|store| unary(store, &method, request));
            sleep(millis(10)).await;
            if *shared.loses_responses.lock() && one_in(20) {
                stream.send.send_reset(h2::Reason::INTERNAL_ERROR);
                return None;
            }
            *host.responded.lock() = Some(Instant::now());
            match result {
                Ok(response) => stream
                    .send(&response)
                    .and_then(|()| stream.end((Code::Ok, ""))),
                Err(refusal) => stream.end(refusal),
            }
        }
    }
}

fn unary(store: &mut Store, method: &str, request: Bytes) -> Result<Vec<u8>, Refusal> {
    let header = store.header();
    Ok(match method {
        "Range" => store.range(&decode(request))?.encode_to_vec(),
        "Put" => store.put(&decode(request))?.encode_to_vec(),
        "DeleteRange" => store.delete(&decode(request)).encode_to_vec(),
        "Txn" => store.txn(&decode(request))?.encode_to_vec(),
        "LeaseGrant" => store.grant(&decode(request)).encode_to_vec(),
        "LeaseRevoke" => store
            .revoke(decode::<LeaseRevokeRequest>(request).id)?
            .encode_to_vec(),
        "MemberList" => MemberListResponse {
            header,
            ..MemberListResponse::default()
        }
        .encode_to_vec(),
        "Status" => StatusResponse {
            header,
            version: "3.6.0".into(),
            leader: 1,
            ..StatusResponse::default()
        }
        .encode_to_vec(),
        _ => return Err((Code::Unimplemented, "the simulation lacks this method")),
    })
}

/// Serves a watch stream. The start revision of each watch moves on as it gets events.
async fn watches(shared: &Shared, host: &Host, mut stream: Stream) -> Option<()> {
    let (mut watches, mut store) = (Vec::<WatchCreateRequest>::new(), shared.store.subscribe());
    loop {
        let request = tokio::select! {
            request = stream.next() => decode::<WatchRequest>(request?).request_union,
            _ = store.changed() => None,
        };
        let store = store.borrow_and_update();
        let mut send = |watch_id, response| {
            stream.send(
                &WatchResponse {
                    header: store.header(),
                    watch_id,
                    ..response
                }
                .encode_to_vec(),
            )
        };
        let empty = WatchResponse::default;
        match request.clone() {
            Some(RequestUnion::CreateRequest(mut watch)) => {
                *host.created_watch.lock() = Some(Instant::now());
                shared.traffic.lock().requests += 1;
                if watch.start_revision == 0 {
                    watch.start_revision = store.revision() + 1;
                }
                send(
                    watch.watch_id,
                    WatchResponse {
                        created: true,
                        ..empty()
                    },
                )?;
                match watch.start_revision < store.compacted {
                    true => send(
                        watch.watch_id,
                        WatchResponse {
                            canceled: true,
                            compact_revision: store.compacted,
                            ..empty()
                        },
                    )?,
                    false => watches.push(watch),
                }
            }
            Some(RequestUnion::CancelRequest(WatchCancelRequest { watch_id })) => {
                watches.retain(|watch| watch.watch_id != watch_id);
                send(
                    watch_id,
                    WatchResponse {
                        canceled: true,
                        ..empty()
                    },
                )?;
            }
            _ => {}
        }
        for watch in &mut watches {
            let events = store.events(watch);
            watch.start_revision = watch.start_revision.max(store.revision() + 1);
            if !events.is_empty() {
                shared.traffic.lock().events += events.len();
                send(watch.watch_id, WatchResponse { events, ..empty() })?;
            }
        }
        if matches!(request, Some(RequestUnion::ProgressRequest(_))) {
            send(-1, empty())?;
        }
    }
}

fn decode<M: Message + Default>(message: Bytes) -> M {
    M::decode(message).expect("the client sends what the method takes")
}

/// A gRPC call. Its methods return `None` when the client has ended it.
pub(super) struct Stream {
    body: RecvStream,
    received: BytesMut,
    traffic: Arc<Mutex<Traffic>>,
    send: SendStream<Bytes>,
}

impl Stream {
    pub(super) fn accept(
        shared: &Shared,
        request: Request<RecvStream>,
        mut respond: SendResponse<Bytes>,
    ) -> Option<Stream> {
        Some(Stream {
            body: request.into_body(),
            received: BytesMut::new(),
            traffic: shared.traffic.clone(),
            send: respond.send_response(Response::new(()), false).ok()?,
        })
    }

    async fn next(&mut self) -> Option<Bytes> {
        loop {
            if let [_, a, b, c, d, rest @ ..] = &self.received[..] {
                let length = u32::from_be_bytes([*a, *b, *c, *d]) as usize;
                if rest.len() >= length {
                    return Some(self.received.split_to(5 + length).freeze().slice(5..));
                }
            }
            let chunk = self.body.data().await?.ok()?;
            self.body
                .flow_control()
                .release_capacity(chunk.len())
                .ok()?;
            self.traffic.lock().bytes += chunk.len();
            self.received.extend_from_slice(&chunk);
        }
    }

    pub(super) fn send(&mut self, message: &[u8]) -> Option<()> {
        let mut frame = BytesMut::new();
        frame.put_u8(0);
        frame.put_u32(message.len() as u32);
        frame.put_slice(message);
        self.traffic.lock().bytes += frame.len();
        self.send.send_data(frame.freeze(), false).ok()
    }

    pub(super) fn end(&mut self, (code, message): Refusal) -> Option<()> {
        let mut trailers = HeaderMap::new();
        trailers.insert("grpc-status", HeaderValue::from(code as i32));
        trailers.insert("grpc-message", HeaderValue::from_static(message));
        self.send.send_trailers(trailers).ok()
    }
}
