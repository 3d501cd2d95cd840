//! The lines from which an operator learns who failed, who was slow, and who changed users, roles
//! and members.

use std::time::Duration;

use keystead_tests::{Kind, Server, free_address, metric, post};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::{FAST_LOGINS, add_users, logs, run, start};

const REMOTE: &str = r#""remote":"127.0.0.1:"#;

#[tokio::test]
async fn failed_logins_and_refused_and_slow_calls_name_their_user() {
    let server = start(&[FAST_LOGINS, "--warning-unary-request-duration=1ns"]).await;
    add_users(&server).await;
    let billing = r#""user":"billing""#;
    for (line, parts) in [
        ("billing:wrong get a", ["the password is wrong", billing]),
        (
            "nobody:wrong get a",
            ["there is no such user", r#""user":"nobody""#],
        ),
        (
            "billing:s3cret put other/put v",
            ["without permission", "other/put"],
        ),
        (
            "billing:s3cret watch other/watch",
            ["without permission", "other/watch"],
        ),
        (
            "billing:s3cret user list",
            ["without permission", "Auth/UserList"],
        ),
    ] {
        run(&server, &format!("--user {line}"))
            .await
            .expect_err(line);
        let user = if line.starts_with("billing") {
            billing
        } else {
            ""
        };
        logs(&server, &[parts[0], parts[1], user, REMOTE]).await;
    }
    logs(&server, &["request stats", "KV/Put", billing]).await;
    post(server.address(), "/v3/kv/range", r#"{"key":"YQ=="}"#).await;
    logs(&server, &["without a login", "KV/Range", REMOTE]).await;
}

#[tokio::test]
async fn changes_of_users_roles_and_members_name_their_author_and_no_password() {
    let server = start(&[FAST_LOGINS]).await;
    add_users(&server).await;
    let learner = format!(
        "member add m2 --learner --peer-urls http://{}",
        free_address()
    );
    for (line, change) in [
        ("user add ann:s3cret", r#"user add \"ann\""#),
        (
            "user grant-role ann clerks",
            r#"user grant-role \"ann\" \"clerks\""#,
        ),
        (
            "role grant-permission clerks read a",
            r#"\"clerks\" read \"a\""#,
        ),
        ("user delete ann", r#"user delete \"ann\""#),
        (&learner, "member add "),
    ] {
        run(&server, &format!("--user root:s3cret {line}"))
            .await
            .expect(line);
        let made = r#""msg":"made an administrative change""#;
        logs(&server, &[made, change, r#""user":"root""#, REMOTE]).await;
    }
    let refused = run(&server, "--user billing:s3cret role delete clerks").await;
    refused.expect_err("only root may do it");
    logs(&server, &["without permission", "RoleDelete"]).await;
    for absent in ["s3cret", "$2", "role delete"] {
        assert!(!server.log().contains(absent), "{absent}");
    }
}

#[tokio::test]
async fn reaching_the_limit_of_connections_is_logged_and_blocks_no_probe() {
    let metrics = free_address();
    let flags = [
        "--shards=1",
        &format!("--listen-metrics-urls=http://{metrics}"),
    ];
    let mut server = Server::prepare(Kind::Keystead, &flags, &[]).expect("it is built");
    server.limit_open_files(200);
    server.restart().await;
    let reached = "reached the limit of client connections";
    assert!(!server.log().contains(reached));
    let mut open = Vec::new();
    for _ in 0..42 {
        open.push(
            TcpStream::connect(server.address())
                .await
                .expect("a connection"),
        );
    }
    logs(&server, &[reached, r#""limit":42"#]).await;
    // The listener has taken a permit for its first connection in advance.
    let _first = TcpStream::connect(metrics).await.expect("a connection");
    let probe = timeout(
        Duration::from_secs(15),
        metric(metrics, "etcd_server_has_leader"),
    );
    assert_eq!(probe.await, Ok(1.0));
}
