//! The Election service. The candidates of an election are a queue of keys, and the oldest key is
//! the leader's. Its value is what the leader has proclaimed.

use std::sync::Arc;

use bytes::Bytes;
use keystead_mvcc::ReadError;
use keystead_proto::mvccpb::KeyValue;
use keystead_proto::v3electionpb::{
    CampaignRequest, CampaignResponse, LeaderKey, LeaderRequest, LeaderResponse, ProclaimRequest,
    ProclaimResponse, ResignRequest, ResignResponse,
};
use prost::Message;

use super::client_requests::ClientRequests;
use super::decode_in_stream;
use super::lock_queue::{
    LockQueue, Turn, proclaim, resign, session_error, session_lease, wait_failed,
};
use super::waiting_call::{WaitingCall, respond_to_unary, without_code};
use crate::error::{Code, GrpcStatus};
use crate::member::cluster_role::RoleMonitor;
use crate::member::local_member::LocalMember;
use crate::member::serving::Needs;
use crate::net::Call;
use crate::net::grpc::{Incoming, Metadata, Outgoing};
use crate::threads::task::spawn_local;
use crate::watch::{Change, Changes, KeyRange, WaitError};

const NOT_LEADER: &str = "election: not leader";
const NO_LEADER: &str = "election: no leader";
const MISSING_LEADER: &str = "\"leader\" field must be provided";

/// The Election service of one shard.
#[derive(Clone)]
pub(super) struct Election {
    member: Arc<LocalMember>,
    changes: Changes,
}

impl Election {
    pub(super) fn new(member: Arc<LocalMember>, changes: Changes) -> Self {
        Self { member, changes }
    }

    pub(super) fn campaign(&self, call: Call) {
        let election = self.clone();
        respond_to_unary(call, async move |request, metadata, waiting| {
            election.win(request, metadata, waiting).await
        });
    }

    pub(super) fn proclaim(&self, call: Call) {
        let member = self.member.clone();
        respond_to_unary(call, async move |request, metadata, waiting| {
            let client = ClientRequests { member, metadata };
            waiting.wait(set_value(&client, request)).await
        });
    }

    pub(super) fn leader(&self, call: Call) {
        let election = self.clone();
        respond_to_unary(call, async move |request: LeaderRequest, metadata, _| {
            let queue = election.queue(&request.name, metadata);
            let (header, leader) = queue.first().await?;
            let leader = leader.ok_or_else(|| session_error(NO_LEADER))?;
            Ok(LeaderResponse {
                header: Some(header),
                kv: Some(leader),
            })
        });
    }

    pub(super) fn resign(&self, call: Call) {
        let member = self.member.clone();
        respond_to_unary(
            call,
            async move |request: ResignRequest, metadata, waiting| {
                let client = ClientRequests { member, metadata };
                let leader = request
                    .leader
                    .ok_or_else(|| session_error(MISSING_LEADER))?;
                let response = waiting
                    .wait(resign(&client, leader.key, leader.rev))
                    .await?;
                Ok(ResignResponse {
                    header: response.header,
                })
            },
        );
    }

    pub(super) fn observe(&self, call: Call) {
        // If the client is already gone, there is nothing to respond.
        if let Ok((metadata, incoming, outgoing)) = call.stream() {
            spawn_local(self.clone().serve(metadata, incoming, outgoing));
        }
    }

    fn queue(&self, name: &[u8], metadata: Metadata) -> LockQueue {
        let member = self.member.clone();
        let client = ClientRequests { member, metadata };
        LockQueue::new(client, self.changes.clone(), name)
    }

    /// Joins the queue of candidates and waits to become its first. If the client goes away or its
    /// lease expires before, it does not become the leader.
    async fn win(
        &self,
        request: CampaignRequest,
        metadata: Metadata,
        waiting: &mut WaitingCall,
    ) -> Result<CampaignResponse, GrpcStatus> {
        let queue = self.queue(&request.name, metadata);
        let own = queue
            .join(request.lease, Some(request.value), waiting)
            .await?;
        let won = waiting
            .wait(async {
                match queue.turn(&own).await? {
                    Turn::Immediate | Turn::Awaited(_) => Ok(()),
                    Turn::Lost => Err(session_error(NOT_LEADER)),
                }
            })
            .await;
        if let Err(status) = won {
            queue.leave(&own).await?;
            return Err(status);
        }
        let leader = LeaderKey {
            name: request.name,
            key: own.key,
            rev: own.create_revision,
            lease: own.lease,
        };
        Ok(CampaignResponse {
            header: own.header,
            leader: Some(leader),
        })
    }

    async fn serve(self, metadata: Metadata, mut incoming: Incoming, mut outgoing: Outgoing) {
        let request = match incoming.message().await {
            Ok(Some(message)) => decode_in_stream::<LeaderRequest>(&message),
            Ok(None) => Err(GrpcStatus::new(
                Code::Internal,
                "a call needs a request message",
            )),
            Err(status) => Err(status),
        };
        let status = match request {
            Ok(request) => tokio::select! {
                status = self.send_leaders(&request.name, &metadata, incoming, &mut outgoing) => status,
                status = self.member.events_end(&metadata) => status,
                refusal = RoleMonitor::new(&self.member, Needs::Primary).ended() => GrpcStatus::reopen(refusal),
            },
            Err(status) => status,
        };
        outgoing.finish(status);
    }

    async fn send_leaders(
        &self,
        name: &[u8],
        metadata: &Metadata,
        incoming: Incoming,
        outgoing: &mut Outgoing,
    ) -> GrpcStatus {
        let queue = self.queue(name, metadata.clone());
        let may_read = queue.may_read();
        let mut access = match self.member.admit(metadata, &may_read).await {
            Ok(access) => access,
            Err(refusal) => return without_code(refusal.into()),
        };
        let mut leaders = Leaders {
            queue,
            leader: None,
            from: 0,
            member: self.member.clone(),
        };
        let mut client = Client {
            incoming,
            half_closed: false,
        };
        let responses = &self.member.budget.responses;
        outgoing.holds_memory_of(responses);
        loop {
            let next = tokio::select! {
                next = leaders.next() => next,
                status = client.gone(outgoing) => return status,
                lost = access.clone().ended(&may_read) => return lost.into(),
            };
            if let Err(lost) = access.check(&may_read) {
                return lost.into();
            }
            match next {
                Ok(leader) => outgoing.try_send(responses.count(leader.encode_to_vec().into())),
                Err(status) => return without_code(status),
            }
            if outgoing.ready().await.is_err() {
                return GrpcStatus::cancelled();
            }
        }
    }
}

async fn set_value(
    client: &ClientRequests,
    request: ProclaimRequest,
) -> Result<ProclaimResponse, GrpcStatus> {
    let leader = request
        .leader
        .ok_or_else(|| session_error(MISSING_LEADER))?;
    let lease = session_lease(client, leader.lease).await?;
    let written = proclaim(client, leader.key, leader.rev, request.value, lease).await?;
    let written = written.ok_or_else(|| session_error(NOT_LEADER))?;
    Ok(ProclaimResponse {
        header: written.header,
    })
}

/// The client of an Observe call. It sends nothing after its request.
struct Client {
    incoming: Incoming,
    half_closed: bool,
}

impl Client {
    /// Returns when the client has gone away.
    async fn gone(&mut self, outgoing: &mut Outgoing) -> GrpcStatus {
        while !self.half_closed {
            match self.incoming.message().await {
                Ok(Some(_)) => {}
                Ok(None) => self.half_closed = true,
                Err(status) => return status,
            }
        }
        outgoing.closed().await;
        GrpcStatus::cancelled()
    }
}

/// Follows the leaders of an election and everything that they proclaim.
struct Leaders {
    member: Arc<LocalMember>,
    queue: LockQueue,
    /// The key of the current leader.
    leader: Option<Bytes>,
    /// The revision from which to look for the next change.
    from: i64,
}

impl Leaders {
    async fn next(&mut self) -> Result<LeaderResponse, GrpcStatus> {
        loop {
            let Some(key) = self.leader.clone() else {
                return self.next_leader().await;
            };
            let Some(change) = self.change(KeyRange::Key(key)).await? else {
                self.leader = None;
                continue;
            };
            self.from = change.revision + 1;
            if change.rows.iter().any(|row| row.tombstone) {
                self.leader = None;
            } else if let Some(row) = change.rows.into_iter().next() {
                return self.respond(row.payload, change.revision);
            }
        }
    }

    /// Returns the current leader. If there is none, waits for the next candidate.
    async fn next_leader(&mut self) -> Result<LeaderResponse, GrpcStatus> {
        loop {
            let (header, first) = self.queue.first().await?;
            self.from = header.revision + 1;
            if let Some(kv) = first {
                self.leader = Some(kv.key.clone());
                return Ok(LeaderResponse {
                    header: Some(header),
                    kv: Some(kv),
                });
            }
            while let Some(change) = self.change(self.queue.range()).await? {
                self.from = change.revision + 1;
                if let Some(row) = change.rows.into_iter().find(|row| !row.tombstone) {
                    return self.respond(row.payload, change.revision);
                }
            }
        }
    }

    /// Waits for the next change in a range. Returns None if its history is compacted, so that the
    /// caller must read the current keys.
    async fn change(&self, range: KeyRange) -> Result<Option<Change>, GrpcStatus> {
        match self.queue.next_change(range, self.from).await {
            Ok(change) => Ok(Some(change)),
            Err(WaitError::History(ReadError::Compacted)) => Ok(None),
            Err(error) => Err(wait_failed(error)),
        }
    }

    fn respond(&mut self, payload: Bytes, revision: i64) -> Result<LeaderResponse, GrpcStatus> {
        let kv = KeyValue::decode(payload).map_err(|error| GrpcStatus::undecodable(&error))?;
        self.leader = Some(kv.key.clone());
        Ok(LeaderResponse {
            header: Some(self.member.headers.at(revision)),
            kv: Some(kv),
        })
    }
}
