//! Starts the shards, the threads that serve clients.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use keystead_tls::Handshakes;

use super::open_files;
use crate::gate;
use crate::lease::Lessor;
use crate::member::local_member::LocalMember;
use crate::net::{Bound, ConnectionLimits, Shards, StartShards, Traffic};
use crate::service::Services;
use crate::watch::HubQueue;

/// How long open calls may continue after the member was asked to stop.
const GRACE: Duration = Duration::from_secs(2);

/// Starts one shard for each of `hub_queues`. They accept the connections of `ports`.
pub(super) fn start(
    member: Arc<LocalMember>,
    lessor: Arc<Lessor>,
    hub_queues: Vec<Arc<HubQueue>>,
    ports: Vec<(Bound, Traffic)>,
    tls: Option<Arc<Handshakes>>,
) -> io::Result<Shards> {
    let limits = connection_limits(&member);
    let stopping = member.stopping.clone();
    StartShards {
        count: hub_queues.len(),
        limits,
        tls,
        handshake_queue: member.handshake_queue.clone(),
        connections: open_files::connection_limit(hub_queues.len())?,
        handler: move |shard: usize| {
            let (hub_queue, metrics) = (hub_queues[shard].clone(), &member.metrics.shards[shard]);
            let load = member.load.shards[shard].clone();
            Services::start(&member, &lessor, hub_queue, metrics.clone(), load)
        },
        stopping,
    }
    .start(ports)
}

/// The limits of the member's client connections, with its reception as of now.
pub(super) fn connection_limits(member: &LocalMember) -> ConnectionLimits {
    let config = &member.config;
    member
        .reception
        .send_modify(|it| *it = gate::connections::reception(member, Duration::ZERO));
    ConnectionLimits {
        reception: member.reception.subscribe(),
        max_message_bytes: config.max_message_bytes(),
        max_concurrent_streams: config.max_concurrent_streams,
        keepalive: config.keepalive,
        drain: member.drain.clone(),
        grace: GRACE,
        certificates: member.certificates.of_clients.clone(),
        budget: member.budget.clone(),
        revocations: member.revocations.clone(),
    }
}
