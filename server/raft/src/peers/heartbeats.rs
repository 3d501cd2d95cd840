//! The leader's heartbeats to one member. They leave at their interval, however long their
//! responses take.
//!
//! openraft sends a heartbeat only after the previous one has returned, and refuses writes unless a
//! quorum has acknowledged one that was *sent* recently. A distant or congested link would then
//! stop all writes. So several heartbeats are in flight here, and openraft gets any response as
//! that to its latest one.
//!
//! Its times of acknowledgement therefore measure silence, and do not prove leadership. Reads ask
//! the voters themselves, and renewals use the true times in `member_state/confirmations.rs`.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use keystead_proto::peer::{peer_request, peer_response};
use openraft::raft::{AppendEntriesRequest, AppendError};
use tokio::time::{Instant, timeout, timeout_at};

use super::translate::{self, AppendResult};
use super::{PeerConnections, Shared};
use crate::types::type_config::TypeConfig;

/// A heartbeat is forgotten after this many election timeouts, which bounds those to a member whose
/// disk hangs.
const FORGOTTEN_AFTER: u32 = 10;
/// The shortest time between two warnings about late heartbeats to one member. The metric counts
/// all of them.
const LATE_WARNING_INTERVAL: Duration = Duration::from_secs(10);
/// How many heartbeats give one sample of the round-trip time: a second's worth with the default
/// interval.
const HEARTBEATS_PER_SAMPLE: u64 = 10;

/// Yields when the heartbeat was sent and its response, unless it fails.
type Heartbeat = Pin<Box<dyn Future<Output = Option<(Instant, AppendResult)>> + Send + Sync>>;

/// The heartbeats to one member in one term.
pub(super) struct Heartbeats {
    shared: Arc<Shared>,
    target: u64,
    in_flight: FuturesUnordered<Heartbeat>,
    /// When the previous call of `send` returned with a response; `None` if it had none.
    last_response: Option<Instant>,
    last_late_warning: Option<Instant>,
    responses: u64,
    /// The shortest round trip since the last sample.
    shortest_round_trip: Duration,
}

impl Heartbeats {
    pub(super) fn new(shared: Arc<Shared>, target: u64) -> Self {
        Self {
            shared,
            target,
            in_flight: FuturesUnordered::new(),
            last_response: None,
            last_late_warning: None,
            responses: 0,
            shortest_round_trip: Duration::MAX,
        }
    }

    /// Sends a heartbeat, and collects responses until none is missing or the next heartbeat is
    /// due. Returns `None` if none came.
    pub(super) async fn send(
        &mut self,
        connections: Arc<PeerConnections>,
        request: &AppendEntriesRequest<TypeConfig>,
    ) -> Option<AppendResult> {
        let now = Instant::now();
        self.check_delay(now);
        let heartbeat = peer_request::Body::AppendEntries(translate::append_request(request));
        let limit = FORGOTTEN_AFTER * self.shared.timing.election;
        self.in_flight.push(Box::pin(async move {
            match timeout(limit, connections.calls.call(heartbeat)).await {
                Ok(Ok(peer_response::Body::AppendEntries(it))) => {
                    Some((now, translate::parse_append_response(&it).ok()?))
                }
                _ => None,
            }
        }));

        let next_due = now + self.shared.timing.heartbeat;
        let mut result = None;
        while let Ok(Some(ended)) = timeout_at(next_due, self.in_flight.next()).await {
            let Some((sent, response)) = ended else {
                continue;
            };
            self.note_round_trip(sent.elapsed());
            match response {
                Ok(_) => {
                    let confirmations = &self.shared.member_state.confirmations;
                    confirmations.record(self.target, request.vote.leader_id.term, sent);
                    result = Some(Ok(request.prev_log_id));
                }
                Err(AppendError::HigherVote(_)) => return Some(response),
                // openraft attributes a conflict to the log id of its latest heartbeat.
                Err(AppendError::Conflict { log_id, .. })
                    if Some(log_id) != request.prev_log_id => {}
                Err(AppendError::Conflict { .. }) => {
                    tracing::warn!(
                        peer = format!("{:016x}", self.target),
                        "a member has lost log entries that it had acknowledged; if it runs on an older copy of its data, replace it"
                    );
                    return Some(response);
                }
            }
        }
        self.last_response = result.is_some().then(Instant::now);
        result
    }

    /// Logs etcd's warning if this leader sends a heartbeat too late. openraft sends none while
    /// `send` waits, so only the time since the response counts: a silent member or link says
    /// nothing about this leader.
    fn check_delay(&mut self, now: Instant) {
        let shared = &self.shared;
        let interval = shared.timing.heartbeat;
        let since = self.last_response.take().map(|last| now - last);
        let Some(exceeded) = since.and_then(|since| since.checked_sub(2 * interval)) else {
            return;
        };
        shared.member_state.metrics.late_heartbeats.add(1);
        let warned = self.last_late_warning;
        if warned.is_none_or(|last| now - last >= LATE_WARNING_INTERVAL) {
            self.last_late_warning = Some(now);
            tracing::warn!(
                to = format!("{:x}", self.target),
                "heartbeat-interval" = ?interval,
                "expected-duration" = ?(2 * interval),
                "exceeded-duration" = ?exceeded,
                "leader failed to send out heartbeat on time; took too long, leader is overloaded likely from slow disk"
            );
        }
    }

    /// Samples the shortest of several round trips. Under load most heartbeats wait for a core
    /// thread, and etcd's alert on this metric is about the network.
    fn note_round_trip(&mut self, took: Duration) {
        self.shortest_round_trip = self.shortest_round_trip.min(took);
        if self.responses.is_multiple_of(HEARTBEATS_PER_SAMPLE) {
            let shortest = std::mem::replace(&mut self.shortest_round_trip, Duration::MAX);
            let metrics = self.shared.member_state.metrics.peer(self.target);
            metrics.round_trips.observe_duration(shortest);
        }
        self.responses += 1;
    }
}
