//! The unary calls that the page needs: which they are, which of them change the cluster, and their translation.

use bytes::Bytes;
use http::HeaderValue;
use keystead_client::relay::Relay;
use keystead_client::{CallOptions, Client, Code};
use keystead_gateway::{describe, read, write};
use keystead_proto::etcdserverpb::alarm_request::AlarmAction;
use keystead_proto::etcdserverpb::request_op::Request;
use keystead_proto::etcdserverpb::{AlarmRequest, TxnRequest};
use prost::Message as _;
use prost_reflect::MethodDescriptor;

use crate::refusal::Refusal;

/// The path of a member's status.
pub(crate) const STATUS: &str = "/v3/maintenance/status";

/// The path in the gateway, the gRPC method, and its effect. Nothing else is passed on.
#[rustfmt::skip]
const CALLS: &[(&str, &str, EffectOf)] = &[
    ("/v3/kv/range",            "/etcdserverpb.KV/Range",              reads),
    ("/v3/kv/txn",              "/etcdserverpb.KV/Txn",                effect_of_txn),
    ("/v3/lease/leases",        "/etcdserverpb.Lease/LeaseLeases",     reads),
    ("/v3/lease/timetolive",    "/etcdserverpb.Lease/LeaseTimeToLive", reads),
    ("/v3/lease/revoke",        "/etcdserverpb.Lease/LeaseRevoke",     changes),
    ("/v3/cluster/member/list", "/etcdserverpb.Cluster/MemberList",    reads),
    (STATUS,                    "/etcdserverpb.Maintenance/Status",    reads),
    ("/v3/maintenance/alarm",   "/etcdserverpb.Maintenance/Alarm",     effect_of_alarm),
    ("/v3/auth/authenticate",   "/etcdserverpb.Auth/Authenticate",     reads),
    ("/v3/auth/status",         "/etcdserverpb.Auth/AuthStatus",       reads),
    ("/v3/auth/user/list",      "/etcdserverpb.Auth/UserList",         reads),
    ("/v3/auth/user/get",       "/etcdserverpb.Auth/UserGet",          reads),
    ("/v3/auth/role/list",      "/etcdserverpb.Auth/RoleList",         reads),
    ("/v3/auth/role/get",       "/etcdserverpb.Auth/RoleGet",          reads),
];

/// Judges an encoded request: the same bytes that the cluster gets.
type EffectOf = fn(&[u8]) -> Result<Effect, Refusal>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Effect {
    Reads,
    Changes,
}

/// A call that may be passed on.
pub(crate) struct Call {
    method: &'static str,
    request: Bytes,
    effect: Effect,
}

impl Call {
    /// Translates a request, and refuses it if the page does not need it or may not make it.
    pub(crate) fn new(path: &str, json: &[u8], allows_changes: bool) -> Result<Call, Refusal> {
        let listed = CALLS.iter().find(|(listed, ..)| *listed == path);
        let (_, method, effect_of) = *listed.ok_or_else(Refusal::not_served)?;
        let request = read::message(&descriptor(method).input(), json).map_err(Refusal::invalid)?;
        let effect = effect_of(&request)?;
        if effect == Effect::Changes && !allows_changes {
            let message = "keystead ui changes nothing unless it is started with --allow-changes";
            return Err(Refusal::new(Code::PermissionDenied, message));
        }
        Ok(Call {
            method,
            request,
            effect,
        })
    }

    /// Makes the call, and returns its answer as JSON.
    pub(crate) async fn make(
        &self,
        client: &Client,
        token: Option<HeaderValue>,
        requires_leader: bool,
    ) -> Result<Bytes, Refusal> {
        // Fails once all endpoints have failed. The call itself would wait for one until its deadline.
        client.ready().await?;
        let options = CallOptions {
            requires_leader,
            ..client.call_options()
        };
        let relay = Relay::new(&client.with_options(options), token);
        let answer = match self.effect {
            Effect::Reads => relay.read(self.method, &self.request).await?,
            Effect::Changes => relay.write(self.method, &self.request).await?,
        };
        let mut json = Vec::new();
        write::message(descriptor(self.method).output(), answer, &mut json)
            .map_err(|error| Refusal::new(Code::Internal, error))?;
        Ok(json.into())
    }
}

fn descriptor(method: &str) -> MethodDescriptor {
    describe(method).expect("a test finds every listed method")
}

fn reads(_request: &[u8]) -> Result<Effect, Refusal> {
    Ok(Effect::Reads)
}

fn changes(_request: &[u8]) -> Result<Effect, Refusal> {
    Ok(Effect::Changes)
}

fn effect_of_txn(request: &[u8]) -> Result<Effect, Refusal> {
    let txn = TxnRequest::decode(request).map_err(Refusal::invalid)?;
    Ok(match only_reads(&txn) {
        true => Effect::Reads,
        false => Effect::Changes,
    })
}

fn only_reads(txn: &TxnRequest) -> bool {
    let mut operations = txn.success.iter().chain(&txn.failure);
    operations.all(|operation| match &operation.request {
        Some(Request::RequestRange(_)) => true,
        Some(Request::RequestTxn(nested)) => only_reads(nested),
        _ => false,
    })
}

/// The page lists and disarms alarms. It never raises one.
fn effect_of_alarm(request: &[u8]) -> Result<Effect, Refusal> {
    let request = AlarmRequest::decode(request).map_err(Refusal::invalid)?;
    match AlarmAction::try_from(request.action) {
        Ok(AlarmAction::Get) => Ok(Effect::Reads),
        Ok(AlarmAction::Deactivate) => Ok(Effect::Changes),
        _ => Err(Refusal::not_served()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_listed_method_exists() {
        for (_, method, _) in CALLS {
            assert!(describe(method).is_some(), "{method}");
        }
    }

    #[test]
    fn a_change_is_refused_wherever_a_request_has_it() {
        let nested = r#"{"success":[{"request_txn":{"failure":[{"requestDeleteRange":{}}]}}]}"#;
        for (path, json) in [
            ("/v3/kv/txn", r#"{"success":[{"request_put":{}}]}"#),
            (
                "/v3/kv/txn",
                r#"{"failure":[{"request_range":{}},{"requestPut":{}}]}"#,
            ),
            ("/v3/kv/txn", nested),
            ("/v3/lease/revoke", r#"{"ID":1}"#),
            ("/v3/maintenance/alarm", r#"{"action":"DEACTIVATE"}"#),
        ] {
            let refusal = |allowed| {
                Call::new(path, json.as_bytes(), allowed)
                    .err()
                    .map(|it| it.code)
            };
            assert_eq!(refusal(false), Some(Code::PermissionDenied), "{json}");
            assert_eq!(refusal(true), None, "{json}");
        }
    }
}
