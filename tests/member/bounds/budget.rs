//! Responses within the memory budget, over gRPC and JSON.

use futures::future::join_all;
use keystead_proto::etcdserverpb::{DeleteRangeRequest, RangeRequest};
use keystead_tests::{Kind, Server, Unary, eventually, keystead, post};
use tonic::{Code, Status};

use super::{MB, VALUE_BYTES, fill, key, metric};
use crate::conformance::requests::{delete_range, everything, op, put, range, txn};

/// Their values take 8 MB, and a response may take 4 MiB of the smallest budget.
const KEYS: usize = 80;

async fn member(budget_mb: u64) -> Server {
    let flag = format!("--memory-budget-bytes={}", budget_mb * MB);
    let server = Server::start(Kind::Keystead, &[&flag], &[]).await;
    let server = server.expect("only etcd may be missing");
    fill(&server, KEYS).await;
    server
}

#[track_caller]
fn assert_says_how_to_page<T>(response: Result<T, Status>) {
    let status = response.map(drop).expect_err("the response is too large");
    assert_eq!(status.code(), Code::ResourceExhausted);
    assert!(status.message().contains("read in pages"), "{status}");
}

async fn assert_all_memory_returns(server: &Server) {
    for part in ["requests", "waiting", "answers"] {
        let name = format!("keystead_memory_used_bytes{{part=\"{part}\"}}");
        eventually(part, async || {
            (metric(server, &name).await == 0).then_some(())
        })
        .await;
    }
}

#[tokio::test]
async fn a_call_whose_response_can_never_fit_is_refused_and_changes_nothing() {
    let server = member(16).await;
    let deletion = DeleteRangeRequest {
        prev_kv: true,
        ..delete_range("k", "l")
    };
    assert_says_how_to_page(everything().send(server.channel()).await);
    assert_says_how_to_page(deletion.clone().send(server.channel()).await);
    for ops in [
        vec![op(range(&key(0), &key(30))); 2],
        vec![op(put("new", "")), op(everything())],
        vec![op(txn(vec![], vec![op(deletion)], vec![]))],
    ] {
        assert_says_how_to_page(txn(vec![], ops, vec![]).send(server.channel()).await);
    }
    let as_json = r#"{"key":"AA==","range_end":"AA=="}"#;
    let refusal = post(server.address(), "/v3/kv/range", as_json).await;
    assert!(refusal.text().await.contains("read in pages"));
    let keys = RangeRequest {
        keys_only: true,
        ..everything()
    };
    let keys = keys.send(server.channel()).await.expect("keys fit");
    assert_eq!(keys.kvs.len(), KEYS);
    let refusals = r#"keystead_memory_refusals_total{part="answers"}"#;
    assert_eq!(metric(&server, refusals).await, 6);
    let log = server.log();
    assert!(log.contains("refused a call that exceeds a memory limit"));
    assert_all_memory_returns(&server).await;
}

#[tokio::test]
async fn a_page_that_can_never_fit_is_shortened() {
    let server = member(16).await;
    let mut request = RangeRequest {
        limit: 10_000,
        ..range("k", "l")
    };
    let mut keys = Vec::new();
    while keys.len() < KEYS {
        let page = request.clone().send(server.channel()).await;
        let page = page.expect("a shorter page");
        assert_eq!(page.count as usize, KEYS - keys.len());
        keys.extend(page.kvs.into_iter().map(|kv| kv.key));
        assert_eq!(page.more, keys.len() < KEYS);
        request.key = key(keys.len()).into();
    }
    assert_eq!(keys, Vec::from_iter((0..KEYS).map(key)));
    assert!(metric(&server, "keystead_memory_shortened_pages_total").await > 0);
    assert_all_memory_returns(&server).await;
}

#[tokio::test]
async fn get_prints_all_keys_up_to_its_limit_or_fails() {
    let server = member(16).await;
    let get = async |order| {
        let mut get = tokio::process::Command::new(keystead());
        get.arg(format!("--endpoints={}", server.address()));
        get.args([
            "get",
            "k",
            "--prefix",
            "--limit=70",
            "--command-timeout=2m",
            order,
        ]);
        let output = get.output().await.expect("it runs");
        let lines = String::from_utf8_lossy(&output.stdout).lines().count();
        (output.status.code(), lines)
    };
    assert_eq!(get("--order=ASCEND").await, (Some(0), 2 * 70));
    assert_eq!(get("--order=DESCEND").await, (Some(1), 0));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn calls_that_together_exceed_the_budget_take_turns() {
    let server = member(16).await;
    let page = async |_| {
        let page = range(&key(0), &key(30)).send(server.channel()).await;
        assert_eq!(page.expect("it waits for its turn").kvs.len(), 30);
    };
    let json_page = async |_| {
        let request = r#"{"key":"AA==","range_end":"AA==","limit":10}"#;
        let page = post(server.address(), "/v3/kv/range", request).await;
        assert!(page.text().await.len() > 10 * VALUE_BYTES);
    };
    let json_put = async |_| {
        let request = format!(r#"{{"key":"eg==","value":"{}"}}"#, "A".repeat(800_000));
        let response = post(server.address(), "/v3/kv/put", &request).await;
        assert!(response.text().await.contains("revision"));
    };
    let deletion = async {
        let deletion = DeleteRangeRequest {
            prev_kv: true,
            ..delete_range(&key(50), &key(KEYS))
        };
        let deleted = deletion.send(server.channel()).await;
        assert_eq!(deleted.expect("it fits").prev_kvs.len(), KEYS - 50);
    };
    tokio::join!(
        join_all((0..10).map(page)),
        join_all((0..4).map(json_page)),
        join_all((0..4).map(json_put)),
        deletion
    );
    assert_all_memory_returns(&server).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn json_that_is_not_read_stays_counted_and_gives_way() {
    let server = member(128).await;
    let all = r#"{"key":"AA==","range_end":"AA=="}"#;
    let _unread = post(server.address(), "/v3/kv/range", all).await;
    let used = metric(&server, r#"keystead_memory_used_bytes{part="answers"}"#).await;
    assert!(used as usize > KEYS * VALUE_BYTES, "{used} bytes");
    let next = post(server.address(), "/v3/kv/range", all).await;
    assert!(next.text().await.len() > KEYS * VALUE_BYTES);
    let stalled = r#"keystead_memory_stalled_clients_total{part="answers"}"#;
    assert_eq!(metric(&server, stalled).await, 1);
}
