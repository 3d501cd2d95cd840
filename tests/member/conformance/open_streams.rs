//! Streams and waiting calls end when their access does, and only then. etcd keeps them open, so
//! these tests run only on Keystead.

use std::time::Duration;

use futures::channel::mpsc::{UnboundedSender, unbounded};
use keystead_proto::authpb::permission::Type;
use keystead_proto::etcdserverpb::kv_client::KvClient;
use keystead_proto::etcdserverpb::lease_client::LeaseClient;
use keystead_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use keystead_proto::etcdserverpb::*;
use keystead_proto::v3electionpb::election_client::ElectionClient;
use keystead_proto::v3electionpb::{CampaignRequest, LeaderRequest, LeaderResponse};
use keystead_proto::v3lockpb::LockRequest;
use keystead_tests::{
    Kind, Process, Server, Session, Unary, WatchStream, eventually, http, oracle,
};
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tonic::transport::Endpoint;
use tonic::{Code, Request, Status, Streaming};

use super::requests::{delete, grant, put, range, watch};
use super::users::{
    CHEAP, change_password, enable, forbid, log_in, permit, role_add, role_delete, user_delete,
    user_grant, user_revoke,
};

const TIMEOUT: Duration = Duration::from_secs(60);
const LEASE: i64 = 7;
/// The keys with which root holds the lock and leads the election.
const HOLDERS: [&str; 2] = ["a/lock/1", "a/election/1"];

#[derive(Clone, Copy, Debug)]
enum Change {
    RevokeRole,
    RevokePermission,
    DeleteRole,
    NewPassword,
    DeleteUser,
}

/// A member with the users of [`enable`]. Its session is root's.
struct Scene {
    s: Session,
    alice: String,
}

/// What alice has open.
struct Streams {
    watch: WatchStream,
    observer: Streaming<LeaderResponse>,
    waiters: [JoinHandle<Result<(), Status>>; 2],
    keepalives: UnboundedSender<LeaseKeepAliveRequest>,
    renewals: Streaming<LeaseKeepAliveResponse>,
}

impl Scene {
    async fn start(flags: &[&str]) -> Self {
        let server = Server::start(Kind::Keystead, &[&CHEAP, flags].concat(), &[]).await;
        let mut s = Session::new(server.expect("only etcd may be missing"));
        enable(&mut s).await;
        let mut scene = Self {
            s,
            alice: String::new(),
        };
        scene.log_in().await;
        scene
    }

    async fn log_in(&mut self) {
        log_in(&mut self.s, "alice", "alicepw").await;
        self.alice = self.s.token().expect("a token").to_owned();
        log_in(&mut self.s, "root", "rootpw").await;
    }

    /// Calls as root, whose signed token ends with every change of users and roles.
    async fn call(&mut self, request: impl Unary) {
        self.s.call(request).await.expect("root may do everything");
        log_in(&mut self.s, "root", "rootpw").await;
    }

    async fn apply(&mut self, change: Change) {
        match change {
            Change::RevokeRole => self.call(user_revoke("alice", "clerk")).await,
            Change::RevokePermission => self.call(forbid("clerk", "a/", "a0")).await,
            Change::DeleteRole => self.call(role_delete("clerk")).await,
            Change::NewPassword => self.call(change_password("alice", "new")).await,
            Change::DeleteUser => self.call(user_delete("alice")).await,
        }
    }

    fn as_alice<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        let token = self.alice.parse().expect("a token is text");
        request.metadata_mut().insert("token", token);
        request
    }

    /// Makes a call of alice that waits for its turn.
    fn waiter<R: Unary + 'static>(&self, request: R) -> JoinHandle<Result<(), Status>> {
        let (channel, token) = (self.s.channel(), self.alice.clone());
        tokio::task::spawn_local(
            async move { request.send_as(channel, Some(&token)).await.map(drop) },
        )
    }

    async fn open(&mut self) -> Streams {
        for key in HOLDERS {
            self.call(put(key, "root")).await;
        }
        self.call(grant(LEASE, 3600)).await;
        let mut stream = WatchStream::open_as(self.s.channel(), Some(&self.alice));
        for key in ["r/1", "a/1"] {
            stream.create(&mut self.s, watch(key, "", 0));
            assert!(!next(stream.message()).await.canceled);
        }

        let name = "a/election".into();
        let mut election = ElectionClient::new(self.s.channel());
        let observer = election
            .observe(self.as_alice(LeaderRequest { name }))
            .await;
        let mut observer = observer.expect("a stream").into_inner();
        next(observer.message()).await;

        let (keepalives, requests) = unbounded();
        let mut leases = LeaseClient::new(self.s.channel());
        let renewals = leases.lease_keep_alive(self.as_alice(requests)).await;
        let lock = LockRequest {
            name: "a/lock".into(),
            lease: LEASE,
        };
        let campaign = CampaignRequest {
            name: "a/election".into(),
            lease: LEASE,
            value: "alice".into(),
        };
        let mut streams = Streams {
            watch: stream,
            observer,
            waiters: [self.waiter(lock), self.waiter(campaign)],
            keepalives,
            renewals: renewals.expect("a stream").into_inner(),
        };
        self.call(grant(LEASE + 1, 3600)).await;
        streams.renew().await;
        eventually("both waiters", async || {
            let queued = range("a/e", "a/m").send_as(self.s.channel(), self.s.token());
            (queued.await.ok()?.count == 4).then_some(())
        })
        .await;
        streams
    }
}

impl Streams {
    /// Renews a lease without keys, which every user may do.
    async fn renew(&mut self) {
        let request = LeaseKeepAliveRequest { id: LEASE + 1 };
        self.keepalives.unbounded_send(request).expect("it is open");
        assert!(next(self.renewals.message()).await.ttl > 0);
    }
}

async fn next<T>(message: impl Future<Output = Result<Option<T>, Status>>) -> T {
    let message = timeout(TIMEOUT, message).await.expect("in time");
    message.expect("the stream is open").expect("a message")
}

/// Asserts that a stream fails without another message.
async fn end<T: std::fmt::Debug>(message: impl Future<Output = Result<T, Status>>) -> Code {
    let message = timeout(TIMEOUT, message).await.expect("in time");
    message.expect_err("the stream ends").code()
}

/// Runs a test with simple tokens, and with signed ones.
async fn with_both_tokens(test: impl AsyncFn(&[&str])) {
    let key = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(&key, "a secret that only this test has").expect("written");
    let signed = format!(
        "--auth-token=jwt,sign-method=HS256,priv-key={}",
        key.path().display()
    );
    let tasks = tokio::task::LocalSet::new();
    tasks.run_until(test(&[])).await;
    tasks.run_until(test(&[&signed])).await;
}

#[tokio::test]
async fn every_stream_ends_with_its_access_and_shows_no_later_write() {
    use Change::{DeleteRole, DeleteUser, NewPassword, RevokePermission, RevokeRole};
    use Code::{PermissionDenied, Unauthenticated, Unavailable};
    with_both_tokens(async |flags| {
        for (change, of_watch, of_others) in [
            (RevokeRole, Unavailable, PermissionDenied),
            (RevokePermission, Unavailable, PermissionDenied),
            (DeleteRole, Unavailable, PermissionDenied),
            (NewPassword, Unavailable, Unauthenticated),
            (DeleteUser, Unauthenticated, Unauthenticated),
        ] {
            println!("{change:?} {flags:?}");
            let mut scene = Scene::start(flags).await;
            let mut streams = scene.open().await;
            scene.apply(change).await;
            for key in ["a/1", HOLDERS[1]] {
                scene.call(put(key, "secret")).await;
            }

            assert_eq!(end(streams.watch.message()).await, of_watch);
            assert_eq!(end(streams.observer.message()).await, of_others);
            match of_others {
                PermissionDenied => streams.renew().await,
                _ => assert_eq!(end(streams.renewals.message()).await, of_others),
            }
            for waiter in streams.waiters {
                end(async { waiter.await.expect("no panic") }).await;
            }
            for (key, end) in [("a/lock/", "a/lock0"), ("a/election/", "a/election0")] {
                let queue = scene.s.call(range(key, end)).await.expect("a read");
                assert_eq!(queue.count, 1, "only the holder stays in {key}");
            }
        }
    })
    .await;
}

#[tokio::test]
async fn a_change_that_leaves_the_access_ends_nothing() {
    with_both_tokens(async |flags| {
        let mut scene = Scene::start(flags).await;
        let mut streams = scene.open().await;
        scene.call(role_add("other")).await;
        scene
            .call(permit("other", Type::Readwrite, "a/", "a0"))
            .await;
        scene.call(user_grant("alice", "other")).await;
        scene.call(forbid("clerk", "a/", "a0")).await;
        scene.call(change_password("root", "rootpw")).await;
        for key in ["a/1", HOLDERS[1]] {
            scene.call(put(key, "seen")).await;
        }

        assert_eq!(next(streams.watch.message()).await.events.len(), 1);
        next(streams.observer.message()).await;
        streams.renew().await;
        assert!(!streams.waiters.iter().any(JoinHandle::is_finished));
        // As in etcd, the read that ends a wait needs a signed token of the newest revision.
        if flags.is_empty() {
            for (key, waiter) in HOLDERS.into_iter().zip(streams.waiters) {
                scene.call(delete(key)).await;
                waiter.await.expect("no panic").expect("its turn");
            }
        }
    })
    .await;
}

#[tokio::test]
async fn a_download_ends_with_its_access_and_cannot_begin_again() {
    async fn rest<T>(mut parts: Streaming<T>) -> Result<(), Status> {
        while parts.message().await?.is_some() {}
        Ok(())
    }

    with_both_tokens(async |flags| {
        for is_new_password in [false, true] {
            let mut scene = Scene::start(flags).await;
            for number in 0..40 {
                scene
                    .call(put(&format!("q/{number}"), &"v".repeat(200_000)))
                    .await;
            }
            scene.call(user_grant("alice", "root")).await;
            scene.log_in().await;
            let endpoint = Endpoint::from_shared(format!("http://{}", scene.s.server().address()));
            let endpoint = endpoint
                .expect("a URL")
                .initial_stream_window_size(64 << 10);
            let mut maintenance = MaintenanceClient::new(endpoint.connect_lazy());
            let snapshot = maintenance
                .snapshot(scene.as_alice(SnapshotRequest {}))
                .await;
            let mut kv = KvClient::new(endpoint.connect_lazy());
            let keys = kv.range_stream(scene.as_alice(range("q/", "q0"))).await;
            let mut keys = keys.expect("a stream").into_inner();
            next(keys.message()).await;

            let code = if is_new_password {
                scene.apply(Change::NewPassword).await;
                Code::Unauthenticated
            } else {
                scene.call(user_revoke("alice", "root")).await;
                Code::PermissionDenied
            };
            assert_eq!(
                end(rest(snapshot.expect("a stream").into_inner())).await,
                code
            );
            assert_eq!(end(rest(keys)).await, code);
            let again = maintenance
                .snapshot(scene.as_alice(SnapshotRequest {}))
                .await;
            assert_eq!(again.expect_err("a refusal").code(), code);
        }
    })
    .await;
}

#[tokio::test]
async fn an_anonymous_watch_ends_when_authentication_is_turned_on() {
    let server = Server::start(Kind::Keystead, &CHEAP, &[]).await;
    let s = &mut Session::new(server.expect("only etcd may be missing"));
    let mut stream = s.watch();
    stream.create(s, watch("secret", "", 0));
    next(stream.message()).await;
    let request = http::Request::post("/v3/watch");
    let create = r#"{"create_request":{"key":"c2VjcmV0"}}"#;
    let mut in_json = http(s.server().address(), request, create).await;
    in_json.chunk().await.expect("the watcher is created");

    enable(s).await;
    log_in(s, "root", "rootpw").await;
    s.call(put("secret", "v")).await.expect("a put");
    assert_eq!(end(stream.message()).await, Code::Unavailable);
    let rest = in_json.text().await;
    assert!(
        rest.contains("user name is empty") && !rest.contains("events"),
        "{rest}"
    );
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn etcdctl_resumes_what_it_may_still_have() {
    let Some(etcdctl) = oracle("etcdctl") else {
        return;
    };
    let mut scene = Scene::start(&[]).await;
    scene.call(grant(LEASE, 6)).await;
    let endpoints = format!("--endpoints={}", scene.s.server().address());
    let start = |words: &[&str]| {
        Process::start(
            &etcdctl,
            &[&[&endpoints, "--user=alice:alicepw"], words].concat(),
        )
    };
    let mut keeper = start(&["lease", "keep-alive", &LEASE.to_string()]);
    let watcher = start(&["watch", "a/1", "--rev=1"]);
    keeper.logs("keepalived").await;
    watcher.logs("PUT").await;

    scene.call(change_password("alice", "alicepw")).await;
    scene.call(put("a/1", "resumed")).await;
    watcher.logs("resumed").await;

    scene.apply(Change::RevokeRole).await;
    scene.call(put("a/1", "secret")).await;
    watcher.logs("permission denied").await;
    assert!(!watcher.log().contains("secret"));
    let renewals = keeper.log().matches("keepalived").count();
    eventually("another renewal", async || {
        (keeper.log().matches("keepalived").count() > renewals).then_some(())
    })
    .await;
    assert_eq!(keeper.status(), None);
}
