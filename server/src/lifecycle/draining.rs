//! The first part of a planned stop: the member hands its leadership and its clients to the others.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::member::local_member::LocalMember;
use crate::net::TIME_FOR_TURNS;

/// How soon the drain ends when the other members stop too.
const QUORUM_CHECK: Duration = Duration::from_millis(100);

pub(super) async fn run(member: &LocalMember, interrupted: impl Future) {
    let (consensus, limit) = (&member.consensus, member.config.drain_timeout);
    consensus.announce_stop();
    let clients = member.drain.remaining();
    if clients == 0 || limit.is_zero() || !consensus.has_other_quorum() {
        return;
    }

    tracing::info!(clients, ?limit, "moving clients to other members");
    let began = Instant::now();
    let moved = async {
        consensus.transfer_leadership().await;
        member.drain.run(began + limit).await;
    };
    let nowhere_to_go = async {
        while consensus.has_other_quorum() {
            sleep(QUORUM_CHECK).await;
        }
    };
    tokio::select! {
        () = moved => {}
        () = nowhere_to_go => {}
        _ = interrupted => {}
    }
    let (remaining, took) = (member.drain.remaining(), began.elapsed());
    tracing::info!(remaining, ?took, "finished moving clients");
    if took >= limit.mul_f64(TIME_FOR_TURNS) {
        tracing::warn!(
            ?limit,
            "clients had too little time to move: raise --drain-timeout"
        );
    }
}
