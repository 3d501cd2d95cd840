//! Moves keepalive streams away from a member that has no leader or has withdrawn.
//!
//! Unlike a watch, such a stream cannot wait: its leases may expire at another member's leader.

use std::cell::Cell;
use std::time::Duration;

use tokio::time::Instant;

use crate::error::GrpcStatus;
use crate::member::local_member::LocalMember;
use crate::net::Library;
use crate::net::grpc::Metadata;

/// clientv3 opens a new stream after 500 ms, at its next endpoint. If it is back within this time,
/// it has no other, and only a new connection can lead it through a proxy to another member.
const GO_RETURN: Duration = Duration::from_millis(900);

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
        match member.is_leaderless() {
            true => note_missing_leader(metadata),
            false => metadata.note_stranded(),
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

/// Notes that a client cannot renew here. Perhaps no member has a leader, so its connection is
/// replaced only if it would not try another member by itself.
pub(super) fn note_missing_leader(metadata: &Metadata) {
    let is_stranded = match (metadata.library, &metadata.departure) {
        (Library::Keystead, _) | (_, None) => false,
        (Library::Clientv3, Some(departure)) => departure.fails_again_within(GO_RETURN),
        _ => true,
    };
    if is_stranded {
        metadata.note_stranded();
    }
}
