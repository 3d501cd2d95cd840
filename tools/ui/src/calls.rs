//! The unary calls that the web UI needs: which they are, which of them change the cluster, and
//! their translation.

use bytes::Bytes;
use http::HeaderValue;
use keystead_client::relay::Relay;
use keystead_client::{Client, Code};
use keystead_json::{describe, read, write};
use keystead_proto::etcdserverpb::TxnRequest;
use keystead_proto::etcdserverpb::request_op::Request;
use prost::Message as _;
use prost_reflect::MethodDescriptor;

use crate::refusal::Refusal;

/// The path of a member's status.
const STATUS: &str = "/v3/maintenance/status";

/// The only method that can change keys. The web UI makes all its changes conditional.
const TXN: &str = "/etcdserverpb.KV/Txn";

/// The release of a lock needs a lease.
const GRANT: &str = "/etcdserverpb.Lease/LeaseGrant";
/// A repeated release renews that lease. A stream with one request and one response is sent like a
/// unary call.
const KEEP_ALIVE: &str = "/etcdserverpb.Lease/LeaseKeepAlive";

/// The paths whose responses differ between members.
pub(crate) const OF_ONE_MEMBER: [&str; 3] = [
    STATUS,
    "/v3/keystead/top/load",
    "/v3/keystead/top/disconnect",
];

const DISCONNECT: &str = "/keystead.top.Top/Disconnect";

/// A user must be able to log in after the lent password has been changed.
const AUTHENTICATE: &str = "/etcdserverpb.Auth/Authenticate";

/// etcd does not have this method. The web UI then gets an empty response, and shows no authors.
const CHANGES: &str = "/keystead.history.History/Changes";

/// The path in the gateway, and the gRPC method. Nothing else is passed on.
#[rustfmt::skip]
const CALLS: &[(&str, &str)] = &[
    ("/v3/kv/range",            "/etcdserverpb.KV/Range"),
    ("/v3/kv/txn",              TXN),
    ("/v3/keystead/history/changes", CHANGES),
    ("/v3/lease/grant",         GRANT),
    ("/v3/lease/keepalive",     KEEP_ALIVE),
    ("/v3/lease/leases",        "/etcdserverpb.Lease/LeaseLeases"),
    ("/v3/lease/timetolive",    "/etcdserverpb.Lease/LeaseTimeToLive"),
    ("/v3/cluster/member/list", "/etcdserverpb.Cluster/MemberList"),
    (STATUS,                    "/etcdserverpb.Maintenance/Status"),
    ("/v3/keystead/top/load",            "/keystead.top.Top/Load"),
    ("/v3/keystead/top/space",           "/keystead.top.Top/Space"),
    ("/v3/keystead/top/disconnect",      DISCONNECT),
    ("/v3/auth/authenticate",   AUTHENTICATE),
    ("/v3/auth/status",         "/etcdserverpb.Auth/AuthStatus"),
    ("/v3/auth/user/list",      "/etcdserverpb.Auth/UserList"),
    ("/v3/auth/user/get",       "/etcdserverpb.Auth/UserGet"),
    ("/v3/auth/role/list",      "/etcdserverpb.Auth/RoleList"),
    ("/v3/auth/role/get",       "/etcdserverpb.Auth/RoleGet"),
];

/// A call that may be passed on.
pub(crate) struct Call {
    method: &'static str,
    request: Bytes,
    changes: bool,
}

impl Call {
    /// Translates a request, and refuses it if the web UI does not need it or may not make it.
    pub(crate) fn new(path: &str, json: &[u8], allows_changes: bool) -> Result<Call, Refusal> {
        let listed = CALLS.iter().find(|(listed, _)| *listed == path);
        let (_, method) = *listed.ok_or_else(Refusal::not_served)?;
        let request = read::message(&descriptor(method).input(), json).map_err(Refusal::invalid)?;
        // This judges the same bytes that the cluster gets.
        let changes = match method {
            TXN => !only_reads(&TxnRequest::decode(request.clone()).map_err(Refusal::invalid)?),
            method => [GRANT, KEEP_ALIVE, DISCONNECT].contains(&method),
        };
        if changes && !allows_changes {
            let message = "keystead ui changes nothing unless it is started with --allow-changes";
            return Err(Refusal::new(Code::PermissionDenied, message));
        }
        Ok(Call {
            method,
            request,
            changes,
        })
    }

    /// Makes the call, and returns its response as JSON.
    pub(crate) async fn make(
        &self,
        client: &Client,
        token: Option<HeaderValue>,
    ) -> Result<Bytes, Refusal> {
        // Fails once all endpoints have failed. The call itself would wait for one until its
        // deadline.
        client.ready().await?;
        let relay = match self.method {
            AUTHENTICATE => Relay::without_token(client),
            _ => Relay::new(client, token),
        };
        let response = match self.changes {
            true => relay.write(self.method, &self.request).await?,
            false => match relay.read(self.method, &self.request).await {
                Err(error) if self.method == CHANGES && error.code == Code::Unimplemented => {
                    Bytes::new()
                }
                response => response?,
            },
        };
        let mut json = Vec::new();
        write::message(descriptor(self.method).output(), response, &mut json)
            .map_err(|error| Refusal::new(Code::Internal, error))?;
        Ok(json.into())
    }
}

fn descriptor(method: &str) -> MethodDescriptor {
    describe(method).expect("a test finds every listed method")
}

fn only_reads(txn: &TxnRequest) -> bool {
    let mut operations = txn.success.iter().chain(&txn.failure);
    operations.all(|operation| match &operation.request {
        Some(Request::RequestRange(_)) => true,
        Some(Request::RequestTxn(nested)) => only_reads(nested),
        _ => false,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_listed_method_exists() {
        for (_, method) in CALLS {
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
            ("/v3/lease/grant", r#"{"TTL":5}"#),
            ("/v3/lease/keepalive", r#"{"ID":5}"#),
            ("/v3/keystead/top/disconnect", r#"{"user":"a"}"#),
        ] {
            let call = |allowed| Call::new(path, json.as_bytes(), allowed);
            let refusal = |allowed| call(allowed).err().map(|it| it.code);
            assert_eq!(refusal(false), Some(Code::PermissionDenied), "{json}");
            assert_eq!(refusal(true), None, "{json}");
        }
    }
}
