//! Renders the text of `/metrics` from the counters in `metrics/` and the member's current state,
//! with one file for each group of metrics.

mod backlog;
mod certificates;
mod disks;
mod handshakes;
mod lease;
mod memory;
mod network;
mod process;
mod queues;
mod server;
mod standby;
mod store;

use keystead_metrics::Families;

use crate::member::local_member::LocalMember;
use crate::metrics::{calls, changes, health};

/// Returns the text of `/metrics`. It takes about a millisecond and only briefly holds locks that
/// writes need.
pub(crate) fn render(member: &LocalMember) -> String {
    let mut families = Families::default();
    let calls: Vec<_> = member
        .metrics
        .shards
        .iter()
        .map(|shard| shard.calls.clone())
        .collect();
    calls::collect(&calls, &mut families);
    server::collect(member, &calls, &mut families);
    store::collect(member, &calls, &mut families);
    lease::collect(member.metrics.lessor.metrics(), &mut families);
    network::collect(member, &mut families);
    handshakes::collect(&member.handshake_queue, &mut families);
    let clients = member.certificates.of_clients.by_user(&member.revocations);
    certificates::collect_clients(&clients, &mut families);
    certificates::collect(
        &member.certificates.in_use(),
        &member.certificates.reloads(),
        &member.revocations,
        &mut families,
    );
    health::collect(&member.metrics.health, &mut families);
    queues::collect(member, &mut families);
    memory::collect(member, &mut families);
    backlog::collect(member, &mut families);
    disks::collect(member, &mut families);
    changes::collect(
        &member.metrics.changes,
        member.consensus.tail_lags(),
        &mut families,
    );
    standby::collect(member, &mut families);
    process::collect(&mut families);
    families.text()
}
