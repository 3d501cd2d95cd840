//! Slows writers down while the queue of proposals is full.
//!
//! A call that writes waits here before its message is read. HTTP/2's flow control then stops its client, so the waiting requests
//! of a connection take at most its window. Calls are admitted in the order of their arrival, and none is refused.

use std::future::poll_fn;
use std::time::Duration;

use keystead_raft::{Consensus, Urgency};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{Instant, timeout};

use crate::error::GrpcStatus;
use crate::net::Call;

/// The calls of one shard that wait for room. Deletions and the like do not wait behind puts.
pub(super) struct Admission {
    consensus: Consensus,
    bulk: Semaphore,
    normal: Semaphore,
}

impl Admission {
    pub(super) fn new(consensus: Consensus) -> Self {
        Self {
            consensus,
            bulk: Semaphore::new(1),
            normal: Semaphore::new(1),
        }
    }

    /// Returns the call's urgency if it must wait.
    pub(super) fn must_wait(&self, call: &Call) -> Option<Urgency> {
        let is_open = |urgency| {
            self.consensus.has_room(urgency) && self.turn(urgency).available_permits() > 0
        };
        if is_open(Urgency::Bulk) && is_open(Urgency::Normal) {
            return None;
        }
        urgency(call.path()).filter(|urgency| !is_open(*urgency))
    }

    /// Waits for the call's turn, and subtracts that time from its timeout. The next call waits until the permit is dropped.
    ///
    /// # Errors
    /// CANCELLED or DEADLINE_EXCEEDED when the client stops waiting.
    pub(super) async fn wait(
        &self,
        call: &mut Call,
        urgency: Urgency,
    ) -> Result<SemaphorePermit<'_>, GrpcStatus> {
        let (arrived, limit) = (Instant::now(), call.metadata.timeout);
        let turn = async {
            let permit = self.turn(urgency).acquire().await;
            self.consensus.room(urgency).await;
            permit.expect("the semaphore is never closed")
        };
        let permit = tokio::select! {
            biased;
            _ = poll_fn(|cx| call.poll_closed(cx)) => return Err(GrpcStatus::cancelled()),
            permit = timeout(limit.unwrap_or(Duration::MAX), turn) => permit,
        };
        call.metadata.timeout = limit.map(|limit| limit.saturating_sub(arrived.elapsed()));
        permit.map_err(|_| GrpcStatus::deadline_exceeded())
    }

    fn turn(&self, urgency: Urgency) -> &Semaphore {
        match urgency {
            Urgency::Bulk => &self.bulk,
            Urgency::Normal | Urgency::Essential => &self.normal,
        }
    }
}

/// The urgency of the records that a method may propose. `None` if it proposes none.
fn urgency(path: &str) -> Option<Urgency> {
    match path.rsplit_once('/')? {
        (_, "Put" | "Txn" | "Lock" | "Campaign" | "Proclaim") => Some(Urgency::Bulk),
        (_, "DeleteRange" | "Compact" | "LeaseGrant" | "LeaseRevoke" | "Unlock" | "Resign")
        | (_, "Alarm" | "Downgrade")
        | ("/etcdserverpb.Auth", _) => Some(Urgency::Normal),
        _ => None,
    }
}
