//! Auth tokens: when they expire, what signed tokens contain, and how each member treats the tokens
//! of the others.

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use futures::future::join_all;
use futures::stream::{self, StreamExt};
use keystead_proto::authpb::permission::Type;
use keystead_proto::etcdserverpb::watch_client::WatchClient;
use keystead_proto::etcdserverpb::watch_request::RequestUnion;
use keystead_proto::etcdserverpb::*;
use keystead_tests::{
    Cluster, Kind, Server, Session, Unary, both_kinds, eventually, keep_alive_as, on_both_with,
    oracle,
};
use tonic::transport::Channel;
use tonic::{Code, Status};

use super::requests::{FROM_KEY, get, grant, op, put, txn, watch};
use super::users::{
    CHEAP, change_password, enable, forbid, log_in, login, note_code, permit, role_add, role_get,
    user_add, user_delete, user_get, user_grant, user_revoke,
};

/// A limit far above what any condition takes.
const TIMEOUT: Duration = Duration::from_secs(60);

#[tokio::test]
async fn a_token_ends_when_its_user_is_deleted_or_the_password_changes() {
    on_both_with(&CHEAP, async |s| {
        enable(s).await;
        log_in(s, "alice", "alicepw").await;
        let alice = s.token().map(str::to_owned);
        log_in(s, "root", "rootpw").await;
        let root = s.token().map(str::to_owned);
        s.call(forbid("clerk", "b", "c")).await.ok();
        s.set_token(alice.clone());
        s.call(get("b/1")).await.ok();
        s.call(get("a/1")).await.ok();
        s.call(user_get("alice")).await.ok();
        s.set_token(root.clone());
        s.call(user_revoke("alice", "clerk")).await.ok();
        s.set_token(alice.clone());
        s.call(get("a/1")).await.ok();
        s.call(role_get("clerk")).await.ok();
        s.set_token(root.clone());
        s.call(change_password("alice", "other")).await.ok();
        s.set_token(alice);
        s.call(get("a/1")).await.ok();
        log_in(s, "alice", "alicepw").await;
        log_in(s, "alice", "other").await;
        let alice = s.token().map(str::to_owned);
        s.set_token(root.clone());
        s.call(user_delete("alice")).await.ok();
        s.set_token(alice);
        s.call(get("a/1")).await.ok();
        s.call(user_get("alice")).await.ok();
        s.set_token(root.clone());
        // The first `token` header counts, and `authorization` only if there is none.
        for headers in [
            &[("authorization", "")][..],
            &[("authorization", "Bearer ")],
            &[("token", "Bearer ")],
            &[("authorization", ""), ("token", "x")],
            &[("token", ""), ("authorization", "x")],
        ] {
            let mut request = tonic::Request::new(get("a/1"));
            for (name, before) in headers {
                let value = match *before {
                    "x" => "x".to_owned(),
                    before => format!("{before}{}", root.as_deref().unwrap_or_default()),
                };
                let value = value.parse().expect("visible ASCII");
                request.metadata_mut().append(*name, value);
            }
            let mut client = kv_client::KvClient::new(s.channel());
            let read = client.range(request).await;
            note_code(s, &format!("{headers:?}"), read);
        }
        s.call(AuthDisableRequest {}).await.ok();
        s.set_token(None);
        s.call(AuthEnableRequest {}).await.ok();
        s.set_token(root);
        s.call(get("a/1")).await.ok();
    })
    .await;
}

/// Logins run all the time, so a change falls between the comparison of one and its log entry.
#[tokio::test]
async fn a_login_that_overlaps_a_change_of_its_password_gets_no_lasting_token() {
    let server = Server::start(Kind::Keystead, &CHEAP, &[]).await;
    let mut s = Session::new(server.expect("only etcd may be missing"));
    enable(&mut s).await;
    log_in(&mut s, "root", "rootpw").await;
    let mut password = "alicepw".to_owned();
    for round in 0..10 {
        let old = std::mem::replace(&mut password, round.to_string());
        let logins = (0..4).map(async |_| {
            let mut last = None;
            while let Ok(token) = token_of(&s, "alice", &old).await {
                last = Some(token);
            }
            last
        });
        let change = async {
            let change = change_password("alice", &password).send_as(s.channel(), s.token());
            change.await.expect("a change");
        };
        let (tokens, ()) = tokio::join!(join_all(logins), change);
        for token in tokens.into_iter().flatten() {
            let own = user_get("alice").send_as(s.channel(), Some(&token)).await;
            let refusal = own.expect_err("the token is of the old password");
            assert_eq!(refusal.code(), Code::Unauthenticated);
        }
    }
}

#[tokio::test]
async fn an_unused_simple_token_expires() {
    let short = ["--bcrypt-cost", "4", "--auth-token-ttl", "5"];
    on_both_with(&short, async |s| {
        enable(s).await;
        log_in(s, "root", "rootpw").await;
        let begin = Instant::now();
        loop {
            // Waits longer than the TTL before each use, because a use renews the token. etcd
            // removes expired tokens once a second.
            tokio::time::sleep(Duration::from_millis(6100)).await;
            let read = get("a/1").send_as(s.channel(), s.token()).await;
            if let Err(status) = read {
                s.refusal("later", &status);
                break;
            }
            assert!(
                begin.elapsed() < Duration::from_secs(30),
                "the token never expires"
            );
        }
        log_in(s, "root", "rootpw").await;
        s.call(get("a/1")).await.ok();
    })
    .await;
}

/// Starts a server with signed tokens. `keys` is the end of the value of `--auth-token`.
async fn with_signed_tokens(kind: Kind, keys: &str) -> Option<Session> {
    let token = format!("jwt,{keys}");
    let arguments = ["--bcrypt-cost", "4", "--auth-token", &token];
    let server = Server::start(kind, &arguments, &[]).await?;
    let mut session = Session::new(server);
    enable(&mut session).await;
    Some(session)
}

async fn token_of(s: &Session, name: &str, password: &str) -> Result<String, Status> {
    let response = login(name, password).send(s.channel()).await;
    response.map(|response| response.token)
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn signed_tokens_of_etcd_and_keystead_are_interchangeable() {
    if oracle("etcd").is_none() {
        return;
    }
    let directory = tempfile::tempdir().expect("a directory");
    let pair = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).expect("a key pair");
    let file = |name: &str, contents: String| {
        let path = directory.path().join(name);
        std::fs::write(&path, contents).expect("it can be written");
        path.display().to_string()
    };
    let private = file("private.pem", pair.serialize_pem());
    let public = file("public.pem", pair.public_key_pem());
    let both = format!("sign-method=ES256,ttl=10m,priv-key={private},pub-key={public}");
    let signers = tokio::join!(
        with_signed_tokens(Kind::Etcd, &both),
        with_signed_tokens(Kind::Keystead, &both),
    );
    let (etcd, keystead) = (
        signers.0.expect("only etcd may be missing"),
        signers.1.expect("only etcd may be missing"),
    );
    let verifying = format!("sign-method=ES256,pub-key={public}");
    let verifier = with_signed_tokens(Kind::Keystead, &verifying).await;
    let verifier = verifier.expect("only etcd may be missing");
    let refused = token_of(&verifier, "alice", "alicepw")
        .await
        .expect_err("the server has no private key");
    let text = "auth: token signing attempted with verify-only key";
    assert_eq!((refused.code(), refused.message()), (Code::Unknown, text));
    let tokens = [
        token_of(&etcd, "alice", "alicepw")
            .await
            .expect("etcd issues a token"),
        token_of(&keystead, "alice", "alicepw")
            .await
            .expect("keystead issues a token"),
    ];
    let servers = [&etcd, &keystead, &verifier];
    for token in &tokens {
        for s in servers {
            let read = get("a/1").send_as(s.channel(), Some(token)).await;
            assert_eq!(read.expect("permitted").count, 1);
            let denied = get("q/1").send_as(s.channel(), Some(token)).await;
            assert_eq!(
                denied.expect_err("not permitted").code(),
                Code::PermissionDenied
            );
            put("a/1", "v")
                .send_as(s.channel(), Some(token))
                .await
                .expect("permitted");
        }
    }
    // A changed role makes every token outdated, except root's, whose revision is not checked.
    for s in [&etcd, &keystead] {
        let root = token_of(s, "root", "rootpw").await.expect("a token");
        let changed = permit("clerk", Type::Read, "q/", "q0").send_as(s.channel(), Some(&root));
        changed.await.expect("permitted");
        let old = "etcdserver: revision of auth store is old";
        for token in &tokens {
            let refusals = [
                get("a/1").send_as(s.channel(), Some(token)).await.map(drop),
                put("a/1", "v")
                    .send_as(s.channel(), Some(token))
                    .await
                    .map(drop),
                txn(vec![], vec![op(get("a/1"))], vec![])
                    .send_as(s.channel(), Some(token))
                    .await
                    .map(drop),
                get("a/1").send_as(s.channel(), Some(&root)).await.map(drop),
            ];
            for refused in refusals {
                let refused = refused.expect_err("the token is outdated");
                assert_eq!(
                    (refused.code(), refused.message()),
                    (Code::InvalidArgument, old)
                );
            }
        }
        let listed = AuthUserListRequest {}
            .send_as(s.channel(), Some(&root))
            .await;
        assert_eq!(listed.expect("permitted").users, ["alice", "root"]);
        let new_token = token_of(s, "alice", "alicepw").await.expect("a token");
        get("q/1")
            .send_as(s.channel(), Some(&new_token))
            .await
            .expect("permitted now");
    }
}

/// Not on etcd, which keeps tokens only in memory.
#[tokio::test]
async fn a_token_outlives_restarts_until_its_password_changes() {
    let cluster = Cluster::start(Kind::Keystead, 3, &CHEAP).await;
    let mut cluster = cluster.expect("only etcd may be missing");
    let channel = cluster.channel(0);
    for name in ["root", "alice"] {
        let added = user_add(name, "pw").send(channel.clone()).await;
        added.expect("the user is new");
        let granted = user_grant(name, "root").send(channel.clone()).await;
        granted.expect("the user exists");
    }
    let enabled = AuthEnableRequest {}.send(channel.clone()).await;
    enabled.expect("the user root exists");
    let token = async |name| {
        let given = login(name, "pw").send(channel.clone()).await;
        given.expect("the password is right").token
    };
    let (root, alice) = (token("root").await, token("alice").await);
    let read = async |cluster: &Cluster, member, token: &str, expected| {
        eventually(&format!("{expected:?} from member {member}"), async || {
            let read = get("k").send_as(cluster.channel(member), Some(token)).await;
            let code = read.map_or_else(|status| status.code(), |_| Code::Ok);
            assert!(code != Code::Ok || expected == Code::Ok, "a revoked token");
            (code == expected).then_some(())
        })
        .await;
    };

    // Member 2 misses the change, so its file still has alice's token.
    read(&cluster, 2, &alice, Code::Ok).await;
    cluster.member(2).terminate();
    eventually("the new password", async || {
        let changed = change_password("alice", "other").send_as(channel.clone(), Some(&root));
        changed.await.ok()
    })
    .await;
    read(&cluster, 1, &root, Code::Ok).await;
    cluster.member(1).terminate();
    cluster.member(0).terminate();

    // Member 1 can get root's token only from another member.
    let file = Path::new(cluster.member(1).flag("--data-dir")).join("member/TOKENS");
    let saved = fs::read(&file).expect("the tokens were saved");
    assert!(!String::from_utf8_lossy(&saved).contains(&root));
    fs::remove_file(file).expect("it exists");

    (0..3).for_each(|member| cluster.member(member).launch());
    for member in [2, 1, 0] {
        read(&cluster, member, &alice, Code::Unauthenticated).await;
        read(&cluster, member, &root, Code::Ok).await;
    }
}

#[tokio::test]
async fn a_login_outlives_a_crash_without_a_rewrite_of_all_tokens() {
    let long = ["--bcrypt-cost", "4", "--auth-token-ttl", "86400"];
    let server = Server::start(Kind::Keystead, &long, &[]).await;
    let mut s = Session::new(server.expect("only etcd may be missing"));
    enable(&mut s).await;
    let dir = Path::new(s.server().flag("--data-dir")).join("member");
    let saved = async |name: &str| {
        let content = async || fs::read(dir.join(name)).ok().filter(|it| !it.is_empty());
        eventually(name, content).await
    };
    let root = token_of(&s, "root", "rootpw").await.expect("a token");
    let list = saved("TOKENS").await;
    let alice = token_of(&s, "alice", "alicepw").await.expect("a token");
    eventually("the appended login", async || {
        let logins = saved("LOGINS").await;
        String::from_utf8_lossy(&logins).find("alice")
    })
    .await;
    assert_eq!(saved("TOKENS").await, list);

    s.server().kill();
    s.server().restart().await;
    for token in [root, alice] {
        let read = get("a/1").send_as(s.server().channel(), Some(&token)).await;
        read.expect("the token is valid");
    }
}

/// Not on etcd, whose returning member accepts the token for another TTL.
#[tokio::test]
async fn an_expired_token_does_not_return_with_a_member() {
    let short = ["--bcrypt-cost", "4", "--auth-token-ttl", "2"];
    let (mut cluster, away, token) = login_without_one_member(&short).await;
    // Asking whether the token has expired would renew it.
    tokio::time::sleep(Duration::from_secs(4)).await;
    cluster.member(away).launch();
    for member in [away, (away + 1) % 3, (away + 2) % 3] {
        assert!(!accepts(&cluster, member, &token).await, "member {member}");
    }
}

#[tokio::test]
async fn a_returning_member_never_refuses_a_valid_token_that_it_has_missed() {
    let (mut cluster, away, token) = login_without_one_member(&CHEAP).await;
    cluster.member(away).launch();
    assert!(accepts(&cluster, away, &token).await);
}

/// Returns the cluster, the follower that is down, and root's token.
async fn login_without_one_member(flags: &[&str]) -> (Cluster, usize, String) {
    let cluster = Cluster::start(Kind::Keystead, 3, flags).await;
    let mut cluster = cluster.expect("only etcd may be missing");
    let leader = cluster.leader().await;
    let (channel, away) = (cluster.channel(leader), (leader + 1) % 3);
    let added = user_add("root", "pw").send(channel.clone()).await;
    added.expect("the user is new");
    let granted = user_grant("root", "root").send(channel.clone()).await;
    granted.expect("the user exists");
    let enabled = AuthEnableRequest {}.send(channel.clone()).await;
    enabled.expect("the user root exists");
    cluster.member(away).kill();
    let log_in = async || login("root", "pw").send(channel.clone()).await.ok();
    (cluster, away, eventually("a login", log_in).await.token)
}

/// A member's first decision on a token.
async fn accepts(cluster: &Cluster, member: usize, token: &str) -> bool {
    eventually("a decision on the token", async || {
        match get("k").send_as(cluster.channel(member), Some(token)).await {
            Ok(_) => Some(true),
            Err(status) => (status.code() == Code::Unauthenticated).then_some(false),
        }
    })
    .await
}

#[tokio::test]
async fn a_token_is_valid_on_every_member() {
    for kind in both_kinds() {
        let Some(cluster) = Cluster::start(kind, 3, &CHEAP).await else {
            continue;
        };
        let channel = cluster.channel(0);
        for (name, password) in [("root", "rootpw"), ("alice", "alicepw")] {
            let added = user_add(name, password).send(channel.clone()).await;
            added.expect("the user is new");
        }
        role_add("clerk")
            .send(channel.clone())
            .await
            .expect("the name is new");
        for (user, role) in [("root", "root"), ("alice", "clerk")] {
            let granted = user_grant(user, role).send(channel.clone()).await;
            granted.expect("user and role exist");
        }
        let permitted = permit("clerk", Type::Readwrite, "a/", "a0");
        permitted
            .send(channel.clone())
            .await
            .expect("the role exists");
        AuthEnableRequest {}
            .send(channel)
            .await
            .expect("the user root exists");
        for member in 0..3 {
            let given = login("alice", "alicepw")
                .send(cluster.channel(member))
                .await;
            let alice = Some(given.expect("the password is right").token);
            let alice = alice.as_deref();
            for other in 0..3 {
                let channel = cluster.channel(other);
                let begin = Instant::now();
                while let Err(status) = put("a/k", "v").send_as(channel.clone(), alice).await {
                    // An etcd member refuses a token until it has applied the login. Keystead waits
                    // for the login before it responds.
                    let unknown = status.message() == "etcdserver: invalid auth token";
                    let behind = kind == Kind::Etcd && unknown && begin.elapsed() < TIMEOUT;
                    assert!(behind, "{kind:?} {member} {other}: {status}");
                    tokio::time::sleep(Duration::from_millis(10)).await;
                }
                let read = get("a/k").send_as(channel.clone(), alice).await;
                assert_eq!(read.expect("permitted").count, 1);
                let denied = put("b", "v").send_as(channel.clone(), alice).await;
                assert_eq!(
                    denied.expect_err("not permitted").code(),
                    Code::PermissionDenied
                );
                let anonymous = put("a/k", "v").send(channel.clone()).await;
                let text = "etcdserver: user name is empty";
                assert_eq!(
                    anonymous.expect_err("the call has no token").message(),
                    text
                );
                let granted = grant(0, 60).send_as(channel.clone(), alice).await;
                let lease = granted.expect("every user has permission").id;
                let renewal = keep_alive_as(channel.clone(), alice, lease).await;
                assert_eq!(
                    renewal.expect("every user has permission"),
                    60,
                    "{kind:?} {other}"
                );
                let anonymous = keep_alive_as(channel, None, lease).await;
                assert_eq!(
                    anonymous.expect_err("the call has no token").message(),
                    text
                );
            }
        }
        if kind == Kind::Keystead {
            // For a token from a future revision, etcd waits until the client's deadline, so only
            // Keystead is tested.
            let future = Some("lettersofchance.99999999");
            let read = get("a/k").send_as(cluster.channel(2), future).await;
            assert_eq!(
                read.expect_err("no login created this token").code(),
                Code::Unauthenticated
            );
        }
        // A member that responds to a linearizable read has applied everything before it, including
        // the new password.
        let root = login("root", "rootpw").send(cluster.channel(1)).await;
        let root = root.expect("the password is right").token;
        let given = login("alice", "alicepw").send(cluster.channel(0)).await;
        let alice = given.expect("the password is right").token;
        let changed = change_password("alice", "other").send_as(cluster.channel(2), Some(&root));
        changed.await.expect("permitted");
        for member in 0..3 {
            let read = get("a/k")
                .send_as(cluster.channel(member), Some(&alice))
                .await;
            let refused = read.expect_err("the token is invalid");
            assert_eq!(refused.code(), Code::Unauthenticated, "{kind:?} {member}");
        }
    }
}

/// The member does not know yet that authentication is enabled. It must not serve a watch before it
/// has caught up, as in etcd.
#[tokio::test]
async fn a_member_that_missed_enabling_authentication_refuses_watches_without_a_token() {
    let mut cluster = Cluster::start(Kind::Keystead, 3, &CHEAP)
        .await
        .expect("only etcd may be missing");
    let leader = cluster.leader().await;
    let (other, away) = ((leader + 1) % 3, (leader + 2) % 3);
    let channel = cluster.channel(leader);
    let added = user_add("root", "rootpw").send(channel.clone()).await;
    added.expect("the name is new");
    let granted = user_grant("root", "root").send(channel.clone()).await;
    granted.expect("user and role exist");
    cluster.member(away).kill();
    let enabled = AuthEnableRequest {}.send(channel).await;
    enabled.expect("the user root exists");
    for member in [leader, other] {
        cluster.member(member).pause();
    }
    cluster.member(away).launch();

    let channel = cluster.channel(away);
    let begin = Instant::now();
    while let Err(status) = (StatusRequest {}).send(channel.clone()).await {
        assert!(begin.elapsed() < TIMEOUT, "{status}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let first_response = tokio::spawn(first_of_watch(channel.clone()));
    // Gives the member time for a wrong response. On a slow machine the test may miss one, but it
    // cannot fail by mistake.
    tokio::time::sleep(Duration::from_millis(500)).await;
    for member in [leader, other] {
        cluster.member(member).resume();
    }
    match first_response.await.expect("no panic") {
        Ok(Some(response)) => assert!(
            response.canceled && response.cancel_reason.ends_with("user name is empty"),
            "{response:?}"
        ),
        Ok(None) => panic!("the stream ended without an error"),
        Err(status) => assert_eq!(status.code(), Code::Unavailable, "{status}"),
    }
    cluster.ready().await;
    let refused = first_of_watch(channel).await.expect("the member responds");
    let refused = refused.expect("the stream is open");
    assert!(
        refused.cancel_reason.ends_with("user name is empty"),
        "{refused:?}"
    );
}

/// The first response to a client without a token that creates a watcher for every key.
async fn first_of_watch(channel: Channel) -> Result<Option<WatchResponse>, Status> {
    let request = WatchRequest {
        request_union: Some(RequestUnion::CreateRequest(watch("\0", FROM_KEY, 1))),
    };
    let requests = stream::iter([request]).chain(stream::pending());
    let mut responses = WatchClient::new(channel)
        .watch(requests)
        .await?
        .into_inner();
    responses.message().await
}
