//! Authentication tokens: requested once, shared by all calls, and renewed after every kind of
//! rejection.

use std::sync::atomic::{AtomicUsize, Ordering};

use futures::future::join_all;
use keystead_client::{
    Client, ConnectOptions, Credentials, KeyRange, Kind, Notice, Outcome, Watch,
};
use keystead_proto::etcdserverpb::{AuthenticateResponse, ResponseHeader, WatchResponse};
use keystead_proto::mvccpb::{Event, KeyValue};

use crate::fake::{Act, Fake};
use crate::member::{Member, Reply, say, say_all};

fn client(fake: &Fake) -> Client {
    Client::lazy(ConnectOptions {
        credentials: Some(Credentials::new("root", "secret")),
        ..fake.options()
    })
    .expect("the URL is valid")
}

/// `Fake` reports the first field of a request as its key. For an authentication request that is
/// the user's name.
const AUTHENTICATED: &str = "root";

#[tokio::test]
async fn a_token_is_renewed_after_every_kind_of_rejection() {
    for (code, text) in [
        (16, "etcdserver: invalid auth token"),
        (3, "etcdserver: revision of auth store is old"),
        (3, "etcdserver: user name is empty"),
    ] {
        let fake = Fake::start([Act::Response, Act::Refuse(code, text)]).await;
        client(&fake)
            .put("k", "v")
            .await
            .expect("the call succeeds with a new token");
        assert_eq!(fake.ran(), [AUTHENTICATED, AUTHENTICATED, "k"], "{text}");
        assert_eq!(fake.requests(), 4, "{text}");
    }
}

#[tokio::test]
async fn many_calls_share_one_token_and_one_renewal() {
    const CALLS: usize = 30;
    let stale = Act::Refuse(16, "etcdserver: invalid auth token");
    let mut script = vec![Act::Response];
    script.extend(vec![stale; CALLS]);
    let fake = Fake::start(script).await;
    let client = client(&fake);
    let calls = (0..CALLS).map(|call| client.put(format!("{call}"), "v"));
    for response in join_all(calls).await {
        response.expect("the call succeeds with a new token");
    }
    let ran = fake.ran();
    assert_eq!(ran.len(), 2 + CALLS);
    assert_eq!(ran.iter().filter(|key| **key == AUTHENTICATED).count(), 2);
}

#[tokio::test]
async fn a_wrong_password_fails_without_a_retry_and_the_call_is_not_sent() {
    let wrong = "etcdserver: authentication failed, invalid user ID or password";
    let fake = Fake::start([Act::Refuse(3, wrong)]).await;
    let error = client(&fake).put("k", "v").await.expect_err("wrong");
    assert_eq!(
        (error.kind, error.message.as_str(), error.outcome),
        (Kind::Unauthenticated, wrong, Outcome::NotApplied)
    );
    assert!(!error.retryable);
    assert_eq!(fake.requests(), 1);
}

#[tokio::test]
async fn a_call_fails_after_several_rejected_tokens() {
    let mut script = Vec::new();
    for _ in 0..20 {
        script.extend([
            Act::Response,
            Act::Refuse(16, "etcdserver: invalid auth token"),
        ]);
    }
    let fake = Fake::start(script).await;
    let error = client(&fake)
        .put("k", "v")
        .await
        .expect_err("every token is rejected");
    assert_eq!(
        (error.kind, error.outcome),
        (Kind::Unauthenticated, Outcome::NotApplied)
    );
    assert!((4..=10).contains(&fake.requests()), "{}", fake.requests());
}

#[tokio::test]
async fn calls_have_no_token_until_authentication_is_enabled() {
    let fake = Fake::start([
        Act::Refuse(9, "etcdserver: authentication is not enabled"),
        Act::Response,
        Act::Response,
        Act::Refuse(3, "etcdserver: user name is empty"),
    ])
    .await;
    let client = client(&fake);
    for key in ["a", "b", "c"] {
        client.put(key, "v").await.expect("it is served");
    }
    assert_eq!(fake.ran(), ["a", "b", AUTHENTICATED, "c"]);
}

#[tokio::test]
async fn a_rejected_stream_is_reopened_with_a_new_token() {
    let fake = Fake::start([
        Act::Response,
        Act::Refuse(16, "etcdserver: invalid auth token"),
    ])
    .await;
    let client = client(&fake);
    let mut refused = client.snapshot().await.expect("it opens");
    let error = refused.next().await.expect_err("the token is stale");
    assert_eq!((error.kind, error.retryable), (Kind::Unauthenticated, true));
    let mut again = client.snapshot().await.expect("it opens");
    again.next().await.expect("the token is new");
    assert_eq!(fake.ran()[..2], [AUTHENTICATED, AUTHENTICATED]);
}

#[tokio::test]
async fn a_watch_with_a_rejected_token_continues_with_a_new_one() {
    for reason in [
        "rpc error: code = Unauthenticated desc = etcdserver: invalid auth token",
        "rpc error: code = InvalidArgument desc = etcdserver: revision of auth store is old",
        "rpc error: code = InvalidArgument desc = etcdserver: user name is empty",
        "rpc error: code = PermissionDenied desc = etcdserver: permission denied",
    ] {
        let header = |revision| {
            Some(ResponseHeader {
                revision,
                ..Default::default()
            })
        };
        let creations = AtomicUsize::new(0);
        let member = Member::start(move |call| match call.method.as_str() {
            "Authenticate" => say(&AuthenticateResponse {
                header: header(5),
                token: "a token".to_owned(),
            }),
            "Watch" => {
                let Some(create) = call.watch() else {
                    return Reply::Silence;
                };
                // Like etcd: creation and cancellation in one response, with an id that belongs to
                // no watch.
                let refused = WatchResponse {
                    header: header(5),
                    watch_id: -1,
                    created: true,
                    canceled: true,
                    cancel_reason: reason.to_owned(),
                    ..Default::default()
                };
                let created = WatchResponse {
                    header: header(5),
                    watch_id: create.watch_id,
                    created: true,
                    ..Default::default()
                };
                let event = WatchResponse {
                    header: header(6),
                    watch_id: create.watch_id,
                    events: vec![Event {
                        kv: Some(KeyValue {
                            key: "k".into(),
                            mod_revision: 6,
                            ..Default::default()
                        }),
                        ..Default::default()
                    }],
                    ..Default::default()
                };
                match creations.fetch_add(1, Ordering::Relaxed) {
                    0 => say(&refused),
                    _ => say_all(&[created, event]),
                }
            }
            "Status" => Reply::Silence,
            method => unreachable!("a watch does not call {method}"),
        })
        .await;
        let client = Client::lazy(ConnectOptions {
            credentials: Some(Credentials::new("root", "secret")),
            ..member.options()
        })
        .expect("the URL is valid");
        let watcher = client.watch(Watch::new(KeyRange::all())).await;
        let watcher = watcher.expect("it is created with the second token");
        let notice = watcher.next().await.expect("it has not ended");
        assert!(matches!(notice, Some(Notice::Events { .. })), "{notice:?}");
        assert_eq!(member.calls("Authenticate").len(), 2, "{reason}");
        let streams: Vec<usize> = member
            .calls("Watch")
            .iter()
            .map(|call| call.stream)
            .collect();
        assert!(streams.len() == 2 && streams[0] != streams[1], "{reason}");
    }
}

#[tokio::test]
async fn a_watch_without_permission_ends_after_one_new_token() {
    let member =
        Member::start(|call| match call.method.as_str() {
            "Authenticate" => say(&AuthenticateResponse {
                token: "a token".to_owned(),
                ..Default::default()
            }),
            "Watch" if call.watch().is_some() => say(&WatchResponse {
                watch_id: -1,
                created: true,
                canceled: true,
                cancel_reason:
                    "rpc error: code = PermissionDenied desc = etcdserver: permission denied"
                        .to_owned(),
                ..Default::default()
            }),
            _ => Reply::Silence,
        })
        .await;
    let client = Client::lazy(ConnectOptions {
        credentials: Some(Credentials::new("reader", "secret")),
        ..member.options()
    })
    .expect("the URL is valid");
    let refused = client.watch(Watch::new(KeyRange::all())).await;
    let error = refused.expect_err("it is denied");
    assert_eq!(error.kind, Kind::PermissionDenied);
    assert_eq!(member.calls("Authenticate").len(), 2);
}
