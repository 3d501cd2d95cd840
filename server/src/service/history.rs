//! The History service: when keys were changed, and by whom. Its Snapshot is in
//! `snapshot_stream.rs`.

use std::sync::Arc;

use keystead_proto::history::{
    ChangesRequest, ChangesResponse, EnableRequest, EnableResponse, RevisionAtRequest,
    RevisionAtResponse,
};
use keystead_proto::internal::{RecordKind, Role};
use keystead_state::{Format, Refusal, history};

use super::kv::read_barrier;
use crate::error::GrpcStatus;
use crate::member::cluster_role::own_record;
use crate::member::local_member::LocalMember;
use crate::member::serving::Needs;
use crate::net::grpc::Metadata;

/// The History service.
#[derive(Clone)]
pub(super) struct History {
    member: Arc<LocalMember>,
}

impl History {
    pub(super) fn new(member: Arc<LocalMember>) -> Self {
        Self { member }
    }

    pub(super) async fn changes(
        &self,
        metadata: &Metadata,
        request: ChangesRequest,
    ) -> Result<ChangesResponse, GrpcStatus> {
        if request.key.is_empty() {
            return Err(Refusal::EmptyKey.into());
        }
        self.catch_up(metadata, request.serializable).await?;
        let (member, reader) = (&self.member, self.member.reader.clone());
        let caller = member.caller(metadata).await?;
        caller.permit(&reader, |auth, caller| {
            auth.permit_read(caller, &request.key, &request.range_end)
        })?;
        let read = move || history::changes(&reader, &request);
        let response = member.readers.acquire().await.run(read).await??;
        caller.still_permitted(&member.reader)?;
        member.require_role(Needs::Data)?;
        Ok(response)
    }

    pub(super) async fn revision_at(
        &self,
        metadata: &Metadata,
        request: RevisionAtRequest,
    ) -> Result<RevisionAtResponse, GrpcStatus> {
        self.catch_up(metadata, request.serializable).await?;
        self.member.require_user(metadata).await?;
        let reader = self.member.reader.clone();
        let read = move || history::revision_at(&reader, request.time_ms);
        Ok(self.member.readers.acquire().await.run(read).await??)
    }

    pub(super) async fn enable(
        &self,
        metadata: &Metadata,
        request: EnableRequest,
    ) -> Result<EnableResponse, GrpcStatus> {
        self.member.require_root(metadata).await?;
        if self.member.reader.format() < Format::AUTHORS {
            let record = own_record(RecordKind::RecordAuthors, &request);
            self.member.consensus.propose_one(record).await?;
        }
        Ok(EnableResponse {})
    }

    /// A standby cannot be current, and responds with what it has.
    async fn catch_up(&self, metadata: &Metadata, serializable: bool) -> Result<(), GrpcStatus> {
        if serializable || self.member.role() != Role::Primary {
            return Ok(());
        }
        read_barrier(&self.member, metadata).await
    }
}
