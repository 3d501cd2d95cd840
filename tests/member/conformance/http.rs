//! HTTP/1.1 on the client port: version, health checks and every path of the JSON gateway.

use std::net::SocketAddr;
use std::time::Duration;

use http::Request;
use keystead_tests::{
    Server, Session, both_kinds, free_address, http, mask_json, on_both, on_both_with, post,
};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::users::CHEAP;

/// How long a server may take to close a connection.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Sends a request without a body and records the response.
async fn ask(s: &mut Session, request: http::request::Builder) {
    let call = format!("{:?} {:?}", request.method_ref(), request.uri_ref());
    let response = http(s.server().address(), request, "").await;
    let head = response.head();
    let body = response.text().await;
    s.note(format!("{call}\n    => {head}\n    {}", mask_json(&body)));
}

/// Sends JSON with these headers to the gateway and records the response.
pub(super) async fn call_as(
    s: &mut Session,
    headers: &[(&str, &str)],
    path: &str,
    body: &str,
) -> String {
    let mut request = Request::post(format!("/v3/{path}"));
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    let response = http(s.server().address(), request, body).await;
    let head = response.head();
    let text = response.text().await;
    // A stream has one JSON document per line. The number of lines of a snapshot differs between
    // the servers, so only the last is recorded.
    let first = match path {
        "maintenance/snapshot" => text.lines().count().saturating_sub(1),
        _ => 0,
    };
    let lines: Vec<String> = text.lines().skip(first).map(mask_json).collect();
    s.note(format!(
        "{path} {body}\n    => {head}\n    {}",
        lines.join("\n    ")
    ));
    text
}

async fn call(s: &mut Session, path: &str, body: &str) -> String {
    call_as(s, &[], path, body).await
}

#[tokio::test]
async fn pages_and_health_checks_return_the_same_responses() {
    on_both(async |s| {
        for path in [
            "/health",
            "/health?serializable=true&exclude=NOSPACE",
            "/livez",
            "/livez?verbose",
            "/livez/serializable_read",
            "/livez/linearizable_read",
            "/livez/",
            "/readyz",
            "/readyz?exclude=serializable_read&exclude=nothing",
            "/readyz/data_corruption?verbose",
            "/readyz/serializable_read",
            "/readyz/linearizable_read?exclude=linearizable_read&verbose=1",
            "/readyz/non_learner",
            "/readyz?verbose&exclude=data_corruption&exclude=serializable_read&exclude=linearizable_read",
            "/version",
            "/",
            "/v2/keys",
            "/config/local/log",
            "/debug/pprof/",
            "/v3",
            "//health",
            "/a/../version",
        ] {
            ask(s, Request::get(path)).await;
            ask(s, Request::options(path)).await;
        }
        for path in ["/health", "/readyz", "/livez/serializable_read", "/version", "/debug/vars"] {
            ask(s, Request::put(path)).await;
            ask(s, Request::head(path)).await;
        }
    })
    .await;
}

#[tokio::test]
async fn health_checks_report_alarms_unless_they_are_excluded() {
    on_both(async |s| {
        for alarm in ["NOSPACE", "CORRUPT"] {
            let raise = format!(r#"{{"action":"ACTIVATE","memberID":"1","alarm":"{alarm}"}}"#);
            call(s, "maintenance/alarm", &raise).await;
            for path in [
                "/health",
                "/health?exclude=NOSPACE",
                "/health?exclude=NOSPACE&exclude=CORRUPT",
                "/livez",
                "/readyz/data_corruption",
                "/readyz?exclude=data_corruption",
            ] {
                ask(s, Request::get(path)).await;
            }
            let disarm = raise.replace("ACTIVATE", "DEACTIVATE");
            call(s, "maintenance/alarm", &disarm).await;
        }
        ask(s, Request::get("/health")).await;
    })
    .await;
}

#[tokio::test]
async fn origins_and_hosts_are_checked_against_the_flags() {
    let flags = [
        "--cors",
        "http://a.example:80,http://b.example:80",
        "--host-whitelist",
        "a.example,::1",
    ];
    on_both_with(&flags, async |s| {
        for origin in ["http://a.example:80", "http://c.example:80", "*"] {
            ask(
                s,
                Request::get("/version")
                    .header("host", "a.example")
                    .header("origin", origin),
            )
            .await;
        }
        ask(s, Request::get("/version").header("host", "a.example:1")).await;
        ask(s, Request::get("/version").header("host", "[::1]:1")).await;
        ask(s, Request::get("/version").header("host", "c.example:1")).await;
        ask(
            s,
            Request::options("/v3/kv/put").header("host", "c.example"),
        )
        .await;
    })
    .await;
}

#[tokio::test]
async fn the_gateway_can_be_switched_off() {
    on_both_with(&["--enable-grpc-gateway=false"], async |s| {
        call(s, "kv/range", r#"{"key":"YQ=="}"#).await;
        ask(s, Request::get("/version")).await;
    })
    .await;
}

#[tokio::test]
async fn keys_leases_locks_and_elections_are_served_as_json() {
    on_both(async |s| {
        for (path, body) in [
            ("kv/put", r#"{"key":"YQ==","value":"Yg=="}"#),
            ("kv/put", r#"{"key":"YQ==","value":"Yw==","prevKv":true}"#),
            ("kv/put", ""),
            ("kv/put", r#"{"key":"Yg==","lease":"9"}"#),
            ("kv/range", r#"{"key":"YQ==","range_end":"eg==","sort_order":"DESCEND","limit":5}"#),
            ("kv/range", r#"{"key":"YQ==","revision":"99","unknown":[{}]}"#),
            ("kv/range", r#"{"key":"YQ==","count_only":true} trailing"#),
            (
                "kv/txn",
                r#"{"compare":[{"key":"YQ==","target":"VERSION","result":"EQUAL","version":"2"}],
                    "success":[{"request_range":{"key":"YQ=="}},{"requestPut":{"key":"Yg==","value":"Yg=="}}],
                    "failure":[]}"#,
            ),
            ("kv/txn", r#"{"success":[{"request_delete_range":{"key":"Yg==","prev_kv":true}}]}"#),
            ("kv/deleterange", r#"{"key":"Yg=="}"#),
            ("kv/compaction", r#"{"revision":3,"physical":true}"#),
            ("lease/grant", r#"{"ID":77,"TTL":"500"}"#),
            ("lease/grant", r#"{"ID":77,"TTL":"500"}"#),
            ("kv/put", r#"{"key":"bA==","lease":77}"#),
            ("lease/keepalive", r#"{"ID":"77"} {"ID":"78"}"#),
            ("lease/keepalive", ""),
            ("lease/leases", ""),
            ("kv/lease/leases", ""),
            ("lock/lock", r#"{"name":"bG9jaw==","lease":"77"}"#),
            ("lock/unlock", r#"{"key":"bG9jay80ZA=="}"#),
            ("election/leader", r#"{"name":"ZQ=="}"#),
            ("election/campaign", r#"{"name":"ZQ==","lease":"77","value":"bWU="}"#),
            ("election/leader", r#"{"name":"ZQ=="}"#),
            ("election/proclaim", r#"{"value":"bWU="}"#),
            ("election/proclaim", r#"{"leader":{"name":"ZQ==","key":"ZS80ZA==","rev":"9","lease":"77"},"value":"eA=="}"#),
            ("election/resign", r#"{"leader":{"name":"ZQ==","key":"ZS80ZA==","rev":"9","lease":"77"}}"#),
            ("kv/lease/revoke", r#"{"ID":77}"#),
            ("lease/revoke", r#"{"ID":77}"#),
            ("lease/timetolive", r#"{"ID":77,"keys":true}"#),
            ("kv/lease/timetolive", r#"{"ID":77}"#),
            ("maintenance/snapshot", ""),
            ("maintenance/status", ""),
            ("maintenance/hash", ""),
            ("maintenance/hashkv", ""),
            ("maintenance/defragment", ""),
            ("maintenance/transfer-leadership", r#"{"targetID":"7"}"#),
            ("cluster/member/remove", r#"{"ID":"7"}"#),
            ("cluster/member/update", r#"{"ID":"7","peerURLs":["http://127.0.0.1:1"]}"#),
            ("cluster/member/promote", r#"{"ID":"7"}"#),
            ("cluster/member/add", r#"{"peerURLs":["nowhere"]}"#),
            ("nothing", "{}"),
        ] {
            call(s, path, body).await;
        }
        ask(s, Request::get("/v3/kv/range")).await;
        ask(s, Request::get("/v3/kv/nothing")).await;
        ask(s, Request::post("/v3beta/kv/range")).await;
    })
    .await;
}

#[tokio::test]
async fn malformed_requests_and_deadlines_have_the_same_status() {
    on_both(async |s| {
        // The texts differ between the decoders, so only status and headers are recorded.
        for body in [
            "{",
            "[]",
            "null",
            "7",
            r#"{"key":7}"#,
            r#"{"key":"*"}"#,
            r#"{"limit":"x"}"#,
            r#"{"limit":1.5}"#,
        ] {
            let response = post(s.server().address(), "/v3/kv/range", body).await;
            s.note(format!("{body} => {}", response.head()));
        }
        for timeout in ["soon", "", "5S"] {
            let headers = [("grpc-timeout", timeout)];
            call_as(s, &headers, "kv/range", r#"{"key":"YQ=="}"#).await;
        }
        let observe = Request::post("/v3/election/observe").header("grpc-timeout", "1S");
        let response = http(s.server().address(), observe, r#"{"name":"bm9wZQ=="}"#).await;
        let head = response.head();
        // etcd's text depends on whether the timer of its gateway or that of its gRPC server fires
        // first.
        let reset = "stream terminated by RST_STREAM with error code: CANCEL";
        let text = mask_json(&response.text().await).replace(reset, "context deadline exceeded");
        s.note(format!("{head} {text}"));
        let value = "A".repeat(4 << 19);
        let put = format!(r#"{{"key":"YQ==","value":"{value}"}}"#);
        let response = post(s.server().address(), "/v3/kv/put", &put).await;
        let head = response.head();
        s.note(format!("{head} {}", mask_json(&response.text().await)));
    })
    .await;
}

#[tokio::test]
async fn the_gateway_accepts_auth_tokens() {
    on_both_with(&CHEAP, async |s| {
        for (path, body) in [
            ("auth/status", ""),
            ("auth/authenticate", r#"{"name":"root","password":"r"}"#),
            ("auth/user/add", r#"{"name":"root","password":"r"}"#),
            ("auth/user/add", r#"{"name":"ann","password":"a"}"#),
            ("auth/user/changepw", r#"{"name":"ann","password":"b"}"#),
            ("auth/role/add", r#"{"name":"root"}"#),
            ("auth/role/add", r#"{"name":"clerk"}"#),
            (
                "auth/role/grant",
                r#"{"name":"clerk","perm":{"permType":"READ","key":"YQ=="}}"#,
            ),
            ("auth/user/grant", r#"{"user":"root","role":"root"}"#),
            ("auth/user/grant", r#"{"user":"ann","role":"clerk"}"#),
            ("auth/enable", ""),
            ("kv/range", r#"{"key":"YQ=="}"#),
            ("maintenance/snapshot", ""),
            ("watch", r#"{"create_request":{"key":"YQ=="}}"#),
        ] {
            if path != "watch" {
                call(s, path, body).await;
            }
        }
        let mut tokens = Vec::new();
        for (name, password) in [("root", "r"), ("ann", "b")] {
            let login = format!(r#"{{"name":"{name}","password":"{password}"}}"#);
            let response = call(s, "auth/authenticate", &login).await;
            let response: serde_json::Value = serde_json::from_str(&response).expect("JSON");
            tokens.push(response["token"].as_str().expect("a token").to_owned());
        }
        let (root, ann) = (&tokens[0], format!("Bearer {}", tokens[1]));
        for headers in [
            [("authorization", ann.as_str())],
            [("grpc-metadata-token", &tokens[1])],
            [("authorization", "nobody's")],
            [("authorization", root)],
        ] {
            call_as(s, &headers, "kv/range", r#"{"key":"YQ=="}"#).await;
            call_as(s, &headers, "kv/put", r#"{"key":"YQ=="}"#).await;
            call_as(s, &headers, "maintenance/snapshot", "").await;
        }
        let headers = [("authorization", root.as_str())];
        for (path, body) in [
            ("auth/user/get", r#"{"name":"ann"}"#),
            ("auth/user/list", ""),
            ("auth/role/get", r#"{"role":"clerk"}"#),
            ("auth/role/list", ""),
            ("auth/role/revoke", r#"{"role":"clerk","key":"YQ=="}"#),
            ("auth/user/revoke", r#"{"name":"ann","role":"clerk"}"#),
            ("auth/role/delete", r#"{"role":"clerk"}"#),
            ("auth/user/delete", r#"{"name":"ann"}"#),
            ("auth/disable", ""),
        ] {
            call_as(s, &headers, path, body).await;
        }
        call(s, "auth/status", "").await;
    })
    .await;
}

#[tokio::test]
async fn streams_send_one_line_per_message() {
    on_both(async |s| {
        let server = s.server().address();
        call(s, "lease/grant", r#"{"ID":77,"TTL":"500"}"#).await;
        call(s, "election/campaign", r#"{"name":"ZQ==","lease":"77","value":"bWU="}"#).await;
        let mut leaders = post(server, "/v3/election/observe", r#"{"name":"ZQ=="}"#).await;
        let mut changes = post(
            server,
            "/v3/watch",
            r#"{"create_request":{"key":"ZQ==","range_end":"Zg==","start_revision":"1","prev_kv":true}}
               {"create_request":{"key":"ZQ==","start_revision":"-1","watch_id":"7"}}"#,
        )
        .await;
        s.note(leaders.head());
        s.note(changes.head());
        let first = leaders.chunk().await.expect("there is a leader");
        s.note(mask_json(&first));
        let mut seen = Vec::new();
        // Two responses to the create requests and one event, in any order.
        while seen.len() < 3 {
            let chunk = changes.chunk().await.expect("the watch continues");
            seen.extend(chunk.lines().map(mask_json));
        }
        seen.sort();
        s.note(format!("{seen:#?}"));
        call(s, "kv/put", r#"{"key":"ZQ==","value":"eA=="}"#).await;
        let change = changes.chunk().await.expect("the watch continues");
        s.note(mask_json(&change));
    })
    .await;
}

#[tokio::test]
async fn separate_ports_for_http_and_metrics_serve_nothing_else() {
    let (http_port, metrics_port) = (free_address(), free_address());
    for kind in both_kinds() {
        let flags = [
            "--listen-client-http-urls",
            &format!("http://{http_port}"),
            "--listen-metrics-urls",
            &format!("http://{metrics_port}"),
        ];
        // `start` waits with a gRPC call, so this also shows that the client port still serves
        // gRPC.
        let Some(server) = Server::start(kind, &flags, &[]).await else {
            continue;
        };
        let range = r#"{"key":"YQ=="}"#;
        let found = post(http_port, "/v3/kv/range", range).await;
        assert!(found.head().starts_with("200 "), "{kind:?}");
        for (path, status) in [
            ("/readyz", "200 "),
            ("/health", "200 "),
            ("/version", "404 "),
        ] {
            let response = http(metrics_port, Request::get(path), "").await;
            let head = response.head();
            assert!(head.starts_with(status), "{kind:?} {path}: {head}");
            assert!(!head.contains("access-control"), "{kind:?} {path}: {head}");
        }
        assert!(
            closes(server.address(), b"GET /health HTTP/1.1\r\n\r\n").await,
            "{kind:?}"
        );
        assert!(
            closes(http_port, b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await,
            "{kind:?}"
        );
    }
}

/// Sends `begin` on a new connection. Returns whether the server closes it without an HTTP/1.1
/// response of status 200.
async fn closes(address: SocketAddr, begin: &[u8]) -> bool {
    let mut socket = TcpStream::connect(address).await.expect("the port listens");
    socket.write_all(begin).await.expect("sent");
    let mut response = Vec::new();
    let read = timeout(TIMEOUT, socket.read_to_end(&mut response)).await;
    read.is_ok() && !response.starts_with(b"HTTP/1.1 200")
}
