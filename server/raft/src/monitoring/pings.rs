//! Pings every other member, whether this member leads or not, and enters the responses in the
//! table. So a new leader knows at once how each member is, and since when it has been connected.
//!
//! A removed member also learns of its removal here: the others may have committed it without
//! notifying this member, and refuse its connections with the reason.

use std::iter::repeat;
use std::time::Duration;

use futures::future::join_all;
use keystead_proto::peer::{Ping, Pong};
use tokio::time::Instant;

use crate::health::condition::Condition;
use crate::health::table::Report;
use crate::peers::Peers;
use crate::raft_handle::{Raft, member_ids};
use crate::task::spawn;

/// Returns at once. The connection itself notices a silent peer, and then ends the call.
pub(super) fn send(raft: &Raft, peers: &Peers, ping: Ping) {
    let (shared, members) = (peers.shared.clone(), member_ids(raft));
    shared.older_copy_check.retain(&members);
    let others = members.into_iter().filter(|id| *id != shared.me.member_id);
    let pings = Vec::from_iter(others.map(|id| exchange(peers.clone(), id, ping.clone())));
    spawn(async move {
        join_all(pings).await;
        shared.histories.resolve_deferred();
    });
}

async fn exchange(peers: Peers, other: u64, ping: Ping) {
    let (shared, sent) = (&peers.shared, Instant::now());
    let Some(pong) = peers.ping(other, ping).await else {
        return;
    };
    {
        let (took, mut table) = (sent.elapsed(), shared.member_state.table.lock());
        let shortest = table.shortest_round_trips.entry(other).or_insert(took);
        if took < *shortest || !shared.member_state.is_leading() {
            *shortest = took;
        }

        let reports = &mut table.reports;
        reports.insert(other, report(&pong));
        let links = &mut reports.entry(shared.me.member_id).or_default().links;
        // It falls at once, and rises only over several pings: one may wait for a dial or a CPU.
        let round_trip = links.entry(other).or_default();
        *round_trip = took.min(4 * *round_trip + Duration::from_millis(1));
    }
    shared.member_state.facts_changed.notify_one();

    if let Some(durable) = pong.durable {
        shared.older_copy_check.note(other, durable);
    }
    // The connection may be older than the id of the incarnation.
    if let Err(conflict) = shared.histories.meet(other, pong.claim).await {
        shared.histories.resolve(conflict);
    }
}

fn report(pong: &Pong) -> Report {
    let disks = pong.disks.unwrap_or_default();
    let round_trips = pong
        .round_trips_us
        .iter()
        .copied()
        .chain(repeat(0))
        .map(Duration::from_micros);
    Report {
        condition: match Condition::numbered(pong.condition) {
            Some(condition) => condition,
            None if disks.damaged => Condition::Damaged,
            None if disks.full => Condition::Full,
            None if disks.slow => Condition::Slow,
            None => Condition::Fit,
        },
        alarm: pong.alarm.try_into().ok().filter(|_| pong.alarm != 0),
        waits: [disks.log_ms, disks.store_ms].map(Duration::from_millis),
        has_synced: disks.synced,
        links: pong.connected.iter().copied().zip(round_trips).collect(),
        is_earlier_release: pong.condition == 0,
    }
}
