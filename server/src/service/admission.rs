//! Slows writers down while the queue of proposals is full, or a full store is being compacted.
//!
//! A call that writes waits with its message, which counts in the memory budget. When that is used
//! up, HTTP/2's flow control stops the clients of large writes. Calls take turns in the order of
//! their arrival, but small ones do not wait behind large ones.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Waker};
use std::time::Duration;

use keystead_raft::Priority;
use keystead_state::{Refusal, nesting, quota, txn};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{Instant, timeout, timeout_at};

use super::routes::Route;
use crate::error::GrpcStatus;
use crate::member::local_member::LocalMember;
use crate::net::Call;
use crate::rpc::KvOperation;

/// A transaction up to this size is decoded before its turn, to see whether it writes.
const PEEK_BYTES: usize = 4 << 10;

/// The calls of one shard that wait for room. Deletions and the like do not wait behind puts.
pub(super) struct Admission {
    member: Arc<LocalMember>,
    large: Semaphore,
    bulk: Semaphore,
    normal: Semaphore,
}

impl Admission {
    pub(super) fn new(member: Arc<LocalMember>) -> Self {
        Self {
            member,
            large: Semaphore::new(1),
            bulk: Semaphore::new(1),
            normal: Semaphore::new(1),
        }
    }

    /// Returns the call's priority if it must wait, for room or for the rest of its message.
    pub(super) fn must_wait(&self, route: &Route, call: &mut Call) -> Option<Priority> {
        let priority = route.priority?;
        let mut unregistered = Context::from_waker(Waker::noop());
        let is_ready =
            call.poll_message(&mut unregistered).is_ready() && self.is_free(call, priority);
        (!is_ready).then_some(priority)
    }

    /// Reads the call's message, and subtracts that time from its timeout. The next call waits
    /// until the permit is dropped.
    ///
    /// # Errors
    /// CANCELLED or DEADLINE_EXCEEDED when the client stops waiting, and the server's timeout if a
    /// compaction takes too long to make space.
    pub(super) async fn wait(
        &self,
        route: &Route,
        call: &mut Call,
        priority: Priority,
    ) -> Result<Option<SemaphorePermit<'_>>, GrpcStatus> {
        let (arrived, limit) = (Instant::now(), call.metadata.timeout);
        let read = timeout(
            limit.unwrap_or(Duration::MAX),
            self.read(route, call, priority),
        )
        .await;
        call.metadata.timeout = limit.map(|limit| limit.saturating_sub(arrived.elapsed()));
        read.map_err(|_| GrpcStatus::deadline_exceeded())?
    }

    /// A call takes its turn only when its message is complete, so a slow client delays no other.
    async fn read(
        &self,
        route: &Route,
        call: &mut Call,
        priority: Priority,
    ) -> Result<Option<SemaphorePermit<'_>>, GrpcStatus> {
        poll_fn(|cx| call.poll_message(cx)).await;
        let Some(bytes) = call.message().map(|message| message.len()) else {
            // The method refuses the call.
            return Ok(None);
        };
        call.room_for_response().await?;
        if only_reads(route, call) {
            return Ok(None);
        }
        let is_counted = self.is_large(call) || self.is_free(call, priority);
        let _place = (!is_counted)
            .then(|| self.member.budget.place_for_small(bytes))
            .transpose()?;
        let turn = self.turn(call, priority);
        let cost = space_cost(call, priority);
        let deadline = Instant::now() + self.member.config.request_timeout();
        let next_turn = async {
            let permit = turn.acquire().await;
            let space = timeout_at(deadline, self.member.space_for(cost)).await;
            space.map_err(|_| Refusal::Timeout)?;
            self.member.consensus.room(priority).await;
            Ok::<_, GrpcStatus>(Some(permit.expect("the semaphore is never closed")))
        };
        tokio::select! {
            biased;
            _ = poll_fn(|cx| call.poll_closed(cx)) => Err(GrpcStatus::cancelled()),
            permit = next_turn => permit,
        }
    }

    fn is_free(&self, call: &Call, priority: Priority) -> bool {
        self.member.consensus.has_room(priority)
            && self.turn(call, priority).available_permits() > 0
            && !self.member.must_wait_for_space(space_cost(call, priority))
    }

    fn is_large(&self, call: &Call) -> bool {
        let small_bytes = self.member.budget.small_request_bytes();
        call.message().is_some_and(|it| it.len() > small_bytes)
    }

    fn turn(&self, call: &Call, priority: Priority) -> &Semaphore {
        match priority {
            Priority::Bulk if self.is_large(call) => &self.large,
            Priority::Bulk => &self.bulk,
            Priority::Normal | Priority::Essential => &self.normal,
        }
    }
}

/// About how much of the quota a call needs, judged without decoding it.
fn space_cost(call: &Call, priority: Priority) -> u64 {
    match (priority, call.message()) {
        (Priority::Bulk, Some(message)) => quota::KEY_OVERHEAD_BYTES + message.len() as u64,
        _ => 0,
    }
}

/// Whether the call is a short transaction without writes, which needs no turn.
fn only_reads(route: &Route, call: &Call) -> bool {
    if route.rpc.operation != Some(KvOperation::Txn) {
        return false;
    }
    let message = call.message().filter(|it| it.len() <= PEEK_BYTES);
    let request = message.and_then(|message| nesting::decode_txn(message).ok());
    request.is_some_and(|request| txn::is_read_only(&request))
}
