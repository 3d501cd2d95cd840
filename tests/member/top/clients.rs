//! Who loads a cluster, and how an operator ends that.

use futures::channel::oneshot;
use futures::{FutureExt as _, StreamExt as _, future, stream};
use keystead_proto::etcdserverpb::lease_client::LeaseClient;
use keystead_proto::etcdserverpb::watch_client::WatchClient;
use keystead_proto::etcdserverpb::watch_request::RequestUnion;
use keystead_proto::etcdserverpb::{
    AuthenticateRequest, LeaseGrantRequest, LeaseKeepAliveRequest, LeaseKeepAliveResponse,
    WatchCancelRequest, WatchCreateRequest, WatchRequest, WatchResponse,
};
use keystead_tests::{Cluster, Kind, Server, Unary as _, eventually, keystead, post};
use serde_json::{Value, json};
use tokio::process::Command;
use tonic::transport::Channel;
use tonic::{Request, Streaming};

use super::{FAST_LOGINS, add_users, connect, logs, run, sample, start};

fn with_token<T>(message: T, token: &str) -> Request<T> {
    let mut request = Request::new(message);
    let token = token.parse().expect("a token is text");
    request.metadata_mut().insert("token", token);
    request
}

async fn log_in(server: &Server, user: &str) -> String {
    let (name, password) = (user.to_owned(), "s3cret".to_owned());
    let login = AuthenticateRequest { name, password };
    login.send(server.channel()).await.expect("a login").token
}

async fn watch(channel: Channel, token: &str) -> Streaming<WatchResponse> {
    watch_until(channel, token, future::pending()).await
}

/// Creates a watcher, and cancels it after `end`.
async fn watch_until(
    channel: Channel,
    token: &str,
    end: impl Future<Output = ()> + Send + 'static,
) -> Streaming<WatchResponse> {
    let request_union = Some(RequestUnion::CreateRequest(WatchCreateRequest {
        key: "billing/key".into(),
        ..WatchCreateRequest::default()
    }));
    let cancel = end.map(|()| WatchRequest {
        request_union: Some(RequestUnion::CancelRequest(WatchCancelRequest::default())),
    });
    let requests = stream::iter([WatchRequest { request_union }]).chain(cancel.into_stream());
    let requests = requests.chain(stream::pending());
    let opened = WatchClient::new(channel)
        .watch(with_token(requests, token))
        .await;
    let mut responses = opened.expect("a stream").into_inner();
    let created = responses.message().await.expect("a response");
    assert!(created.is_some_and(|it| it.created && !it.canceled));
    responses
}

async fn renew(channel: Channel, token: &str, id: i64) -> Streaming<LeaseKeepAliveResponse> {
    let requests = stream::iter([LeaseKeepAliveRequest { id }]).chain(stream::pending());
    let opened = LeaseClient::new(channel)
        .lease_keep_alive(with_token(requests, token))
        .await;
    let mut responses = opened.expect("a stream").into_inner();
    assert!(responses.message().await.expect("a response").is_some());
    responses
}

async fn grant(server: &Server, token: &str, id: i64) {
    let grant = LeaseGrantRequest { id, ttl: 3600 };
    let granted = grant.send_as(server.channel(), Some(token)).await;
    granted.expect("a lease");
}

/// The sum of a field over the rows of a user.
fn sum(sample: &Value, user: &str, field: &str) -> u64 {
    let clients = sample["clients"].as_array().expect("a list").iter();
    let own = clients.filter(|client| client["user"] == user);
    own.filter_map(|client| client[field].as_u64()).sum()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_command_names_the_noisy_client_of_all_members_and_says_which_are_missing() {
    let cluster = Cluster::start(Kind::Keystead, 3, &[]).await;
    let mut cluster = cluster.expect("only etcd may be missing");
    let writers = [1, 2].map(|member| {
        let client = connect(&cluster.members()[member], "noisy job", None);
        tokio::spawn(async move {
            for number in 0.. {
                client.put(format!("queue/jobs/{number}"), "v").await.ok();
            }
        })
    });
    eventually("the noisy client first", async || {
        let sample = sample(&cluster.members()[0], "top").await;
        let (client, keys) = (&sample["clients"][0], &sample["keys"][0]);
        let found = json!([
            client["program"],
            client["members"],
            keys["path"],
            keys["reads_per_sec"]
        ]);
        (found == json!(["noisy_job", ["m1", "m2"], "queue/jobs/", 0.0])).then_some(())
    })
    .await;
    writers.iter().for_each(|writer| writer.abort());

    cluster.member(1).kill();
    cluster.member(2).kill();
    let view = run(&cluster.members()[0], "top").await;
    let view = view.expect("it needs no quorum");
    for part in [
        "m1 is left out",
        "m2 is left out",
        "CALLS/S",
        "in queue/jobs/",
    ] {
        assert!(view.contains(part), "{part}: {view}");
    }
}

#[tokio::test]
async fn root_sees_the_watches_and_leases_of_a_user_and_disconnects_it() {
    let server = start(&[FAST_LOGINS]).await;
    add_users(&server).await;
    let token = log_in(&server, "billing").await;
    for id in 1..=3 {
        grant(&server, &token, id).await;
    }
    let (cancel, cancelled) = oneshot::channel::<()>();
    let mut first = watch(server.channel(), &token).await;
    let _second = watch_until(server.channel(), &token, cancelled.map(drop)).await;
    let top = "--user root:s3cret top";
    let seen = sample(&server, top).await;
    assert_eq!(
        ["watches", "leases"].map(|it| sum(&seen, "billing", it)),
        [2, 3]
    );
    let root_token = log_in(&server, "root").await;
    let _renewals = renew(server.channel(), &root_token, 1).await;
    assert_eq!(sum(&sample(&server, top).await, "root", "leases"), 1);

    drop(cancel);
    let revoked = run(&server, "--user root:s3cret lease revoke 1").await;
    revoked.expect("the lease exists");
    eventually("fewer watches and leases", async || {
        let seen = sample(&server, top).await;
        let counts = [
            ("billing", "watches"),
            ("billing", "leases"),
            ("root", "leases"),
        ];
        (counts.map(|(user, field)| sum(&seen, user, field)) == [1, 2, 0]).then_some(())
    })
    .await;

    for line in ["top", "top disconnect 127.0.0.1"] {
        let refused = run(&server, &format!("--user billing:s3cret {line}")).await;
        assert!(refused.expect_err(line).contains("the role root"));
    }
    let unknown = run(&server, &format!("{top} disconnect --of-user nobody")).await;
    assert!(
        unknown
            .expect_err("no match")
            .contains("no connection matches")
    );
    let closed = run(&server, &format!("{top} disconnect --of-user billing")).await;
    closed.expect("root may do it");
    first.message().await.expect_err("the connection is closed");
    logs(
        &server,
        &["disconnected clients", "billing", r#""user":"root""#],
    )
    .await;
}

#[tokio::test]
async fn a_client_of_the_gateway_is_listed_with_its_address_and_disconnected() {
    let server = start(&[]).await;
    let create = r#"{"create_request":{"key":"YQ=="}}"#;
    let mut watcher = post(server.address(), "/v3/watch", create).await;
    watcher.chunk().await.expect("the watcher is created");
    let seen = sample(&server, "top --connections --sort watches").await;
    let client = &seen["clients"][0];
    assert_eq!(
        json!([client["host"], client["watches"]]),
        json!(["127.0.0.1", 1])
    );
    let line = format!("top disconnect 127.0.0.1:{}", client["port"]);
    assert_eq!(
        run(&server, &line).await.as_deref(),
        Ok("Closed 1 connection\n")
    );
    eventually("the end of the watcher", async || {
        let seen = sample(&server, "top --sort watches").await;
        (seen["clients"][0]["watches"] == 0).then_some(())
    })
    .await;
}

#[tokio::test]
async fn a_row_without_user_and_program_selects_only_connections_without_them() {
    let server = start(&[]).await;
    let mut of_a_program = watch(server.channel(), "").await;
    let create = r#"{"create_request":{"key":"YQ=="}}"#;
    let mut unnamed = post(server.address(), "/v3/watch", create).await;
    unnamed.chunk().await.expect("the watcher is created");
    for (request, expected) in [
        (r#"{"row":{"host":"127.0.0.1"},"user":"a"}"#, "combined"),
        (r#"{"row":{}}"#, "{}"),
        (r#"{"row":{"host":"127.0.0.1"}}"#, "connections"),
    ] {
        let response = post(server.address(), "/v3/keystead/top/disconnect", request).await;
        let body = response.text().await;
        assert!(body.contains(expected), "{request}: {body}");
    }
    eventually("the end of one watcher", async || {
        let seen = sample(&server, "top --sort watches").await;
        (seen["clients"][1]["watches"] != 1).then_some(())
    })
    .await;
    run(&server, "put billing/key a").await.expect("a put");
    let event = of_a_program.message().await.expect("it stays open");
    assert!(event.is_some_and(|it| it.events.len() == 1));
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn on_etcd_the_command_says_what_is_missing() {
    let Some(etcd) = Server::etcd().await else {
        return;
    };
    for line in ["top", "top disconnect 127.0.0.1"] {
        let error = run(&etcd, line).await.expect_err(line);
        assert!(error.contains("etcd or an older Keystead"), "{error}");
    }
}

#[tokio::test]
async fn of_a_primary_and_its_standby_the_primary_is_shown() {
    let primary = start(&[]).await;
    let source = format!("--standby-of=http://{}", primary.address());
    let flags = [source.as_str(), "--quota-backend-bytes=8388608"];
    let mut standby = Server::prepare(Kind::Keystead, &flags, &[]).expect("it is built");
    standby.launch();
    eventually("a standby", async || {
        run(&standby, "status")
            .await
            .ok()
            .filter(|it| it.contains("standby follows"))
    })
    .await;
    // Addresses are tried in the order of their texts, so the standby's comes first.
    let both = format!(
        "--endpoints=http://localhost:{},http://{}",
        primary.address().port(),
        standby.address()
    );
    let quota = |sample: Value| sample["space"]["quota_bytes"].as_u64().expect("a quota");
    assert_eq!(quota(sample(&standby, "top").await), 8_388_608);
    let output = Command::new(keystead())
        .args([
            "top",
            "-w=json",
            "--command-timeout=60s",
            "--dial-timeout=30s",
            &both,
        ])
        .output()
        .await;
    let seen = serde_json::from_slice(&output.expect("the program can be started").stdout);
    assert_ne!(quota(seen.expect("JSON")), 8_388_608);
}
