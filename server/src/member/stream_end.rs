//! Terminates streams that would otherwise run for ever: when the member stops, when their user is
//! deleted, or when the member falls behind or sends its clients away.

use futures::future::OptionFuture;
use keystead_state::Refusal;

use super::local_member::LocalMember;
use crate::error::{Code, GrpcStatus};
use crate::net::Reception;
use crate::net::grpc::Metadata;

impl LocalMember {
    /// Waits until a stream must end, and returns the status to end it with.
    pub(crate) async fn stream_end(&self, metadata: &Metadata) -> GrpcStatus {
        let mut stopping = self.stopping.clone();
        let drained = metadata.departure.as_ref().map(|it| it.stream_end());
        let refusal = tokio::select! {
            _ = stopping.wait_for(|stopping| *stopping) => Refusal::Stopped,
            Some(()) = OptionFuture::from(drained) => Refusal::Stopped,
            status = self.sent_away(metadata) => return status,
            refusal = self.user_deleted(metadata) => refusal,
        };
        refusal.into()
    }

    /// GOAWAY moves only new calls, so the streams of a member that is cut off must end with it.
    async fn sent_away(&self, metadata: &Metadata) -> GrpcStatus {
        let mut reception = self.reception.subscribe();
        loop {
            Reception::next_round(&mut reception).await;
            let text = "etcdserver: the member has lost its leader";
            return match self.is_leaderless() {
                true if metadata.require_leader => Refusal::NoLeader.into(),
                _ if self.consensus.withdrawn().is_some() => Refusal::Behind.into(),
                // After etcd's own text, clients give up a watch instead of resuming it.
                true => GrpcStatus::new(Code::Unavailable, text.to_owned()),
                false => continue,
            };
        }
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
