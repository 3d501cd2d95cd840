//! The client behind `etcd grpc-proxy`, which passes on only some headers, and errors without their
//! codes.

use std::time::Duration;

use keystead_client::{
    Client, ConnectOptions, Credentials, KeyRange, Kind, Notice, Outcome, Put, Watch,
};
use keystead_tests::Kind::Etcd;
use keystead_tests::{Process, Server, free_address, oracle};
use tempfile::TempDir;

/// The largest message between the proxy and the server.
const MESSAGE_BYTES: usize = 10_000;

/// A process that ends with the test.
struct Proxy {
    _process: Process,
    _directory: TempDir,
}

impl Proxy {
    /// Returns a proxy for `server` and a client of it, whose first call waits until the proxy
    /// listens.
    fn start(server: &Server, credentials: Option<Credentials>, flags: &[&str]) -> (Proxy, Client) {
        let address = free_address();
        let directory = tempfile::tempdir().expect("a directory");
        let own = [
            format!("--endpoints={}", server.address()),
            format!("--listen-addr={address}"),
            format!("--data-dir={}", directory.path().display()),
            format!("--max-send-bytes={MESSAGE_BYTES}"),
            format!("--max-recv-bytes={MESSAGE_BYTES}"),
        ];
        let own = own.each_ref().map(String::as_str);
        let arguments = [&["grpc-proxy", "start"], &own[..], flags].concat();
        let proxy = Proxy {
            _process: Process::start(oracle("etcd").expect("the server runs"), &arguments),
            _directory: directory,
        };
        let client = Client::lazy(ConnectOptions {
            credentials,
            ..ConnectOptions::new([format!("http://{address}")])
        });
        (
            proxy,
            client.expect("a valid URL").with_deadline(super::TIMEOUT),
        )
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_user_is_known_behind_the_proxy_of_etcd() {
    let flags = ["--bcrypt-cost", "4"];
    let Some(server) = Server::start(Etcd, &flags, &[]).await else {
        return;
    };
    let direct = super::client(&server);
    direct.add_user("root", "secret").await.expect("a user");
    direct.add_role("root").await.expect("a role");
    direct.grant_role("root", "root").await.expect("a grant");
    direct.enable_auth().await.expect("root exists");

    let (_proxy, client) = Proxy::start(&server, Some(Credentials::new("root", "secret")), &[]);
    client.put("k", "1").await.expect("the token is passed on");
    let watcher = client.watch(Watch::new(KeyRange::key("k"))).await;
    let watcher = watcher.expect("the token is passed on for streams too");
    client.put("k", "2").await.expect("the token is passed on");
    let notice = tokio::time::timeout(Duration::from_secs(60), watcher.next()).await;
    let notice = notice.expect("in time").expect("the watch goes on");
    assert!(matches!(notice, Some(Notice::Events { .. })), "{notice:?}");

    let changed = client.change_password("root", "secret").await;
    changed.expect("this ends the user's tokens");
    client.put("k", "3").await.expect("the token is renewed");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn errors_keep_their_kind_and_outcome_behind_the_proxy_of_etcd() {
    let Some(server) = Server::start(Etcd, &[], &[]).await else {
        return;
    };
    let (_proxy, client) = Proxy::start(&server, None, &[]);
    let large = Put::new("k", vec![7; MESSAGE_BYTES]);
    super::client(&server)
        .put_with(large.clone())
        .await
        .expect("a write");
    let small = || Put::new("k", "small");
    for (put, kind, outcome) in [
        (
            Put::new("", "v"),
            Kind::InvalidArgument,
            Outcome::NotApplied,
        ),
        (
            Put {
                lease: 1,
                ..small()
            },
            Kind::LeaseNotFound,
            Outcome::NotApplied,
        ),
        (large, Kind::TooLarge, Outcome::NotApplied),
        (
            Put {
                prev_kv: true,
                ..small()
            },
            Kind::TooLarge,
            Outcome::Unknown,
        ),
    ] {
        let error = client.put_with(put).await.expect_err("it fails");
        assert_eq!((error.kind, error.outcome), (kind, outcome), "{error}");
    }
    let stored = client
        .get("k")
        .await
        .expect("a read")
        .expect("the key exists");
    assert_eq!(stored.value, "small");
}

/// The namespace changes the request's length, so the client cannot tell which message was too
/// large.
#[tokio::test]
#[ignore = "needs etcd"]
async fn a_lock_that_is_too_large_for_the_proxy_is_not_requested_again() {
    let Some(server) = Server::start(Etcd, &[], &[]).await else {
        return;
    };
    let (_proxy, client) = Proxy::start(&server, None, &["--namespace=ns/"]);
    let lock = client.lock("l".repeat(MESSAGE_BYTES));
    let refused = tokio::time::timeout(super::TIMEOUT, lock.lock()).await;
    let error = refused.expect("in time").expect_err("it is too large");
    assert_eq!(
        (error.kind, error.outcome),
        (Kind::TooLarge, Outcome::Unknown)
    );
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_proxy_without_members_is_not_ready() {
    let Some(server) = Server::start(Etcd, &[], &[]).await else {
        return;
    };
    let (_proxy, client) = Proxy::start(&server, None, &[]);
    client
        .ready_within(super::TIMEOUT)
        .await
        .expect("its member runs");
    drop(server);
    let ready = client.ready_within(Duration::from_millis(500)).await;
    ready.expect_err("its member is gone");
}
