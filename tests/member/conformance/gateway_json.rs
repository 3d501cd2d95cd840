//! The JSON that the gateway accepts, and what it reads from it.

use keystead_tests::{Kind, Server, Session, mask_json, on_both, post};
use serde_json::Value;

/// Records the response. Of a refusal it records only the code, because each server has its own
/// words.
async fn read(s: &mut Session, path: &str, body: &str) {
    let response = post(s.server().address(), &format!("/v3/{path}"), body).await;
    let (head, text) = (response.head(), response.text().await);
    let document: Value = serde_json::from_str(&text).expect("JSON");
    let shown = match document.get("code") {
        Some(code) => code.to_string(),
        // `mask_json` would hide a large id.
        None => format!("{} {}", document["ID"], mask_json(&text)),
    };
    s.note(format!("{path} {body:.200}\n    => {head}\n    {shown}"));
}

/// The values in `table`, which are separated by ` | ` or a line's end.
fn values(table: &str) -> impl Iterator<Item = &str> {
    table.lines().flat_map(|line| line.trim().split(" | "))
}

#[tokio::test]
async fn numbers_are_read_as_protojson_reads_them() {
    const NUMBERS: &str = r#"7 | -7 | 0 | -0 | 7.0 | 7.5 | 7e2 | 7E+2 | 700e-2 | 701e-2 | 0.7e1 | 0.07e2 | -0.0 | 0e99
        1.50e1 | 1e18 | 1e19 | 1e400 | 1e-400 | 1e99999999999999999999 | 07 | +7 | 7. | .7 | 0x7 | NaN
        9007199254740993 | 9007199254740993.0 | 9.007199254740993e15 | 9223372036854775807 | 9223372036854775808
        -9223372036854775808 | -9223372036854775809 | 18446744073709551615 | 18446744073709551616
        "7" | "-7" | "-0" | "7.0" | "7.5" | "7e2" | "700e-2" | "07" | "+7" | " 7" | "7 " | "" | "-" | "0x7" | "7a"
        "\u0037" | "1_000" | "NaN" | "null" | "true" | "9223372036854775808" | null | true | [7] | {}"#;
    on_both(async |s| {
        for number in values(NUMBERS) {
            let body = format!(r#"{{"ID":{number}}}"#);
            // The first has a signed id and repeats it. The second has an unsigned one.
            read(s, "lease/timetolive", &body).await;
            read(s, "cluster/member/promote", &body).await;
        }
    })
    .await;
}

#[tokio::test]
async fn bytes_and_texts_are_read_as_protojson_reads_them() {
    const BYTES: &str = r#""YQ==" | "YQ" | "YQ=" | "YQ===" | "YWI=" | "YWI" | "YWJj" | "Y" | "YR==" | "YR" | "" | "===="
        "/+8=" | "_-8=" | "_-8" | "/-8=" | "YQ==YQ==" | "Y Q==" | "\/+8=" | "\u0059Q==" | "ü" | 7 | null | ["YQ=="]
        "YWJj\n" | "YQ==\n" | "YWJj\nYWJj" | "YW\r\nJj\r\n" | "YQ==\r\n\r\n" | "YQ\r\n" | "YWI\n" | "YQ=\n=\n\n\n""#;
    const TEXTS: &str = r#""a" | "ü" | "\u00e4" | "\ud83d\ude00" | "\ud83d" | "\u0000" | "\x" | "a\"b" | 7 | true | null"#;
    on_both(async |s| {
        for value in values(BYTES) {
            let put = format!(r#"{{"request_put":{{"key":"YQ==","value":{value}}}}}"#);
            let txn = format!(r#"{{"success":[{put},{{"request_range":{{"key":"YQ=="}}}}]}}"#);
            read(s, "kv/txn", &txn).await;
        }
        for name in values(TEXTS) {
            read(s, "auth/role/add", &format!(r#"{{"name":{name}}}"#)).await;
        }
        read(s, "auth/role/list", "").await;
    })
    .await;
}

#[tokio::test]
async fn names_enums_nulls_and_lists_are_read_as_protojson_reads_them() {
    const RANGES: &str = r#""sort_order":"DESCEND" | "sortOrder":"DESCEND" | "SortOrder":"DESCEND" | "sort_order":2
        "sort_order":"descend" | "sort_order":"2" | "sort_order":2.0 | "sort_order":2.5 | "sort_order":9 | "sort_order":-1
        "sort_order":2147483648 | "sort_order":null | "sort_order":true | "sort_order":"" | "sort\u005forder":2
        "count_only":true | "count_only":"true" | "count_only":1 | "count_only":null | "count_only" : false
        "limit":1,"limit":1 | "keys_only":true,"keysOnly":true | "limit":null,"limit":1 | "x":1,"x":2 | "Limit":1
        "x":{"limit":[1,{"y":"}"}]},"limit":1 | "x":1e999 | "":1 | "[x.y]":1 | "@type":"x" | "limit":1, | "x":tru"#;
    const TXNS: &str = r#"{"success":null} | {"success":[]} | {"success":[null]} | {"success":{}} | {"success":[{}]}
        {"success":[{"request_txn":{}}]} | {"success":[{"request_range":null,"request_txn":{}}]} | {"success":[[]]}
        {"success":[{"request_range":{"key":"YQ=="},"request_txn":{}}]} | {"success":[{"request_txn":[]}]}
        {"compare":[{"key":"YQ==","target":"MOD","mod_revision":0}]} | {"compare":[{"key":"eg==","target":"VALUE","value":""}]}
        {"compare":[{"key":"YQ==","version":1,"value":""}]} | {"compare":[{"key":"YQ==","version":1,"value":null}]}
        {"compare":[{"key":"YQ==","result":"NONSENSE","version":1}]} | {} {"x": | {}x | "{}" | true"#;
    const MEMBERS: &str = r#"{"ID":7,"peerURLs":[null]} | {"ID":7,"peerURLs":"http://127.0.0.1:1"} | {"ID":7,"peerURLs":[7]}
        {"ID":7,"peerURLs":["http://127.0.0.1:1"]}"#;
    on_both(async |s| {
        for key in ["YQ==", "Yg=="] {
            read(s, "kv/put", &format!(r#"{{"key":"{key}"}}"#)).await;
        }
        for fields in values(RANGES) {
            let range = format!(r#" {{ "key":"YQ==", "range_end":"eg==", {fields} }} "#);
            read(s, "kv/range", &range).await;
        }
        for txn in values(TXNS) {
            read(s, "kv/txn", txn).await;
        }
        for member in values(MEMBERS) {
            read(s, "cluster/member/update", member).await;
        }
        read(s, "kv/range", "\u{feff}{\"key\":\"YQ==\"}").await;
        let deep = format!("{}{}", "[".repeat(9000), "]".repeat(9000));
        read(s, "kv/range", &format!(r#"{{"key":"YQ==","x":{deep}}}"#)).await;
    })
    .await;
}

/// Sends `depth` transactions, each in the previous one. Returns the status and the response
/// without its header.
async fn nest(server: &Server, depth: usize) -> String {
    let (open, close) = (r#"{"success":[{"request_txn":"#, "}]}");
    let innermost = r#"{"success":[{"request_range":{"key":"YQ=="}}]}"#;
    let txn = [&open.repeat(depth - 1), innermost, &close.repeat(depth - 1)].concat();
    let response = post(server.address(), "/v3/kv/txn", &txn).await;
    // The text is too deep for `mask_json`.
    let (head, text) = (response.head(), response.text().await.replace(' ', ""));
    let below_header = text
        .split_once(r#""succeeded""#)
        .map_or(&*text, |(_, rest)| rest);
    format!("{head} {below_header}")
}

#[tokio::test]
async fn transactions_in_json_can_be_nested_up_to_the_operation_limit() {
    on_both(async |s| {
        read(s, "kv/put", r#"{"key":"YQ==","value":"Yg=="}"#).await;
        for depth in [1, 42, 43, 50, 51, 128, 129, 256, 257, 3000] {
            let response = nest(s.server(), depth).await;
            assert_eq!(
                response.starts_with("200 "),
                depth <= 128,
                "{depth}: {response}"
            );
            s.note(format!("{depth}: {response}"));
        }
    })
    .await;
}

#[tokio::test]
async fn the_deepest_transaction_in_json_fits_the_stack() {
    let server = Server::start(Kind::Keystead, &["--max-txn-ops", "1000000"], &[]).await;
    let server = server.expect("only etcd may be missing");
    for (depth, status) in [(256, "200 "), (257, "400 "), (100_000, "400 ")] {
        let response = nest(&server, depth).await;
        assert!(response.starts_with(status), "{depth}: {response}");
    }
}
