//! Slows writers down while the queue of proposals is full.
//!
//! The message of a call that writes is read only while the queue has room. Otherwise HTTP/2's flow control stops its client.
//! Calls take turns in the order of their arrival, and none is refused.

use std::future::poll_fn;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use keystead_raft::{Consensus, Urgency};
use keystead_state::{nesting, txn};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{Instant, timeout};

use super::routes::Route;
use crate::error::GrpcStatus;
use crate::net::Call;
use crate::rpc::KvOperation;

/// A transaction up to this size is read without room, to see whether it writes. Each stream costs about a kilobyte anyway.
const PEEK_BYTES: usize = 4 << 10;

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

    /// Returns the call's urgency if it must wait, for room or for the rest of its message.
    pub(super) fn must_wait(&self, route: &Route, call: &mut Call) -> Option<Urgency> {
        let urgency = route.urgency?;
        let mut unregistered = Context::from_waker(Waker::noop());
        let is_ready = self.consensus.has_room(urgency)
            && self.turn(urgency).available_permits() > 0
            && call.poll_message(&mut unregistered).is_ready();
        (!is_ready).then_some(urgency)
    }

    /// Reads the call's message, and subtracts that time from its timeout. The next call waits until the permit is dropped.
    ///
    /// # Errors
    /// CANCELLED or DEADLINE_EXCEEDED when the client stops waiting.
    pub(super) async fn wait(
        &self,
        route: &Route,
        call: &mut Call,
        urgency: Urgency,
    ) -> Result<Option<SemaphorePermit<'_>>, GrpcStatus> {
        let (arrived, limit) = (Instant::now(), call.metadata.timeout);
        let read = timeout(
            limit.unwrap_or(Duration::MAX),
            self.read(route, call, urgency),
        )
        .await;
        call.metadata.timeout = limit.map(|limit| limit.saturating_sub(arrived.elapsed()));
        read.map_err(|_| GrpcStatus::deadline_exceeded())?
    }

    /// A call gives up its turn while it waits for more of its message, so a slow client delays no other.
    async fn read(
        &self,
        route: &Route,
        call: &mut Call,
        urgency: Urgency,
    ) -> Result<Option<SemaphorePermit<'_>>, GrpcStatus> {
        if only_reads(route, call).await {
            call.room_for_answer().await;
            return Ok(None);
        }
        loop {
            call.room_for_answer().await;
            let permit = tokio::select! {
                biased;
                _ = poll_fn(|cx| call.poll_closed(cx)) => return Err(GrpcStatus::cancelled()),
                permit = self.next_turn(urgency) => permit,
            };
            if poll_fn(|cx| Poll::Ready(call.poll_message(cx)))
                .await
                .is_ready()
            {
                return Ok(Some(permit));
            }
            drop(permit);
            // The stream wakes this task when more has arrived.
            futures::pending!();
        }
    }

    async fn next_turn(&self, urgency: Urgency) -> SemaphorePermit<'_> {
        let permit = self.turn(urgency).acquire().await;
        self.consensus.room(urgency).await;
        permit.expect("the semaphore is never closed")
    }

    fn turn(&self, urgency: Urgency) -> &Semaphore {
        match urgency {
            Urgency::Bulk => &self.bulk,
            Urgency::Normal | Urgency::Essential => &self.normal,
        }
    }
}

/// Whether the call is a short transaction without writes, which needs no turn.
async fn only_reads(route: &Route, call: &mut Call) -> bool {
    if route.rpc.operation != Some(KvOperation::Txn) {
        return false;
    }
    let message = call.peek(PEEK_BYTES).await;
    let request = message.and_then(|message| nesting::decode_txn(&message).ok());
    request.is_some_and(|request| txn::is_read_only(&request))
}
