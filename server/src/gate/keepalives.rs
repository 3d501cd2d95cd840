//! Moves keepalive streams away from a member that has no leader or has withdrawn.
//!
//! Unlike a watch, such a stream cannot wait: its leases may expire at another member's leader.

use std::cell::Cell;

use tokio::time::Instant;

use crate::error::GrpcStatus;
use crate::member::local_member::LocalMember;
use crate::net::Library;
use crate::net::grpc::Metadata;

/// How the renewals of one stream fare.
#[derive(Default)]
pub(crate) struct KeepaliveStream {
    has_renewed: Cell<bool>,
    renewing_since: Cell<Option<Instant>>,
}

impl KeepaliveStream {
    pub(crate) fn begin_renewals(&self, now: Instant) {
        self.renewing_since.set(Some(now));
    }

    pub(crate) fn end_renewals(&self) {
        self.renewing_since.set(None);
        self.has_renewed.set(true);
    }

    /// Waits until the stream must move, and returns the status to end it with.
    pub(crate) async fn sent_away(&self, member: &LocalMember, metadata: &Metadata) -> GrpcStatus {
        let status = member
            .sent_away(metadata, || self.may_end(member, metadata))
            .await;
        if !member.is_leaderless() {
            metadata.note_stranded();
        }
        status
    }

    fn may_end(&self, member: &LocalMember, metadata: &Metadata) -> bool {
        // clientv3 logs in for each new stream, which a withdrawn member may be unable to serve.
        if metadata.library == Library::Clientv3
            && metadata.token.is_some()
            && !member.is_leaderless()
        {
            let limit = member.config.consensus.election_timeout;
            return self
                .renewing_since
                .get()
                .is_some_and(|it| it.elapsed() > limit);
        }
        // Some libraries open a stream for each renewal. It waits like any other call.
        self.has_renewed.get() || metadata.require_leader || member.config.prefer_failover
    }
}
