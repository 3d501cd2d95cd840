//! gRPC's health service. Like etcd's, it knows only the empty service name, which is always
//! serving.

use keystead_proto::health::health_check_response::ServingStatus;
use keystead_proto::health::{HealthCheckRequest, HealthCheckResponse};

use super::{decode, decode_in_stream};
use crate::error::GrpcStatus;
use crate::net::Call;
use crate::net::grpc::framed;
use crate::threads::task::spawn_local;

pub(super) fn check(call: Call) {
    call.unary(|message, _, responder| match decode(&message).map(status) {
        Ok(response) if response.status() == ServingStatus::Serving => {
            responder.respond(framed(&response))
        }
        Ok(_) => responder.refuse(&GrpcStatus::UNKNOWN_HEALTH_SERVICE),
        Err(status) => responder.refuse(&status),
    });
}

/// Sends one status and stays open, because the status does not change while the member serves.
/// Unlike Check, it accepts unknown names.
pub(super) fn watch(call: Call) {
    call.server_stream(|message, _, responder| {
        let request = match decode_in_stream(&message) {
            Ok(request) => request,
            Err(status) => return responder.refuse(&status),
        };
        let Ok(mut outgoing) = responder.open() else {
            return;
        };
        outgoing.try_send_framed(framed(&status(request)));
        spawn_local(async move {
            outgoing.closed().await;
        });
    });
}

fn status(request: HealthCheckRequest) -> HealthCheckResponse {
    let status = if request.service.is_empty() {
        ServingStatus::Serving
    } else {
        ServingStatus::ServiceUnknown
    };
    HealthCheckResponse {
        status: status.into(),
    }
}
