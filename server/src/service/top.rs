//! The Top service: reports which clients cause load on this member and which keys use its space,
//! and disconnects clients.

use std::net::IpAddr;
use std::sync::Arc;

use keystead_proto::top::{
    DisconnectRequest, DisconnectResponse, LoadRequest, LoadResponse, SpaceRequest, SpaceResponse,
};

use super::audit;
use super::unary::serve;
use crate::error::{Code, GrpcStatus};
use crate::member::local_member::LocalMember;
use crate::net::Call;
use crate::net::grpc::Metadata;
use crate::top::range_of_prefix;

/// The Top service.
#[derive(Clone)]
pub(super) struct Top {
    member: Arc<LocalMember>,
}

impl Top {
    pub(super) fn new(member: Arc<LocalMember>) -> Self {
        Self { member }
    }

    pub(super) async fn load(
        &self,
        metadata: &Metadata,
        request: LoadRequest,
    ) -> Result<LoadResponse, GrpcStatus> {
        self.member.require_root(metadata).await?;
        let load = self.member.load.clone();
        let sample = move || load.sample(request.by_connection);
        Ok(LoadResponse {
            member_id: self.member.headers.member_id(),
            ..self.member.readers.acquire().await.run(sample).await?
        })
    }

    pub(super) async fn space(
        &self,
        metadata: &Metadata,
        request: SpaceRequest,
    ) -> Result<SpaceResponse, GrpcStatus> {
        let (caller, reader) = (self.member.caller(metadata).await?, &self.member.reader);
        let (key, end) = range_of_prefix(&request.prefix);
        caller.permit(reader, |auth, caller| auth.permit_read(caller, &key, &end))?;
        let space = self.member.measurements.space(&request.prefix).await?;
        caller.still_permitted(reader)?;
        Ok(SpaceResponse {
            used_bytes: reader.store().sizes().logical_bytes,
            quota_bytes: reader.quota().unwrap_or(0),
            ..space
        })
    }

    pub(super) fn disconnect(&self, call: Call) {
        let own = call.connection();
        let method = async move |top: &Self, metadata: &Metadata, request: DisconnectRequest| {
            top.member.require_root(metadata).await?;
            let request = checked(request)?;
            let connections = top.member.load.disconnect(&request, &own);
            audit::disconnection(metadata, &request, connections);
            Ok(DisconnectResponse { connections })
        };
        serve(call, self, method);
    }
}

/// Refuses a request that would select every client, and spells the host as the member does.
fn checked(mut request: DisconnectRequest) -> Result<DisconnectRequest, GrpcStatus> {
    let invalid = |text| GrpcStatus::new(Code::InvalidArgument, text);
    if request.row.is_some() {
        let filters = [&request.host, &request.user, &request.program];
        return match request.port == 0 && filters.iter().all(|it| it.is_empty()) {
            true => Ok(request),
            false => Err(invalid("a row cannot be combined with other fields")),
        };
    }
    match request.host.as_str() {
        "" if request.user.is_empty() => return Err(invalid("a host or a user must be given")),
        "" | "@" => {}
        host => {
            let host = host.parse::<IpAddr>();
            let host = host.map_err(|_| invalid("the host is not an IP address"))?;
            request.host = host.to_canonical().to_string();
        }
    }
    Ok(request)
}
