//! Serves the store over gRPC on one connection, with random delays and lost responses.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use keystead_proto::etcdserverpb::watch_request::RequestUnion;
use keystead_proto::etcdserverpb::*;
use tokio::io::DuplexStream;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tonic::Code;

use super::grpc::{self, Rpc, decode, framed};
use super::replay::trace;
use super::store::{Refusal, Store};
use super::{millis, one_in};
use crate::types::mutex::Mutex;

/// How soon a member that was cut off gets the changes that it has missed.
const CATCH_UP_INTERVAL: Duration = Duration::from_millis(100);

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
    /// Unary calls.
    pub(super) requests: usize,
    /// The creations of watches.
    pub(super) watches: usize,
    pub(super) events: usize,
    /// In both directions.
    pub(super) bytes: usize,
}

/// When the server last did something for a host.
#[derive(Default)]
pub(super) struct Host {
    pub(super) responded: Mutex<Option<Instant>>,
    pub(super) created_watch: Mutex<Option<Instant>>,
    /// Counts only renewals whose response has been sent.
    pub(super) renewed: Mutex<Option<Instant>>,
    /// The time between a renewal and its response.
    pub(super) renewal_delay: Mutex<Duration>,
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
    grpc::serve(socket, u32::MAX, |rpc| {
        call(&shared, &shared.hosts[host], rpc, || false)
    })
    .await;
}

/// While the member `is_cut_off` from its peers, its watches still respond, but get no events.
pub(super) async fn call(
    shared: &Shared,
    host: &Host,
    mut stream: Rpc,
    is_cut_off: impl Fn() -> bool,
) -> Option<()> {
    let (method, traffic) = (stream.method.clone(), shared.traffic.clone());
    // Like renewals, the probes of a spare connection cost time and not operations.
    let weight = usize::from(!stream.headers.contains_key("keystead-spare"));
    stream.observe = Box::new(move |data| {
        traffic.lock().bytes += weight * data.len();
        trace::record(&method, data);
    });
    match stream.method.as_str() {
        "Watch" => watches(shared, host, stream, is_cut_off).await,
        "LeaseKeepAlive" => loop {
            let LeaseKeepAliveRequest { id } = decode(stream.next().await?);
            let (renewed, response) = (Instant::now(), shared.write(|store| store.renew(id)));
            let delay = *host.renewal_delay.lock();
            if !delay.is_zero() {
                sleep(delay).await;
            }
            *host.renewed.lock() = Some(renewed);
            stream.send(framed(&response))?;
        },
        _ => {
            let request = stream.next().await?;
            shared.traffic.lock().requests += weight;
            sleep(millis(10)).await;
            let result = shared.write(|store| unary(store, &stream.method, request));
            sleep(millis(10)).await;
            if *shared.loses_responses.lock() && one_in(20) {
                return stream.reset();
            }
            *host.responded.lock() = Some(Instant::now());
            match result {
                Ok(response) => stream.finish(response),
                Err(refusal) => stream.end(refusal),
            }
        }
    }
}

fn unary(store: &mut Store, method: &str, request: Bytes) -> Result<Bytes, Refusal> {
    let header = store.header();
    Ok(match method {
        "Range" => framed(&store.range(&decode(request))?),
        "Put" => framed(&store.put(&decode(request))?),
        "DeleteRange" => framed(&store.delete(&decode(request))),
        "Txn" => framed(&store.txn(&decode(request))?),
        "LeaseGrant" => framed(&store.grant(&decode(request))),
        "LeaseRevoke" => framed(&store.revoke(decode::<LeaseRevokeRequest>(request).id)?),
        "LeaseTimeToLive" => framed(&store.time_to_live(&decode(request))),
        "MemberList" => framed(&MemberListResponse {
            header,
            ..MemberListResponse::default()
        }),
        "Status" => framed(&StatusResponse {
            header,
            version: "3.6.0".into(),
            leader: 1,
            ..StatusResponse::default()
        }),
        _ => return Err((Code::Unimplemented, "the simulation lacks this method")),
    })
}

/// Serves a watch stream. The start revision of each watch moves on as it gets events.
async fn watches(
    shared: &Shared,
    host: &Host,
    mut stream: Rpc,
    is_cut_off: impl Fn() -> bool,
) -> Option<()> {
    let (mut watches, mut store) = (Vec::<WatchCreateRequest>::new(), shared.store.subscribe());
    let (mut header, mut is_behind) = (store.borrow().header(), false);
    loop {
        let request = tokio::select! {
            request = stream.next() => decode::<WatchRequest>(request?).request_union,
            _ = store.changed() => None,
            () = sleep(CATCH_UP_INTERVAL), if is_behind => None,
        };
        let store = store.borrow_and_update();
        is_behind = is_cut_off();
        if !is_behind {
            header = store.header();
        }
        let mut send = |watch_id, response| {
            stream.send(framed(&WatchResponse {
                header,
                watch_id,
                ..response
            }))
        };
        let empty = WatchResponse::default;
        match request.clone() {
            Some(RequestUnion::CreateRequest(mut watch)) => {
                *host.created_watch.lock() = Some(Instant::now());
                shared.traffic.lock().watches += 1;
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
        for watch in watches.iter_mut().filter(|_| !is_behind) {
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
