//! The KV service: Range, Put, DeleteRange, Txn and Compact. It decodes and checks requests and
//! passes them on; the replicated state executes them.
//!
//! The frequent calls are served on the shard's own thread. A read is served immediately if this
//! member already knows that its data is current and the read needs no disk. A write returns when
//! its log entry is applied. RangeStream is in `range_stream.rs`.

use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use keystead_mvcc::Read as _;
use keystead_proto::etcdserverpb::request_op::Request;
use keystead_proto::etcdserverpb::{
    CompactionRequest, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest,
    TxnResponse,
};
use keystead_proto::internal::{Record, RecordKind};
use keystead_state::{
    Refusal, Reply, ResponseBudget, check, deletions, dry_run, history, nesting, quota, txn,
};

use super::pending_reads::{PendingReads, overdue};
use super::store_reads::StoreReads;
use super::waiting_call::WaitingCall;
use super::{decode, identify, range_response};
use crate::auth::Caller;
use crate::error::GrpcStatus;
use crate::gate::refusals::Refusals;
use crate::gate::{self, Refused};
use crate::member::local_member::LocalMember;
use crate::member::proposals::Proposals;
use crate::member::serving::Needs;
use crate::net::grpc::{Metadata, framed};
use crate::net::{Call, Responder};
use crate::threads::task::spawn_local;

/// The record of a write, and the write as a transaction if it may return or delete many rows.
type Write = (Record, Option<TxnRequest>);

/// The KV service of one shard.
#[derive(Clone)]
pub(super) struct Kv {
    member: Arc<LocalMember>,
    proposals: Rc<Proposals>,
    reads: Rc<PendingReads>,
    store_reads: Rc<StoreReads>,
    refusals: Rc<Refusals>,
}

impl Kv {
    pub(super) fn new(
        member: Arc<LocalMember>,
        proposals: Rc<Proposals>,
        refusals: Rc<Refusals>,
    ) -> Self {
        let reads = PendingReads::new(member.clone());
        Self {
            store_reads: StoreReads::new(member.clone()),
            member,
            proposals,
            reads,
            refusals,
        }
    }

    pub(super) fn range(&self, call: Call) {
        let kv = self.clone();
        call.unary(
            move |message, metadata, responder| match read_range(message) {
                Ok(request) if request.serializable => {
                    kv.respond_to_range(request, metadata, responder)
                }
                Ok(_) if kv.member.consensus.is_learner() => {
                    let status = Refusal::LearnerUnsupported.into();
                    kv.refusals.refuse_request(&metadata, responder, status);
                }
                Ok(request) => {
                    kv.when_current(metadata, responder, move |kv, metadata, responder| {
                        kv.respond_to_range(request, metadata, responder);
                    })
                }
                Err(status) => responder.refuse(&status),
            },
        );
    }

    pub(super) fn put(&self, call: Call) {
        self.write(call, |kv, message| {
            let request: PutRequest = decode(&message)?;
            kv.member.admit_cost(quota::put_cost(&request))?;
            check::put(&request)?;
            Ok((kv.member.record(RecordKind::Put, message)?, None))
        });
    }

    pub(super) fn delete_range(&self, call: Call) {
        self.write(call, |kv, message| {
            let request: DeleteRangeRequest = decode(&message)?;
            check::delete_range(&request)?;
            let record = kv.member.record(RecordKind::DeleteRange, message)?;
            let has_range = !request.range_end.is_empty();
            Ok((record, has_range.then(|| as_txn(request))))
        });
    }

    pub(super) fn txn(&self, call: Call) {
        let kv = self.clone();
        call.unary(
            move |message, metadata, responder| match kv.read_txn(&message, &metadata) {
                Ok(request) if txn::is_serializable(&request) => {
                    kv.respond_to_txn(request, metadata, responder);
                }
                Ok(request) if txn::is_read_only(&request) => {
                    kv.when_current(metadata, responder, move |kv, metadata, responder| {
                        kv.respond_to_txn(request, metadata, responder);
                    })
                }
                Ok(request) => match kv.member.record(RecordKind::Txn, message) {
                    Ok(record) => kv.submit((record, Some(request)), metadata, responder),
                    Err(refusal) => responder.refuse(&refusal.into()),
                },
                Err(refused) => kv.refusals.refuse_request(&metadata, responder, refused),
            },
        );
    }

    pub(super) fn compact(&self, call: Call) {
        let member = self.member.clone();
        call.unary(move |message, metadata, responder| {
            spawn_local(async move {
                let mut waiting = WaitingCall::new(responder, metadata.timeout);
                match waiting.wait(compact(&member, message, &metadata)).await {
                    Ok(response) => waiting.responder.respond(response),
                    Err(status) => waiting.responder.refuse(&status),
                }
            });
        });
    }

    /// Decodes and checks a request with `admit`, and proposes the resulting record.
    fn write(
        &self,
        call: Call,
        admit: impl FnOnce(&Self, Bytes) -> Result<Write, GrpcStatus> + 'static,
    ) {
        let kv = self.clone();
        call.unary(
            move |message, metadata, responder| match admit(&kv, message) {
                Ok(write) => kv.submit(write, metadata, responder),
                Err(status) => responder.refuse(&status),
            },
        );
    }

    /// Proposes a record for the caller. Permissions are checked when the record is applied. A
    /// write whose response may be large first waits for the memory, or is refused. So is
    /// one that deletes too much.
    fn submit(&self, (mut record, request): Write, metadata: Metadata, responder: Responder) {
        let deadline = metadata.deadline();
        record.author = Some(history::from_address(metadata.address));

        identify(
            self,
            &self.member,
            metadata,
            responder,
            move |kv, caller, responder| {
                caller.sign(&mut record);
                let is_large = |it: &TxnRequest| dry_run::is_needed(it) || deletions::has_range(it);
                let Some(request) = request.filter(is_large) else {
                    return kv.proposals.submit(record, responder, deadline);
                };

                let proposals = kv.proposals.clone();
                kv.store_reads.read(
                    responder,
                    move |member: &LocalMember, response_budget: &mut ResponseBudget| {
                        measure(member, &request, &caller, response_budget)
                    },
                    move |(), responder| proposals.submit(record, responder, deadline),
                );
            },
        );
    }

    /// Calls `then` when the applied state is current, at once if that is already known. Refuses
    /// the call unless this member serves such reads.
    fn when_current(
        &self,
        metadata: Metadata,
        responder: Responder,
        then: impl FnOnce(&Self, Metadata, Responder) + 'static,
    ) {
        if let Err(refused) = gate::check(&self.member, Needs::Primary, &metadata) {
            return self.refusals.refuse_request(&metadata, responder, refused);
        }

        match self.member.consensus.try_read_barrier() {
            Some(Ok(())) => then(self, metadata, responder),
            Some(Err(refusal)) => responder.refuse(&refusal.into()),
            None => {
                let kv = self.clone();
                let respond = move |metadata, responder| then(&kv, metadata, responder);
                self.reads.add(metadata, responder, respond);
            }
        }
    }

    fn read_txn(&self, message: &Bytes, metadata: &Metadata) -> Result<TxnRequest, Refused> {
        let request = nesting::decode_request(message, self.member.config.max_txn_ops)?;
        if let Err(refused) = gate::check(&self.member, Needs::Primary, metadata)
            && !txn::is_serializable(&request)
        {
            return Err(refused);
        }

        self.member.admit_cost(quota::txn_cost(&request))?;
        check::txn(&request, self.member.config.max_txn_ops)?;
        Ok(request)
    }

    fn respond_to_range(&self, request: RangeRequest, metadata: Metadata, responder: Responder) {
        let (accepts_any_role, through_gateway) =
            (metadata.accepts_any_role, metadata.through_gateway);
        identify(
            self,
            &self.member,
            metadata,
            responder,
            move |kv, caller, responder| {
                if let Err(refusal) = kv
                    .member
                    .require_operator_if_held(&caller, accepts_any_role)
                {
                    return responder.refuse(&match through_gateway {
                        true => GrpcStatus::reopen(refusal),
                        false => refusal.into(),
                    });
                }
                range_response::respond(&kv.member, &kv.store_reads, request, caller, responder);
            },
        );
    }

    fn respond_to_txn(&self, request: TxnRequest, metadata: Metadata, responder: Responder) {
        identify(
            self,
            &self.member,
            metadata,
            responder,
            move |kv, caller, responder| {
                kv.store_reads.respond(
                    responder,
                    move |member: &LocalMember, response_budget: &mut ResponseBudget| {
                        let mut response = read_for(member, &request, &caller, response_budget)?;
                        member.headers.complete(&mut response.header);
                        Ok(framed(&response))
                    },
                );
            },
        );
    }
}

/// Waits until the applied state is current, up to the timeout of the server or the client.
pub(super) async fn read_barrier(
    member: &LocalMember,
    metadata: &Metadata,
) -> Result<(), GrpcStatus> {
    let limit = member.call_timeout(metadata);
    match tokio::time::timeout(limit, member.primary_read_barrier()).await {
        Ok(current) => Ok(current?),
        Err(_) => Err(overdue(metadata, limit)),
    }
}

/// Decodes and checks a range request.
pub(super) fn read_range(message: Bytes) -> Result<RangeRequest, GrpcStatus> {
    let request: RangeRequest = decode(&message)?;
    check::range(&request)?;
    Ok(request)
}

fn as_txn(request: DeleteRangeRequest) -> TxnRequest {
    let request = Some(Request::RequestDeleteRange(request));
    TxnRequest {
        success: vec![RequestOp { request }],
        ..TxnRequest::default()
    }
}

/// Checks the size of a write's deletions, and adds that of its response to `response_budget`. No
/// size is revealed to a caller without permission, whose write is refused when it is applied.
fn measure(
    member: &LocalMember,
    request: &TxnRequest,
    caller: &Caller,
    response_budget: &mut ResponseBudget,
) -> Result<(), Refusal> {
    let reader = &member.reader;
    let permitted = caller.permit(reader, |_, caller| reader.permit_txn(caller, request));
    if permitted.is_err() {
        return Ok(());
    }
    deletions::check(reader.store(), request, member.config.max_deletion_bytes())?;
    if !dry_run::is_needed(request) {
        return Ok(());
    }
    dry_run::measure_response(&reader.store().view(), request, response_budget)
}

/// Executes a read-only transaction.
fn read_for(
    member: &LocalMember,
    request: &TxnRequest,
    caller: &Caller,
    response_budget: &mut ResponseBudget,
) -> Result<TxnResponse, Refusal> {
    let reader = &member.reader;
    caller.permit(reader, |_, caller| reader.permit_txn(caller, request))?;

    let unused = *response_budget;
    let response = loop {
        let view = reader.store().view();
        match txn::read(&view, request, response_budget) {
            // A compaction passed the latest revision while the read waited for the disk.
            Err(Refusal::Compacted) if view.revision() < view.compacted() => {
                *response_budget = unused
            }
            response => break response?,
        }
    };

    // Permissions and the cluster's role may have changed during the read.
    caller.still_permitted(reader)?;
    member.require_role(Needs::Data)?;
    Ok(response)
}

async fn compact(
    member: &LocalMember,
    message: Bytes,
    metadata: &Metadata,
) -> Result<Bytes, GrpcStatus> {
    let request: CompactionRequest = decode(&message)?;
    let caller = member.require_root(metadata).await?;

    match member
        .propose_for(&caller, RecordKind::Compaction, message)
        .await?
    {
        Reply::Compaction(mut response) => {
            if request.physical {
                member
                    .consensus
                    .physically_compacted(request.revision)
                    .await;
            }
            member.headers.complete(&mut response.header);
            Ok(framed(&response))
        }
        other => Err(GrpcStatus::mismatched(&other)),
    }
}
