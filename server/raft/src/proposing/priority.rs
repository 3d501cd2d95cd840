//! Which records may enter the log while the flusher is behind. The others wait in the proposal
//! queue.

use keystead_proto::internal::{Record, RecordKind};

/// How long a record is still admitted as more and more data waits for a flush.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Priority {
    /// Puts, transactions and a source's changes, which cause the backlog. They wait first.
    Bulk,
    /// Deletions, compactions, leases and all other requests of clients.
    Normal,
    /// Alarms and the leader's own decisions. They are few and small, and a full disk must not hold
    /// them back.
    Essential,
}

impl Priority {
    pub(crate) fn of(record: &Record) -> Self {
        match record.kind() {
            RecordKind::Put | RecordKind::Txn | RecordKind::Follow => Self::Bulk,
            RecordKind::Alarm => Self::Essential,
            _ if record.own => Self::Essential,
            _ => Self::Normal,
        }
    }

    /// The least priority that may enter the log while `unflushed_bytes` wait for a flush. The last
    /// quarter of the limit is kept free of bulk.
    pub(crate) fn least_admitted(unflushed_bytes: u64, limit_bytes: u64) -> Self {
        if unflushed_bytes > limit_bytes {
            Self::Essential
        } else if unflushed_bytes > limit_bytes - limit_bytes / 4 {
            Self::Normal
        } else {
            Self::Bulk
        }
    }
}
