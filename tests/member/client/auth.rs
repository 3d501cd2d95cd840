//! The client gets a token when the server requires one, and a new one whenever the server rejects
//! the old one, for calls and streams.

use std::net::SocketAddr;
use std::time::Duration;

use keystead_client::{
    Access, Client, ConnectOptions, Credentials, KeyRange, Kind, Notice, Outcome, Permission,
    Watch, Watcher,
};
use keystead_tests::Server;
use tokio::time::timeout;

use super::{client, eventually, on_each_with};

/// The time limit of each step.
const DEADLINE: Duration = Duration::from_secs(60);

/// A client with the credentials of `user`.
fn as_user(address: SocketAddr, user: &str, password: &str) -> Client {
    Client::lazy(ConnectOptions {
        credentials: Some(Credentials::new(user, password)),
        ..ConnectOptions::new([format!("http://{address}")])
    })
    .expect("an address is an endpoint")
}

/// A client with the credentials of the user alice, who may read and write below `a/`.
fn alice(address: SocketAddr, password: &str) -> Client {
    as_user(address, "alice", password)
}

async fn permit(root: &Client, prefix: &'static str) {
    let permission = Permission {
        access: Access::ReadWrite,
        keys: KeyRange::prefix(prefix),
    };
    let granted = root.grant_permission("writer", permission).await;
    granted.expect("the role exists");
}

/// Adds the users root and alice, before authentication is enabled.
async fn add_users(server: &Server) {
    let anonymous = client(server);
    for (name, password) in [("root", "rootpw"), ("alice", "alicepw")] {
        let added = anonymous.add_user(name, password).await;
        added.expect("the user is new");
    }
    anonymous.add_role("writer").await.expect("the role is new");
    permit(&anonymous, "a/").await;
    for (user, role) in [("root", "root"), ("alice", "writer")] {
        let granted = anonymous.grant_role(user, role).await;
        granted.expect("user and role exist");
    }
}

/// The next events that a watcher reports, as text.
async fn next_put(watcher: &Watcher) -> String {
    let seen = timeout(DEADLINE, async {
        loop {
            let notice = watcher.next().await.expect("the watch continues");
            match notice.expect("the watch was not cancelled") {
                Notice::Events { events, .. } => return events,
                _ => continue,
            }
        }
    });
    format!("{:?}", seen.await.expect("the put is reported"))
}

#[tokio::test]
async fn the_client_gets_and_renews_tokens() {
    on_each_with(&["--bcrypt-cost", "4"], async |server| {
        add_users(server).await;
        let address = server.address();
        let alice = alice(address, "alicepw");
        alice
            .put("a/before", "v")
            .await
            .expect("authentication is off");
        let enabled = client(server).enable_auth().await;
        enabled.expect("the user root exists");
        // The client learns from this call that it needs a token.
        alice.put("a/k", "1").await.expect("permitted");
        let error = alice.put("b/k", "1").await.expect_err("not permitted");
        assert_eq!(
            (error.kind, error.outcome),
            (Kind::PermissionDenied, Outcome::NotApplied)
        );
        let lock = alice.lock("b/lock");
        let denied = tokio::time::timeout(super::TIMEOUT, lock.lock()).await;
        let error = denied
            .expect("it is not repeated")
            .expect_err("not permitted");
        assert_eq!(error.kind, Kind::PermissionDenied);
        let anonymous = client(server)
            .put("a/k", "2")
            .await
            .expect_err("the call has no token");
        assert_eq!(
            (anonymous.kind, anonymous.outcome),
            (Kind::Unauthenticated, Outcome::NotApplied)
        );
        let wrong = self::alice(address, "guess").put("a/k", "2").await;
        let wrong = wrong.expect_err("the password is wrong");
        assert_eq!(
            (wrong.kind, wrong.outcome),
            (Kind::Unauthenticated, Outcome::NotApplied)
        );
        let watch = Watch::new(KeyRange::prefix("a/"));
        // A separate client, so that no other call renews the token of the watch.
        let watching = self::alice(address, "alicepw");
        let watcher = watching.watch(watch).await.expect("permitted");
        // A server may forget its tokens when it restarts.
        server.kill();
        server.launch();
        let read = alice
            .with_deadline(DEADLINE)
            .get("a/k")
            .await
            .expect("the client gets another token");
        assert_eq!(read.expect("it exists").value, "1");
        alice.put("a/k", "3").await.expect("permitted");
        // The watch survived the restart and has a new token.
        let seen = next_put(&watcher).await;
        assert!(seen.contains("b\"3\""), "{seen}");
    })
    .await;
}

#[tokio::test]
async fn setting_the_same_password_again_only_costs_the_client_a_new_token() {
    on_each_with(&["--bcrypt-cost", "4"], async |server| {
        add_users(server).await;
        let enabled = client(server).enable_auth().await;
        enabled.expect("the user root exists");
        let address = server.address();
        let root = as_user(address, "root", "rootpw");
        let alice = alice(address, "alicepw");
        alice.put("a/k", "1").await.expect("permitted");
        let lease = alice
            .grant(Duration::from_secs(60))
            .await
            .expect("granted")
            .lease;
        // This invalidates all tokens of alice.
        let changed = root.change_password("alice", "alicepw").await;
        changed.expect("the user exists");
        let kept = alice.keep_alive_once(lease).await;
        assert_eq!(
            kept.expect("the client gets another token"),
            Duration::from_secs(60)
        );
        let changed = root.change_password("alice", "alicepw").await;
        changed.expect("the user exists");
        let watch = Watch::new(KeyRange::prefix("a/"));
        let watcher = alice
            .watch(watch)
            .await
            .expect("the client gets another token");
        alice.put("a/k", "2").await.expect("permitted");
        let seen = next_put(&watcher).await;
        assert!(seen.contains("b\"2\""), "{seen}");
    })
    .await;
}

#[tokio::test]
async fn a_revoked_permission_ends_its_watch_and_spares_the_others_and_the_session() {
    let server = Server::start(keystead_tests::Kind::Keystead, &["--bcrypt-cost=4"], &[]).await;
    let server = server.expect("only etcd may be missing");
    add_users(&server).await;
    permit(&client(&server), "b/").await;
    client(&server).enable_auth().await.expect("root exists");
    let root = as_user(server.address(), "root", "rootpw");
    let alice = alice(server.address(), "alicepw");
    let watch = async |prefix| alice.watch(Watch::new(KeyRange::prefix(prefix))).await;
    let kept = watch("a/").await.expect("permitted");
    let revoked = watch("b/").await.expect("permitted");
    let session = alice.session(Duration::from_secs(60)).await;
    let session = session.expect("every user may create a session");

    let taken = root.revoke_permission("writer", KeyRange::prefix("b/"));
    taken.await.expect("the role has it");
    for key in ["b/k", "a/k"] {
        root.put(key, "later").await.expect("permitted");
    }
    assert!(next_put(&kept).await.contains("later"));
    let error = loop {
        match timeout(DEADLINE, revoked.next()).await.expect("in time") {
            Ok(notice) => assert!(!matches!(notice, None | Some(Notice::Events { .. }))),
            Err(error) => break error,
        }
    };
    assert_eq!(error.kind, Kind::PermissionDenied);
    let written = session.put_ephemeral("a/here", "v").await;
    written.expect("the session is alive");
}

#[tokio::test]
async fn no_call_fails_when_a_role_changes() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let key = directory.path().join("key");
    std::fs::write(&key, "a secret that only this test has").expect("it can be written");
    let token = format!("jwt,sign-method=HS256,ttl=10m,priv-key={}", key.display());
    let arguments = ["--bcrypt-cost", "4", "--auth-token", &token];
    on_each_with(&arguments, async |server| {
        add_users(server).await;
        let enabled = client(server).enable_auth().await;
        enabled.expect("the user root exists");
        let address = server.address();
        let root = as_user(address, "root", "rootpw");
        let alice = alice(address, "alicepw");
        let watch = Watch::new(KeyRange::prefix("a/k"));
        let watcher = alice.watch(watch).await.expect("permitted");
        let session = alice.session(Duration::from_secs(9)).await;
        let session = session.expect("every user may create a session");
        session
            .put_ephemeral("a/here", "v")
            .await
            .expect("permitted");
        for prefix in ["b/", "c/", "d/"] {
            alice.put("a/k", prefix).await.expect("permitted");
            let seen = next_put(&watcher).await;
            assert!(seen.contains(prefix), "{seen}");
            // This makes all earlier tokens outdated: they name the auth revision before it.
            permit(&root, prefix).await;
            alice.get("a/k").await.expect("permitted");
            let key = format!("{prefix}k");
            alice.put(key, "v").await.expect("permitted now");
        }
        // Only a successful renewal increases the remaining time.
        let mut last = session.remaining();
        eventually("a renewal", async || {
            let before = std::mem::replace(&mut last, session.remaining());
            (last > before).then_some(())
        })
        .await;
        let here = alice.get("a/here").await.expect("permitted");
        assert_eq!(here.expect("the session's key exists").value, "v");
        session.close().await.expect("permitted");
    })
    .await;
}

#[tokio::test]
async fn a_password_that_has_worked_is_refused_after_a_change_or_a_deletion() {
    on_each_with(&["--bcrypt-cost", "4"], async |server| {
        add_users(server).await;
        let enabled = client(server).enable_auth().await;
        enabled.expect("the user root exists");
        let address = server.address();
        let root = as_user(address, "root", "rootpw");
        let refusal = async |password| {
            let read = alice(address, password).get("a/k").await;
            read.err().map(|error| error.kind)
        };
        assert_eq!(refusal("alicepw").await, None);
        root.change_password("alice", "new").await.expect("changed");
        assert_eq!(refusal("alicepw").await, Some(Kind::Unauthenticated));
        assert_eq!(refusal("new").await, None);
        root.delete_user("alice").await.expect("deleted");
        assert_eq!(refusal("new").await, Some(Kind::Unauthenticated));
    })
    .await;
}
