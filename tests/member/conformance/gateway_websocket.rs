//! The JSON gateway over WebSocket.

use std::time::Duration;

use futures::{SinkExt as _, StreamExt as _};
use http::Request;
use http::request::Builder;
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use keystead_tests::{Kind, Server, Session, http, mask_json, on_both, on_both_with, post};
use tokio::io::AsyncWriteExt as _;
use tokio::time::timeout;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::Role;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;

use super::http::call_as;
use super::users::CHEAP;

/// The time limit of a message.
const TIMEOUT: Duration = Duration::from_secs(60);
const WATCH_A: &str = r#"{"create_request":{"key":"YQ=="}}"#;

struct Socket(WebSocketStream<TokioIo<Upgraded>>);

/// A valid handshake, with `headers` in the place of its own.
fn handshake(path: &str, headers: &[(&'static str, &str)]) -> Builder {
    let valid = [
        ("connection", "keep-alive, Upgrade"),
        ("upgrade", "WebSocket"),
        ("sec-websocket-version", "13"),
        ("sec-websocket-key", "AAECAwQFBgcICQoLDA0ODw=="),
    ];
    let kept = valid
        .iter()
        .filter(|(name, _)| headers.iter().all(|(given, _)| given != name));
    kept.chain(headers)
        .fold(Request::get(path), |request, (name, value)| {
            request.header(*name, *value)
        })
}

/// Opens a WebSocket and records the handshake.
async fn open(s: &mut Session, path: &str, headers: &[(&'static str, &str)]) -> Socket {
    let response = http(s.server().address(), handshake(path, headers), "").await;
    let agreed = [
        "upgrade",
        "connection",
        "sec-websocket-accept",
        "sec-websocket-protocol",
    ];
    s.note(format!(
        "{path} {:?}",
        agreed.map(|name| response.headers().get(name))
    ));
    let upgraded = TokioIo::new(response.upgraded().await);
    Socket(WebSocketStream::from_raw_socket(upgraded, Role::Client, None).await)
}

impl Socket {
    async fn send(&mut self, message: impl Into<Message>) {
        let sent = timeout(TIMEOUT, self.0.send(message.into())).await;
        sent.expect("sent in time").expect("the connection is open");
    }

    /// The next message. None at the end of the connection.
    async fn next(&mut self) -> Option<Message> {
        timeout(TIMEOUT, self.0.next())
            .await
            .expect("a message in time")?
            .ok()
    }

    /// The next document. etcd closes a connection without a message that says so.
    async fn document(&mut self) -> String {
        match self.next().await {
            Some(Message::Text(text)) if text.ends_with('}') => mask_json(&text),
            None | Some(Message::Close(_)) => "closed".to_owned(),
            Some(other) => panic!("not one document: {other:?}"),
        }
    }
}

#[tokio::test]
async fn watches_and_keepalives_have_one_document_in_each_message() {
    on_both(async |s| {
        for path in ["/v3/watch", "/v3beta/watch?method=GET"] {
            let mut watch = open(s, path, &[]).await;
            watch.send(WATCH_A).await;
            s.note(watch.document().await);
            let value = "A".repeat(400_000);
            post(
                s.server().address(),
                "/v3/kv/put",
                &format!(r#"{{"key":"YQ==","value":"{value}"}}"#),
            )
            .await;
            s.note(watch.document().await.replace(&value, "the value"));
            watch.send(Message::Ping("there?".into())).await;
            s.note(format!("{:?}", watch.next().await));
            watch
                .send(format!(r#"{{"create_request":{{"key":"{value}"}}}}"#))
                .await;
            s.note(watch.document().await);
            watch.send(r#"{"cancel_request":"#).await;
            watch
                .send(Message::binary(&br#"{"watch_id":1}}"#[..]))
                .await;
            s.note(watch.document().await);
            watch.send(Message::Close(None)).await;
            s.note(watch.document().await);
        }
        call_as(s, &[], "lease/grant", r#"{"ID":77,"TTL":500}"#).await;
        let mut lease = open(s, "/v3/lease/keepalive", &[]).await;
        lease.send(r#"{"ID":77} {"ID":78}"#).await;
        s.note(lease.document().await);
        s.note(lease.document().await);
        let mut nothing = open(s, "/v3/nothing", &[]).await;
        s.note(nothing.document().await);
        s.note(nothing.document().await);
    })
    .await;
}

#[tokio::test]
async fn invalid_handshakes_are_refused() {
    on_both(async |s| {
        for request in [
            handshake("/v3/watch", &[("sec-websocket-version", "8")]),
            handshake("/v3/watch", &[("sec-websocket-key", "c2hvcnQ=")]),
            handshake("/v3/watch", &[("upgrade", "h2c")]),
            handshake("/v3/watch", &[("connection", "keep-alive")]),
            handshake("/v3/watch", &[]).method("POST"),
            handshake("/nothing", &[]),
        ] {
            let response = http(s.server().address(), request, "").await;
            let head = format!(
                "{} {:?}",
                response.head(),
                response.headers().get("sec-websocket-version")
            );
            s.note(format!("{head} {}", mask_json(&response.text().await)));
        }
    })
    .await;
}

#[tokio::test]
async fn the_token_comes_in_the_subprotocols_or_a_cookie() {
    on_both_with(&CHEAP, async |s| {
        let root = r#"{"name":"root","password":"r"}"#;
        call_as(s, &[], "auth/user/add", root).await;
        call_as(
            s,
            &[],
            "auth/user/grant",
            r#"{"user":"root","role":"root"}"#,
        )
        .await;
        call_as(s, &[], "auth/enable", "").await;
        let login = call_as(s, &[], "auth/authenticate", root).await;
        let login: serde_json::Value = serde_json::from_str(&login).expect("JSON");
        let token = login["token"].as_str().expect("a token");
        let (spaced, tight) = (format!("Bearer, {token}"), format!("Bearer,{token}"));
        let cookies = format!("a=b; token={token}");
        let protocol = "sec-websocket-protocol";
        for (headers, is_accepted) in [
            (&[(protocol, spaced.as_str())][..], true),
            (&[(protocol, &tight)], true),
            (&[("cookie", &cookies)], true),
            (&[("cookie", &cookies), (protocol, "Bearer, wrong")], true),
            (&[("cookie", "token=wrong"), (protocol, &spaced)], false),
            (&[("authorization", token)], false),
            (&[], false),
        ] {
            let mut watch = open(s, "/v3/watch", headers).await;
            watch.send(WATCH_A).await;
            let created = watch.document().await;
            assert_eq!(!created.contains("canceled"), is_accepted, "{created}");
            s.note(created);
        }
    })
    .await;
}

/// etcd waits for the end of the body before it makes such a call, and a WebSocket's body has none.
#[tokio::test]
async fn a_call_with_one_request_gets_a_response_after_its_first_document() {
    let s = &mut Session::new(Server::keystead().await);
    let mut put = open(s, "/v3/kv/put", &[]).await;
    put.send(r#"{"key":"YQ=="}"#).await;
    assert!(put.document().await.contains(r#""revision":"2""#));
    assert_eq!(put.document().await, "closed");
    let mut malformed = open(s, "/v3/watch", &[]).await;
    malformed.send("nonsense").await;
    assert!(
        malformed
            .document()
            .await
            .contains("Failed to decode request")
    );
    assert_eq!(malformed.document().await, "closed");
}

#[tokio::test]
async fn foreign_pages_and_large_messages_are_refused_and_idle_sockets_end_with_the_member() {
    let flags = ["--cors", "http://a.example:81"];
    let server = Server::start(Kind::Keystead, &flags, &[]).await;
    let s = &mut Session::new(server.expect("only etcd may be missing"));
    let address = s.server().address();
    let foreign = handshake("/v3/watch", &[("origin", "http://b.example")]);
    assert!(http(address, foreign, "").await.head().starts_with("403 "));
    // A browser sends such a POST without asking first.
    for (origin, status) in [
        ("http://b.example", "403 "),
        ("http://a.example:81", "200 "),
    ] {
        let put = Request::post("/v3/kv/put").header("origin", origin);
        let response = http(address, put, r#"{"key":"YQ=="}"#).await;
        assert!(response.head().starts_with(status), "{origin}");
    }
    let read = post(address, "/v3/kv/range", r#"{"key":"YQ=="}"#).await;
    assert!(read.text().await.contains(r#""version":"1""#));

    let mut large = open(s, "/v3/watch", &[("origin", "http://a.example:81")]).await;
    // The head of a masked text frame of 8 MiB.
    let head = b"\x81\xff\0\0\0\0\0\x80\0\0\0\0\0\0";
    let sent = large.0.get_mut().write_all(head);
    timeout(TIMEOUT, sent)
        .await
        .expect("sent in time")
        .expect("sent");
    let closed = large.next().await;
    assert!(
        matches!(&closed, Some(Message::Close(Some(frame))) if frame.code == CloseCode::Size),
        "{closed:?}"
    );

    let _silent = open(s, "/v3/kv/put", &[("origin", &format!("http://{address}"))]).await;
    s.server().terminate();
    assert!(s.server().log().contains(r#""msg":"stopped""#));
}

#[tokio::test]
async fn a_document_that_is_sent_in_pieces_is_one_message() {
    let server = Server::start(Kind::Keystead, &["--memory-budget-bytes=16777216"], &[]).await;
    let s = &mut Session::new(server.expect("only etcd may be missing"));
    let (address, long) = (s.server().address(), "A".repeat(1_400_000));
    for start in ["YTEx", "YTIy", "YTMz"] {
        post(
            address,
            "/v3/kv/put",
            &format!(r#"{{"key":"{start}{long}"}}"#),
        )
        .await;
    }
    let range = r#"{"key":"YQ==","range_end":"Yg=="}"#;
    let mut watch = open(s, "/v3/watch", &[]).await;
    watch.send(format!(r#"{{"create_request":{range}}}"#)).await;
    assert!(watch.document().await.contains("created"));
    post(address, "/v3/kv/deleterange", range).await;
    post(address, "/v3/kv/put", r#"{"key":"YQ=="}"#).await;

    let deletion = watch.document().await;
    assert!(deletion.starts_with(r#"{"result":"#));
    assert_eq!(deletion.matches("DELETE").count(), 3);
    assert!(watch.document().await.contains("YQ=="));
}
