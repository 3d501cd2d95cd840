//! Terminates streams that would otherwise run for ever: when the member stops, when their user is
//! deleted, when the member falls behind, or when the leader is missing and the client requires one.

use std::sync::Arc;

use keystead_state::Refusal;

use super::local_member::LocalMember;
use crate::error::GrpcStatus;
use crate::net::grpc::Metadata;

/// Streams end after this many election timeouts without a leader, as in etcd.
const LEADERLESS_ELECTIONS: u32 = 3;

impl LocalMember {
    /// Waits until a stream must end, and returns the status to end it with.
    pub(crate) async fn stream_end(&self, metadata: &Metadata) -> GrpcStatus {
        let mut stopping = self.stopping.clone();
        let mut leaderless = self.leaderless.subscribe();
        let refusal = tokio::select! {
            _ = stopping.wait_for(|stopping| *stopping) => Refusal::Stopped,
            () = self.shedding.turn_of(metadata.address) => Refusal::Stopped,
            _ = leaderless.changed(), if metadata.require_leader => Refusal::NoLeader,
            refusal = self.user_deleted(metadata) => refusal,
        };
        refusal.into()
    }

    /// Returns when the member lags or has withdrawn. To a client that waits for events, it would
    /// look like a cluster without writes.
    pub(crate) async fn behind(&self) -> Refusal {
        // It cannot fail, because the member holds the sender.
        self.consensus
            .health()
            .wait_for(|it| it.closes_streams)
            .await
            .ok();
        Refusal::Behind
    }

    /// Returns when the member next falls behind.
    pub(crate) async fn falls_behind(&self) -> Refusal {
        self.consensus
            .health()
            .wait_for(|it| !it.closes_streams)
            .await
            .ok();
        self.behind().await
    }
}

/// Notifies [`LocalMember::leaderless`]. Runs until it is dropped.
pub(crate) async fn monitor_leader(member: Arc<LocalMember>) {
    let election_timeout = member.config.consensus.election_timeout;
    let mut missed = 0;
    loop {
        member.consensus.cadence().tick(election_timeout).await;
        let has_leader = member.consensus.status().leader != 0;
        missed = if has_leader { 0 } else { missed + 1 };
        if missed == LEADERLESS_ELECTIONS {
            member.leaderless.send_replace(());
            missed = 0;
        }
    }
}
