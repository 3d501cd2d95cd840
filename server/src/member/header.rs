//! Fills all response headers. No other file writes a cluster id, a member id or a term into a
//! message.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use keystead_proto::etcdserverpb::ResponseHeader;

/// The ids and the term in the response headers of this member.
pub struct Headers {
    cluster_id: AtomicU64,
    member_id: u64,
    raft_term: AtomicU64,
    is_primary: AtomicBool,
}

impl Headers {
    pub fn new(cluster_id: u64, member_id: u64) -> Self {
        Self {
            cluster_id: AtomicU64::new(cluster_id),
            member_id,
            raft_term: AtomicU64::new(0),
            is_primary: AtomicBool::new(true),
        }
    }

    /// This member's id.
    pub fn member_id(&self) -> u64 {
        self.member_id
    }

    /// Sets the cluster id of all further headers. A standby has that of its source, also after its
    /// promotion.
    pub fn set_cluster_id(&self, cluster_id: u64) {
        self.cluster_id.store(cluster_id, Ordering::Relaxed);
    }

    /// Sets the term of all further headers.
    pub fn set_term(&self, term: u64) {
        self.raft_term.store(term, Ordering::Relaxed);
    }

    /// Only the headers of a primary have a term. Clients such as Patroni remember the highest term
    /// of a cluster id, so a standby's own term could make them reject all responses of its source.
    pub fn set_primary(&self, is_primary: bool) {
        self.is_primary.store(is_primary, Ordering::Relaxed);
    }

    /// Creates a header with `revision`.
    pub fn at(&self, revision: i64) -> ResponseHeader {
        ResponseHeader {
            cluster_id: self.cluster_id.load(Ordering::Relaxed),
            member_id: self.member_id,
            revision,
            raft_term: match self.is_primary.load(Ordering::Relaxed) {
                true => self.raft_term.load(Ordering::Relaxed),
                false => 0,
            },
        }
    }

    /// Adds the ids and the term to a header that contains only its revision.
    pub fn complete(&self, header: &mut Option<ResponseHeader>) {
        let revision = header.map_or(0, |header| header.revision);
        *header = Some(self.at(revision));
    }
}
