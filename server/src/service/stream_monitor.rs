//! Terminates streams that would otherwise run for ever: when the member stops, when their user is deleted, or
//! when the leader is missing and the client requires one. One task per shard monitors the leader for all streams.

use std::rc::Rc;
use std::sync::Arc;

use keystead_state::Refusal;
use tokio::sync::watch;
use tokio::time::MissedTickBehavior;

use crate::error::GrpcStatus;
use crate::member::local_member::LocalMember;
use crate::net::grpc::Metadata;
use crate::threads::task::spawn_local;

/// Streams end after this many election timeouts without a leader, as in etcd.
const LEADERLESS_ELECTIONS: u32 = 3;

/// Tells the streams of a shard when to end.
pub(super) struct StreamMonitor {
    member: Arc<LocalMember>,
    /// Notified each time the leader has been missing for that long.
    leaderless: watch::Sender<()>,
}

impl StreamMonitor {
    /// Starts the monitoring task. It runs as long as the shard's runtime.
    pub(super) fn start(member: Arc<LocalMember>) -> Rc<Self> {
        let stream_monitor = Rc::new(Self {
            member: member.clone(),
            leaderless: watch::Sender::new(()),
        });
        spawn_local(stream_monitor.clone().monitor(member));
        stream_monitor
    }

    /// Waits until a stream must end, and returns the status to end it with.
    pub(super) async fn ended(&self, metadata: &Metadata) -> GrpcStatus {
        let mut stopping = self.member.stopping.clone();
        let mut leaderless = self.leaderless.subscribe();
        let refusal = tokio::select! {
            _ = stopping.wait_for(|stopping| *stopping) => Refusal::Stopped,
            _ = leaderless.changed(), if metadata.require_leader => Refusal::NoLeader,
            refusal = self.member.user_deleted(metadata) => refusal,
        };
        refusal.into()
    }

    async fn monitor(self: Rc<Self>, member: Arc<LocalMember>) {
        let mut elections = tokio::time::interval(member.config.consensus.election_timeout);
        elections.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut missed = 0;
        loop {
            elections.tick().await;
            missed = if member.consensus.status().leader == 0 {
                missed + 1
            } else {
                0
            };
            if missed == LEADERLESS_ELECTIONS {
                self.leaderless.send_replace(());
                missed = 0;
            }
        }
    }
}
