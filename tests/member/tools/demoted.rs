//! A demoted cluster, as its clients, load balancers and operators see it.

use std::process::Command;
use std::time::Duration;

use keystead_client::{Client, ConnectOptions, KeyRange, Notice, Outcome, Watch};
use keystead_proto::etcdserverpb::{LeaseGrantRequest, PutRequest, RangeRequest};
use keystead_proto::replication::replication_client::ReplicationClient;
use keystead_proto::replication::{DemoteRequest, PromoteRequest};
use keystead_tests::{
    Cluster, Kind, Link, Server, Unary, eventually, http, keep_alive, keystead, output_of, post,
};
use tokio::time::timeout;
use tonic::transport::Channel;

/// The time limit of a call that must succeed, with room for a busy machine.
const TIMEOUT: Duration = Duration::from_secs(60);
/// How long a member gets to respond to a call that it must not respond.
const DEADLINE: Duration = Duration::from_secs(1);

async fn demote(channel: Channel) {
    let mut replication = ReplicationClient::new(channel);
    eventually("a demotion", async || {
        replication.demote(DemoteRequest {}).await.ok()
    })
    .await;
}

/// Whether a member responds to a linearizable read, a write and a keepalive.
async fn served_calls(channel: Channel, lease: i64) -> [bool; 3] {
    let (key, channel) = (|| "k".into(), || channel.clone());
    let read = RangeRequest {
        key: key(),
        ..Default::default()
    };
    let write = PutRequest {
        key: key(),
        ..Default::default()
    };
    let (read, written, renewed) = tokio::join!(
        timeout(DEADLINE, read.send(channel())),
        timeout(DEADLINE, write.send(channel())),
        timeout(DEADLINE, keep_alive(channel(), lease)),
    );
    [
        matches!(read, Ok(Ok(_))),
        matches!(written, Ok(Ok(_))),
        matches!(renewed, Ok(Ok(_))),
    ]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_a_demotion_no_member_serves_clients_not_even_a_leader_that_missed_it() {
    let cluster = Cluster::start(Kind::Keystead, 3, &[]).await;
    let cluster = cluster.expect("only etcd may be missing");
    let grant = async || {
        LeaseGrantRequest { ttl: 600, id: 0 }
            .send(cluster.channel(0))
            .await
            .ok()
    };
    let lease = eventually("a lease", grant).await.id;
    let old = cluster.leader().await;
    let serves =
        async || (served_calls(cluster.channel(old), lease).await == [true; 3]).then_some(());
    eventually("the answers of a primary", serves).await;
    cluster.network().isolate(old, Link::Hold);
    demote(cluster.channel((old + 1) % 3)).await;
    for member in [old, (old + 1) % 3, (old + 2) % 3] {
        assert_eq!(
            served_calls(cluster.channel(member), lease).await,
            [false; 3],
            "member {member}"
        );
    }
    let revision = cluster
        .status((old + 1) % 3)
        .await
        .expect("a status")
        .header
        .map(|it| it.revision);
    cluster.network().heal();
    let status = eventually("the old leader's demotion", async || {
        let status = cluster.status(old).await.ok()?;
        status
            .errors
            .contains(&"role:DEMOTED ".to_owned())
            .then_some(status)
    });
    assert_eq!(status.await.header.map(|it| it.revision), revision);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_demoted_member_reports_its_role_and_its_clients_resume_after_a_promotion() {
    let server = Server::keystead().await;
    let endpoint = server.address().to_string();
    let client = Client::lazy(ConnectOptions::new([&endpoint])).expect("a valid endpoint");
    let client = client.with_deadline(TIMEOUT);
    let session = client
        .session(Duration::from_secs(600))
        .await
        .expect("a session");
    let watcher = client
        .watch(Watch::new(KeyRange::key("k")))
        .await
        .expect("a watch");
    demote(server.channel()).await;

    // On a busy machine the deadline may pass during an attempt.
    let impatient = client.with_deadline(DEADLINE);
    let refused = eventually("a refusal", async || {
        let error = impatient
            .put("k", "refused")
            .await
            .expect_err("it is demoted");
        error
            .message
            .contains("this cluster was demoted")
            .then_some(error)
    });
    assert_eq!(refused.await.outcome, Outcome::NotApplied);
    for (path, status, text) in [
        ("/health", "503", "ROLE DEMOTED"),
        ("/health?serializable=true", "200", "true"),
        ("/readyz", "503", "its role is DEMOTED"),
        (
            "/readyz?exclude=linearizable_read",
            "503",
            "its role is DEMOTED",
        ),
        ("/livez", "200", "ok"),
        (
            "/metrics",
            "200",
            "keystead_cluster_role{role=\"demoted\"} 1",
        ),
    ] {
        let response = http(server.address(), http::Request::get(path), "").await;
        assert!(
            response.head().starts_with(status),
            "{path}: {}",
            response.head()
        );
        assert!(response.text().await.contains(text), "{path}");
    }
    let json = post(server.address(), "/v3/kv/put", r#"{"key":"aw=="}"#)
        .await
        .text()
        .await;
    assert!(json.contains("its role is DEMOTED"), "{json}");
    let mut command = Command::new(keystead());
    command.args([
        "--endpoints",
        &endpoint,
        "--command-timeout=60s",
        "endpoint",
        "status",
    ]);
    let status = output_of(&mut command);
    assert!(
        String::from_utf8_lossy(&status.stdout).contains("role:DEMOTED"),
        "{status:?}"
    );

    let request = PromoteRequest {
        force: true,
        bump_revision: 0,
        bump_to_clock: false,
    };
    let mut replication = ReplicationClient::new(server.channel());
    eventually("a promotion", async || {
        replication.promote(request).await.ok()
    })
    .await;
    eventually("a write", async || {
        session.put_ephemeral("k", "accepted").await.ok()
    })
    .await;
    loop {
        match timeout(TIMEOUT, watcher.next())
            .await
            .expect("a notice")
            .expect("the watch continues")
        {
            Some(Notice::Events { events, .. }) => {
                break assert_eq!(events[0].kv.value, "accepted");
            }
            Some(
                Notice::Disconnected { .. } | Notice::Resumed { .. } | Notice::Progress { .. },
            ) => {}
            other => panic!("the watch lost its place: {other:?}"),
        }
    }
}
