//! Decides when streams and waiting calls end that would otherwise run for ever. `auth/access.rs`
//! ends those whose caller has lost access.
//!
//! Some libraries never resume a watch, and the others resume a quiet one at a revision that may be
//! compacted. So a stream outlasts a fault unless it has asked for a leader, or the member evicts
//! its clients. A stale member may keep it too: events and revocations come in the log's order.

use futures::future::OptionFuture;
use keystead_raft::{Condition, Withdrawal};
use keystead_state::Refusal;

use super::local_member::LocalMember;
use super::serving::State;
use crate::error::{Code, GrpcStatus};
use crate::net::Reception;
use crate::net::grpc::Metadata;

impl LocalMember {
    /// Waits until a stream of any kind must end, and returns the status to end it with.
    pub(crate) async fn stream_end(&self, metadata: &Metadata) -> GrpcStatus {
        let mut stopping = self.stopping.clone();
        let drained = metadata.departure.as_ref().map(|it| it.stream_end());
        let refusal = tokio::select! {
            _ = stopping.wait_for(|stopping| *stopping) => Refusal::Stopped,
            Some(()) = OptionFuture::from(drained) => Refusal::Stopped,
            () = self.until_health(|| self.consensus.stale() == Some(Condition::Damaged)) => Refusal::Behind,
        };
        refusal.into()
    }

    /// Like [`stream_end`](Self::stream_end), for a watch or an observer.
    pub(crate) async fn events_end(&self, metadata: &Metadata) -> GrpcStatus {
        let needs_leader = metadata.require_leader || self.config.prefer_failover;
        tokio::select! {
            biased;
            status = self.stream_end(metadata) => status,
            status = self.sent_away(metadata, || self.is_leaderless()), if needs_leader => status,
            refusal = self.behind(metadata) => refusal.into(),
            status = self.site_outdated(), if metadata.require_leader => status,
        }
    }

    /// Returns when another site may have newer events.
    async fn site_outdated(&self) -> GrpcStatus {
        let mut events = self.site_events.subscribe();
        loop {
            let mut states = self.states().into_iter().flatten();
            if let Some(status) = states.find_map(State::site_refusal) {
                return status;
            }
            // `self` holds the sender.
            events.changed().await.ok();
        }
    }

    /// Returns at the first round of GOAWAY in which the member has no leader or has withdrawn, and
    /// the stream `may_end`. GOAWAY itself moves only new calls.
    pub(crate) async fn sent_away(
        &self,
        metadata: &Metadata,
        may_end: impl Fn() -> bool,
    ) -> GrpcStatus {
        let mut reception = self.reception.subscribe();
        loop {
            Reception::next_round(&mut reception).await;
            let text = "etcdserver: the member has lost its leader";
            return match self.is_leaderless() {
                _ if !may_end() => continue,
                true if metadata.require_leader => Refusal::NoLeader.into(),
                _ if self.consensus.withdrawn().is_some() => Refusal::Behind.into(),
                // After etcd's own text, clients give up a watch instead of resuming it.
                true => GrpcStatus::new(Code::Unavailable, text.to_owned()),
                false => continue,
            };
        }
    }

    /// Returns when a client that waits for events must use another member. To that client, this
    /// one would look like a cluster without writes.
    pub(crate) async fn behind(&self, metadata: &Metadata) -> Refusal {
        let ends = |state| match state {
            State::Evicting(_) | State::Stale(Condition::Damaged) => true,
            State::Withdrawn(_) => {
                metadata.require_leader && self.consensus.withdrawal() >= Some(Withdrawal::Lagging)
            }
            _ => false,
        };
        self.until_health(|| self.states().into_iter().flatten().any(ends))
            .await;
        metadata.note_stranded();
        Refusal::Behind
    }
}
