//! The metrics `etcd_network_*`: the traffic with the other members, by member id.

use std::sync::Arc;

use keystead_metrics::{Families, Unit};
use keystead_raft::metrics::PeerMetrics;

use crate::member::local_member::LocalMember;

type Peer = (String, Arc<PeerMetrics>);

pub(super) fn collect(member: &LocalMember, families: &mut Families) {
    let me = format!("{:x}", member.headers.member_id());
    let members = member.consensus.members();
    let known = members
        .iter()
        .map(|known| (between(&me, format!("{:x}", known.id)), 1.0));
    families.gauges(
        "etcd_network_known_peers",
        "The current number of known peers.",
        known,
    );
    // The counters of a removed member still exist but are no longer reported.
    let is_member = |id: &u64| members.iter().any(|known| known.id == *id);
    let peers = member.consensus.metrics().peers().into_iter();
    let peers = peers.filter(|(id, _)| is_member(id));
    let peers: Vec<Peer> = peers.map(|(id, peer)| (format!("{id:x}"), peer)).collect();
    connections(&me, &peers, families);
    traffic(&peers, families);
    snapshots(&peers, families);
}

fn between(local: &str, remote: String) -> [(&'static str, String); 2] {
    [("Local", local.to_owned()), ("Remote", remote)]
}

fn connections(me: &str, peers: &[Peer], families: &mut Families) {
    let active = peers.iter().map(|(id, peer)| {
        let is_active = peer.connections.get() > 0;
        (between(me, id.clone()), f64::from(u8::from(is_active)))
    });
    families.gauges(
        "etcd_network_active_peers",
        "The current number of active peer connections.",
        active,
    );
    let lost = peers
        .iter()
        .filter(|(_, peer)| peer.disconnections.get() > 0);
    let lost = lost.map(|(id, peer)| (between(me, id.clone()), peer.disconnections.get()));
    families.counters(
        "etcd_network_disconnected_peers_total",
        "The total number of disconnected peers.",
        lost,
    );
}

fn traffic(peers: &[Peer], families: &mut Families) {
    for (name, help, label, count) in [
        (
            "etcd_network_peer_sent_bytes_total",
            "The total number of bytes sent to peers.",
            "To",
            (|peer| peer.sent_bytes.get()) as fn(&PeerMetrics) -> u64,
        ),
        (
            "etcd_network_peer_received_bytes_total",
            "The total number of bytes received from peers.",
            "From",
            |peer| peer.received_bytes.get(),
        ),
        (
            "etcd_network_peer_sent_failures_total",
            "The total number of send failures from peers.",
            "To",
            |peer| peer.send_failures.get(),
        ),
        (
            "etcd_network_peer_received_failures_total",
            "The total number of receive failures from peers.",
            "From",
            |peer| peer.receive_failures.get(),
        ),
        (
            "etcd_network_snapshot_send_success",
            "Total number of successful snapshot sends",
            "To",
            |peer| peer.sent_snapshots.durations.read().count(),
        ),
        (
            "etcd_network_snapshot_send_failures",
            "Total number of snapshot send failures",
            "To",
            |peer| peer.sent_snapshots.failures.get(),
        ),
        (
            "etcd_network_snapshot_receive_success",
            "Total number of successful snapshot receives",
            "From",
            |peer| peer.received_snapshots.durations.read().count(),
        ),
        (
            "etcd_network_snapshot_receive_failures",
            "Total number of snapshot receive failures",
            "From",
            |peer| peer.received_snapshots.failures.get(),
        ),
    ] {
        // As in etcd, a series appears with its first count.
        let counts = peers
            .iter()
            .map(|(id, peer)| ([(label, id.clone())], count(peer)));
        families.counters(name, help, counts.filter(|(_, count)| *count > 0));
    }
    let round_trips = peers
        .iter()
        .map(|(id, peer)| ([("To", id.clone())], peer.round_trips.read()));
    families.histograms(
        "etcd_network_peer_round_trip_time_seconds",
        "Round-Trip-Time histogram between peers",
        Unit::Seconds,
        round_trips.filter(|(_, read)| read.count() > 0),
    );
}

fn snapshots(peers: &[Peer], families: &mut Families) {
    for (inflight, inflight_help, durations, durations_help, label, of) in [
        (
            "etcd_network_snapshot_send_inflights_total",
            "Total number of inflight snapshot sends",
            "etcd_network_snapshot_send_total_duration_seconds",
            "Total latency distributions of v3 snapshot sends",
            "To",
            (|peer| &peer.sent_snapshots)
                as fn(&PeerMetrics) -> &keystead_raft::metrics::SnapshotMetrics,
        ),
        (
            "etcd_network_snapshot_receive_inflights_total",
            "Total number of inflight snapshot receives",
            "etcd_network_snapshot_receive_total_duration_seconds",
            "Total latency distributions of v3 snapshot receives",
            "From",
            |peer| &peer.received_snapshots,
        ),
    ] {
        let under_way = peers
            .iter()
            .map(|(id, peer)| ([(label, id.clone())], of(peer).inflight.get() as f64));
        families.gauges(
            inflight,
            inflight_help,
            under_way.filter(|(_, count)| *count > 0.0),
        );
        let done = peers
            .iter()
            .map(|(id, peer)| ([(label, id.clone())], of(peer).durations.read()));
        families.histograms(
            durations,
            durations_help,
            Unit::Seconds,
            done.filter(|(_, read)| read.count() > 0),
        );
    }
}
