//! Requests that are too large, too deeply nested or unknown, and that the server still works after
//! them.

use std::error::Error as _;

use keystead_proto::etcdserverpb::auth_client::AuthClient;
use keystead_proto::etcdserverpb::kv_client::KvClient;
use keystead_proto::etcdserverpb::{AuthStatusRequest, TxnRequest};
use keystead_tests::{Session, eventually, on_both};
use tonic::codegen::http::uri::PathAndQuery;

use super::requests::{get, op, put, txn};

#[tokio::test]
async fn requests_above_the_request_limit_and_above_the_message_limit_get_different_errors() {
    on_both(async |s| {
        for size in [1_572_000, 1_572_864, 2_000_000, 2_097_152, 3_000_000] {
            let value = "v".repeat(size);
            let response = s.call(put("k", &value)).await;
            s.note(format!(
                "{size} bytes: {:?}",
                response
                    .map(|_| ())
                    .map_err(|status| (status.code(), status.message().to_owned()))
            ));
        }
        s.call(put("k", "small")).await.ok();
        s.call(get("k")).await.ok();
    })
    .await;
}

/// A transaction's response whose nested responses stay encoded, because prost decodes at most 50
/// levels.
#[derive(Clone, PartialEq, prost::Message)]
struct Outline {
    #[prost(bool, tag = "2")]
    succeeded: bool,
    #[prost(bytes = "vec", repeated, tag = "3")]
    responses: Vec<Vec<u8>>,
}

#[tokio::test]
async fn transactions_can_be_nested_up_to_the_operation_limit() {
    on_both(async |s| {
        for (innermost, depths) in [
            (vec![], [1, 49, 50, 51, 128, 129, 200]),
            (vec![op(put("deep", "v"))], [1, 49, 50, 51, 127, 128, 200]),
        ] {
            for depth in depths {
                let mut nested = txn(vec![], innermost.clone(), vec![]);
                for _ in 0..depth {
                    nested = txn(vec![], vec![op(nested)], vec![]);
                }
                let mut client = tonic::client::Grpc::new(s.channel());
                client.ready().await.expect("the server runs");
                let codec = tonic_prost::ProstCodec::<TxnRequest, Outline>::default();
                let path = PathAndQuery::from_static("/etcdserverpb.KV/Txn");
                match client.unary(tonic::Request::new(nested), path, codec).await {
                    Ok(response) => s.note(format!("depth {depth}: {:?}", response.into_inner())),
                    Err(status) => s.refusal("a nested txn", &status),
                }
                s.call(get("deep")).await.ok();
            }
        }
    })
    .await;
}

#[tokio::test]
async fn auth_is_off_until_it_is_enabled() {
    on_both(async |s| {
        let response = AuthClient::new(s.channel())
            .auth_status(AuthStatusRequest {})
            .await;
        match response {
            Ok(response) => s.note(format!("auth enabled: {}", response.into_inner().enabled)),
            Err(status) => s.refusal("auth status", &status),
        }
    })
    .await;
}

/// Calls a path for which no client code was generated.
async fn call_path(s: &mut Session, path: &'static str) {
    let mut client = tonic::client::Grpc::new(s.channel());
    client.ready().await.expect("the server runs");
    let codec = tonic_prost::ProstCodec::<AuthStatusRequest, AuthStatusRequest>::default();
    let request = tonic::Request::new(AuthStatusRequest {});
    if let Err(status) = client
        .unary(request, PathAndQuery::from_static(path), codec)
        .await
    {
        s.refusal(path, &status);
    }
}

#[tokio::test]
async fn unknown_methods_and_services_are_reported_as_unimplemented_with_their_name() {
    on_both(async |s| {
        for path in [
            "/etcdserverpb.KV/Nothing",
            "/etcdserverpb.Nothing/Range",
            "/nothing",
            "/",
            "/a/b/c",
            "//",
        ] {
            call_path(s, path).await;
        }
        call_path(
            s,
            "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo",
        )
        .await;
        s.call(get("k")).await.ok();
    })
    .await;
}

#[tokio::test]
async fn the_metadata_for_leader_and_version_does_not_change_responses() {
    on_both(async |s| {
        for (name, value) in [
            ("hasleader", "true"),
            ("hasleader", "false"),
            ("client-api-version", "3.6"),
        ] {
            let mut request = tonic::Request::new(get("k"));
            request
                .metadata_mut()
                .insert(name, value.parse().expect("plain text"));
            let response = KvClient::new(s.channel()).range(request).await;
            s.note(format!(
                "{name} {value}: {:?}",
                response
                    .map(|response| response.into_inner().count)
                    .map_err(|e| e.code())
            ));
        }
    })
    .await;
}

#[tokio::test]
async fn the_server_still_responds_after_ten_thousand_cancelled_calls() {
    on_both(async |s| {
        for batch in 0..100 {
            let calls = (0..100).map(|number| {
                let mut client = KvClient::new(s.channel());
                let request = put(&format!("cancelled-{batch}-{number}"), "v");
                // The deadline is long enough to send the call and too short to get its response.
                // Dropping the call resets its stream.
                async move {
                    tokio::time::timeout(std::time::Duration::from_micros(200), client.put(request))
                        .await
                        .is_ok()
                }
            });
            futures::future::join_all(calls).await;
        }
        let mut client = KvClient::new(s.channel());
        eventually("an answer", async || {
            let response = client.put(put("after", "v")).await;
            // h2's client closes its connection after many late responses to cancelled calls. That
            // error has a source; a server's refusal has none.
            if let Err(status) = &response {
                assert!(status.source().is_some(), "{status:?}");
            }
            response.ok()
        })
        .await;
    })
    .await;
}
