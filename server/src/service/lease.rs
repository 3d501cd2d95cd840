//! The Lease service. Grant and Revoke go through the log. The lessor serves TimeToLive and
//! Leases. KeepAlive is a long stream of renewals, which need neither the log nor the store.

use std::future::poll_fn;
use std::hash::{BuildHasher, RandomState};
use std::rc::Rc;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt as _, stream};
use keystead_proto::etcdserverpb::{
    LeaseGrantRequest, LeaseKeepAliveRequest, LeaseKeepAliveResponse, LeaseLeasesRequest,
    LeaseLeasesResponse, LeaseRevokeRequest, LeaseStatus, LeaseTimeToLiveRequest,
    LeaseTimeToLiveResponse,
};
use keystead_proto::internal::{Record, RecordKind};
use keystead_raft::Urgency;
use keystead_state::{Auth, Refusal, ResponseBudget, check};
use prost::Message;
use tokio::time::Instant;

use super::store_reads::StoreReads;
use super::{decode, decode_in_stream, identify};
use crate::auth::Caller;
use crate::cluster::renewals::Renewals;
use crate::error::GrpcStatus;
use crate::gate::keepalive_reports::{report_delayed, report_refused};
use crate::gate::keepalives::KeepaliveStream;
use crate::lease::{Lessor, Renewal};
use crate::member::auth::access::Access;
use crate::member::cluster_role::RoleMonitor;
use crate::member::local_member::LocalMember;
use crate::member::proposals::Proposals;
use crate::member::serving::Needs;
use crate::net::grpc::{Incoming, Metadata, Outgoing, framed};
use crate::net::{Call, Responder};
use crate::threads::task::spawn_local;
use crate::top::RenewedLeases;

/// How much of the storage quota a lease uses, as in etcd.
const LEASE_COST_BYTES: u64 = 64;

/// The most responses to renewals that are queued before the connection must take them.
const MAX_UNSENT_RESPONSES: usize = 1024;

/// The renewals of one stream that run concurrently. Each may wait for the leader, or for a log
/// entry that clears a checkpoint.
const CONCURRENT_RENEWALS: usize = 32;

/// A client that pauses this long between renewals sends them by a timer, long before the deadline.
const ROUTINE_PAUSE: Duration = Duration::from_millis(100);

/// The Lease service of one shard.
#[derive(Clone)]
pub(super) struct Lease {
    member: Arc<LocalMember>,
    lessor: Arc<Lessor>,
    renewals: Renewals,
    proposals: Rc<Proposals>,
    store_reads: Rc<StoreReads>,
}

impl Lease {
    pub(super) fn new(
        member: Arc<LocalMember>,
        lessor: Arc<Lessor>,
        proposals: Rc<Proposals>,
    ) -> Self {
        let limit = member.config.request_timeout();
        let renewals = Renewals::new(member.consensus.clone(), lessor.clone(), limit);
        Self {
            store_reads: StoreReads::new(member.clone()),
            member,
            lessor,
            renewals,
            proposals,
        }
    }

    pub(super) fn grant(&self, call: Call) {
        self.write(call, |lease, message| {
            let request = decode(&message)?;
            lease.member.admit_cost(LEASE_COST_BYTES)?;
            Ok(grant_record(&lease.member, request)?)
        });
    }

    pub(super) fn revoke(&self, call: Call) {
        self.write(call, |lease, message| {
            decode::<LeaseRevokeRequest>(&message)?;
            Ok(lease.member.record(RecordKind::LeaseRevoke, message)?)
        });
    }

    pub(super) fn time_to_live(&self, call: Call) {
        let lease = self.clone();
        call.unary(move |message, metadata, responder| {
            spawn_local(async move {
                match lease.find_time_to_live(&message, &metadata).await {
                    Ok((response, true)) => lease.respond_with_keys(response, responder),
                    Ok((response, false)) => responder.respond(framed(&response)),
                    Err(status) => responder.refuse(&status),
                }
            });
        });
    }

    /// A lease may have any number of keys, so they count in the memory budget.
    fn respond_with_keys(&self, response: LeaseTimeToLiveResponse, responder: Responder) {
        let read = move |member: &LocalMember, response_budget: &mut ResponseBudget| {
            member
                .reader
                .measure_lease_keys(response.id, response_budget)?;
            Ok(framed(&LeaseTimeToLiveResponse {
                keys: member.reader.lease_keys(response.id),
                ..response.clone()
            }))
        };
        self.store_reads.respond(responder, read);
    }

    pub(super) fn leases(&self, call: Call) {
        let lease = self.clone();
        call.unary(move |message, metadata, responder| {
            if let Err(status) = decode::<LeaseLeasesRequest>(&message) {
                return responder.refuse(&status);
            }
            let list =
                |lease: &Self, caller: Caller, responder: Responder| match lease.list(&caller) {
                    Ok(response) => responder.respond(framed(&response)),
                    Err(refusal) => responder.refuse(&refusal.into()),
                };
            identify(&lease, &lease.member, metadata, responder, list);
        });
    }

    pub(super) fn keep_alive(&self, call: Call) {
        // If the client is already gone, there is nothing to respond.
        if let Ok((metadata, incoming, outgoing)) = call.stream() {
            spawn_local(self.clone().serve(metadata, incoming, outgoing));
        }
    }

    /// Lists all leases. Refuses a caller who may not read all keys attached to them.
    fn list(&self, caller: &Caller) -> Result<LeaseLeasesResponse, Refusal> {
        let (reader, leases) = (&self.member.reader, self.lessor.by_expiry());
        caller.permit(reader, |auth, caller| {
            auth.permit_user(caller)?;
            let permitted = |id: &i64| reader.permit_lease_read(caller, *id);
            leases.iter().try_for_each(permitted)
        })?;
        Ok(LeaseLeasesResponse {
            header: Some(self.member.header()),
            leases: leases.into_iter().map(|id| LeaseStatus { id }).collect(),
        })
    }

    /// Decodes and checks a request with `admit`, and proposes the resulting record. Any user may
    /// do this.
    fn write(
        &self,
        call: Call,
        admit: impl FnOnce(&Self, Bytes) -> Result<Record, GrpcStatus> + 'static,
    ) {
        let lease = self.clone();
        call.unary(
            move |message, metadata, responder| match admit(&lease, message) {
                Ok(record) => lease.submit(record, metadata, responder),
                Err(status) => responder.refuse(&status),
            },
        );
    }

    fn submit(&self, mut record: Record, metadata: Metadata, responder: Responder) {
        let deadline = metadata.deadline();
        if record.kind() == RecordKind::LeaseRevoke {
            record.author = Some(keystead_state::history::from_address(metadata.address));
        }
        identify(
            self,
            &self.member,
            metadata,
            responder,
            move |lease, caller, responder| {
                if let Err(refusal) = caller.permit(&lease.member.reader, Auth::permit_user) {
                    return responder.refuse(&refusal.into());
                }
                caller.sign(&mut record);
                lease.proposals.submit(record, responder, deadline);
            },
        );
    }

    /// Returns the response without keys, and whether it must get them.
    async fn find_time_to_live(
        &self,
        message: &Bytes,
        metadata: &Metadata,
    ) -> Result<(LeaseTimeToLiveResponse, bool), GrpcStatus> {
        let LeaseTimeToLiveRequest { id, keys } = decode(message)?;
        let caller = self.member.require_user(metadata).await?;
        // No lease has this id. It is the readiness probe of our clients, which gRPC proxies forward.
        if id == 0 && keys {
            self.member.consensus.read_barrier().await?;
            caller.permit(&self.member.reader, |auth, caller| {
                auth.has_user(caller.user)
                    .then_some(())
                    .ok_or(Refusal::UserNotFound)
            })?;
        }
        let found = self.renewals.remaining(id).await?;
        if found.is_some() && keys && !self.lessor.is_leading() {
            // The keys are read from this member's state, so it must be as current as the leader's
            // response.
            self.member.consensus.read_barrier().await?;
        }
        if keys {
            let reader = &self.member.reader;
            caller.permit(reader, |_, caller| reader.permit_lease_read(caller, id))?;
        }
        let response = LeaseTimeToLiveResponse {
            header: Some(self.member.header()),
            id,
            ttl: found.map_or(-1, |lease| lease.remaining_secs),
            granted_ttl: found.map_or(0, |lease| lease.granted_secs),
            keys: Vec::new(),
        };
        Ok((response, keys && found.is_some()))
    }

    async fn serve(self, metadata: Metadata, mut incoming: Incoming, mut outgoing: Outgoing) {
        let keepalives = KeepaliveStream::default();
        // Each renewal checks the permissions for its lease, so a change of roles ends no stream.
        let access = Access::new(&self.member, &metadata);
        let status = tokio::select! {
            status = self.renew_until_end(&metadata, &keepalives, &mut incoming, &mut outgoing) => status,
            status = self.member.stream_end(&metadata) => status,
            lost = access.ended(Auth::permit_user) => lost.into(),
            status = keepalives.sent_away(&self.member, &metadata) => status,
            refusal = RoleMonitor::new(&self.member, Needs::Primary).ended() => GrpcStatus::reopen(refusal),
        };
        outgoing.finish(status);
    }

    async fn renew_until_end(
        &self,
        metadata: &Metadata,
        keepalives: &KeepaliveStream,
        incoming: &mut Incoming,
        outgoing: &mut Outgoing,
    ) -> GrpcStatus {
        let renewed = outgoing.meter().connection().begin_renewals();
        loop {
            let more = match self
                .renew_pending(metadata, keepalives, incoming, outgoing, &renewed)
                .await
            {
                Ok(more) => more,
                Err(status) => return status,
            };
            if !more {
                return GrpcStatus::OK;
            }
            if outgoing.ready().await.is_err() {
                return GrpcStatus::cancelled();
            }
        }
    }

    /// Waits for a request, then responds to it and all others that have arrived, so that their
    /// responses share a frame. Returns false when the client has sent its last request.
    async fn renew_pending(
        &self,
        metadata: &Metadata,
        keepalives: &KeepaliveStream,
        incoming: &mut Incoming,
        outgoing: &mut Outgoing,
        renewed: &RenewedLeases,
    ) -> Result<bool, GrpcStatus> {
        let mut ids = Vec::new();
        let idle_since = Instant::now();
        let more = read_pending(incoming, &mut ids).await;
        let (began, count) = (Instant::now(), ids.len());
        keepalives.begin_renewals(began);

        // A client that has just opened its stream, or calls in a loop, waits for the response.
        let urgency = match began - idle_since >= ROUTINE_PAUSE && count <= CONCURRENT_RENEWALS {
            true => Urgency::Batched,
            false => Urgency::Immediate,
        };
        let renewals = stream::iter(ids).map(|id| self.renew(metadata, id, urgency));
        let mut responses = renewals.buffered(CONCURRENT_RENEWALS);
        while let Some(response) = responses.next().await {
            let response =
                response.inspect_err(|refusal| report_refused(&self.lessor, metadata, refusal))?;
            if response.ttl > 0 {
                renewed.note(response.id, |id| self.member.reader.lease(id).is_some());
            }
            outgoing.push_message(&response);
        }
        keepalives.end_renewals();
        let took = began.elapsed();
        if took > self.member.config.consensus.election_timeout / 2 && count > 0 {
            report_delayed(&self.lessor, metadata, count, took);
        }
        more
    }

    async fn renew(
        &self,
        metadata: &Metadata,
        id: i64,
        urgency: Urgency,
    ) -> Result<LeaseKeepAliveResponse, Refusal> {
        // As in etcd, the header is older than the renewal. A client may conclude that the lease
        // was alive at this revision, so it must not be one at which the lease was already revoked.
        let header = Some(self.member.header());
        let (caller, reader) = (
            self.member.require_user(metadata).await?,
            &self.member.reader,
        );
        caller.permit(reader, |_, caller| reader.permit_lease_write(caller, id))?;
        if reader.lease_is_ending(id) {
            return Ok(LeaseKeepAliveResponse { header, id, ttl: 0 });
        }
        let ttl = match self.renewals.renew(id, urgency).await? {
            Renewal::Alive { ttl_secs } => ttl_secs,
            _ => 0,
        };
        Ok(LeaseKeepAliveResponse { header, id, ttl })
    }
}

/// Creates the record that grants a lease. It chooses an id if the request has none, and raises the
/// TTL to the minimum.
///
/// # Errors
/// [`Refusal::LeaseTtlTooLarge`].
pub(super) fn grant_record(
    member: &LocalMember,
    mut request: LeaseGrantRequest,
) -> Result<Record, Refusal> {
    check::lease_grant(&request)?;
    request.ttl = request.ttl.max(member.config.min_lease_ttl_secs());
    if request.id == 0 {
        request.id = random_id(member);
    }
    member.record(RecordKind::LeaseGrant, request.encode_to_vec().into())
}

/// Returns a random positive id that no lease has.
fn random_id(member: &LocalMember) -> i64 {
    loop {
        // Every `RandomState` has new random keys.
        let id = (RandomState::new().hash_one(member.headers.member_id()) >> 1) as i64;
        if id != 0 && member.reader.lease(id).is_none() {
            return id;
        }
    }
}

/// Waits for a request, and adds its lease and those of all others that have arrived to `ids`.
/// Returns false when the client has sent its last request.
async fn read_pending(incoming: &mut Incoming, ids: &mut Vec<i64>) -> Result<bool, GrpcStatus> {
    let mut next = incoming.message().await?;
    while let Some(message) = next {
        ids.push(decode_in_stream::<LeaseKeepAliveRequest>(&message)?.id);
        if ids.len() == MAX_UNSENT_RESPONSES {
            return Ok(true);
        }
        next = match arrived(incoming).await {
            Poll::Ready(next) => next?,
            Poll::Pending => return Ok(true),
        };
    }
    Ok(false)
}

/// Returns the next request if it has already arrived.
async fn arrived(incoming: &mut Incoming) -> Poll<Result<Option<Bytes>, GrpcStatus>> {
    poll_fn(|cx| Poll::Ready(incoming.poll_message(cx))).await
}
