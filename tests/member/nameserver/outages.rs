//! The nameserver while its cluster is down, refuses it, or has forgotten the changes that it
//! missed.

use std::time::Duration;

use keystead_client::{
    Access, Client, Compact, ConnectOptions, Credentials, KeyRange, Permission, Put,
};
use keystead_tests::{Process, eventually, keystead};
use rustix::process::Signal;
use serde_json::{Value, json};

use super::dig::Dig;
use super::process::{Nameserver, get};
use super::{add, client, connect_options, delete, on_each};

#[tokio::test]
#[ignore = "needs dig"]
async fn it_answers_through_an_outage_and_says_how_stale_it_is() {
    let Some(dig) = Dig::installed() else { return };
    on_each(async |server| {
        add(&client(server), "api", "10.0.0.1:80", Value::Null).await;
        server.kill();
        let nameserver = Nameserver::start(server, &[]).await;
        nameserver
            .process
            .logs("cannot read the registry yet")
            .await;
        let output = dig.output(&nameserver, "api.keystead").await;
        assert!(
            output.contains("SERVFAIL") && output.contains("EDE: 14"),
            "{output}"
        );
        for path in ["/health", "/targets"] {
            assert_eq!(get(nameserver.http, path).await.0, 503, "{path}");
        }
        server.restart().await;
        nameserver.becomes("current").await;

        server.kill();
        eventually("a stale second", async || {
            (nameserver.metric("staleness_seconds").await >= 1.0).then_some(())
        })
        .await;
        let output = dig.output(&nameserver, "api.keystead").await;
        assert!(
            output.contains("10.0.0.1") && output.contains("EDE: 3"),
            "{output}"
        );
        assert!(
            output.contains("stale for ") && !output.contains("for 0 s"),
            "{output}"
        );
        let output = dig.output(&nameserver, "none.keystead").await;
        assert!(
            output.contains("NXDOMAIN") && output.contains("EDE: 19"),
            "{output}"
        );
        assert_eq!(nameserver.json("/health").await["state"], "stale");
        assert_eq!(get(nameserver.http, "/health").await.0, 200);
        assert_eq!(
            nameserver.json("/targets").await[0]["targets"][0],
            "10.0.0.1:80"
        );

        server.restart().await;
        nameserver
            .process
            .logs("responses are up to date again")
            .await;
        eventually("an answer without a mark", async || {
            let output = dig.output(&nameserver, "api.keystead").await;
            (!output.contains("EDE")).then_some(())
        })
        .await;
    })
    .await;
}

#[tokio::test]
#[ignore = "needs dig"]
async fn it_reads_the_registry_again_if_its_missed_changes_were_compacted() {
    let Some(dig) = Dig::installed() else { return };
    on_each(async |server| {
        add(&client(server), "gone", "10.0.0.1:80", Value::Null).await;
        add(&client(server), "kept", "10.0.0.2:80", Value::Null).await;
        let nameserver = Nameserver::ready(server, &[]).await;
        server.kill();
        nameserver.becomes("stale").await;
        nameserver.process.signal(Signal::STOP);
        server.restart().await;
        let client = client(server);
        delete(&client, "gone/10.0.0.1:80").await;
        let revision = add(&client, "new", "10.0.0.3:80", Value::Null).await;
        let compacted = client
            .compact(Compact {
                revision,
                physical: false,
            })
            .await;
        compacted.expect("a compaction");
        nameserver.process.signal(Signal::CONT);
        nameserver.reaches(revision).await;
        let table: &[(&str, &[&str])] = &[
            ("gone.keystead", &["NXDOMAIN aa", "^keystead. 0 SOA"]),
            (
                "kept.keystead",
                &["NOERROR aa", "kept.keystead. 0 A 10.0.0.2"],
            ),
            (
                "new.keystead",
                &["NOERROR aa", "new.keystead. 0 A 10.0.0.3"],
            ),
        ];
        dig.check(&nameserver, table).await;
    })
    .await;
}

#[tokio::test]
async fn a_refusal_ends_the_start_but_later_only_makes_the_answers_stale() {
    on_each(async |server| {
        let root = || {
            let options = ConnectOptions {
                credentials: Some(Credentials::new("root", "secret")),
                ..connect_options(server)
            };
            Client::lazy(options).expect("an address is an endpoint")
        };
        let (before_restart, root) = (root(), root());
        let anonymous = client(server);
        add(&anonymous, "api", "10.0.0.1:80", Value::Null).await;
        for name in ["root", "dns"] {
            anonymous.add_user(name, "secret").await.expect("a user");
            anonymous.add_role(name).await.expect("a role");
            anonymous.grant_role(name, name).await.expect("a grant");
        }
        let keys = KeyRange::prefix("services/");
        let reading = Permission {
            access: Access::Read,
            keys: keys.clone(),
        };
        let granted = anonymous.grant_permission("dns", reading.clone()).await;
        granted.expect("a grant");
        anonymous.enable_auth().await.expect("root exists");

        let endpoints = format!("--endpoints={}", server.address());
        let user = "--user=dns:secret";
        let arguments = [
            "dns",
            &endpoints,
            user,
            "--listen=127.0.0.1:0",
            "--prefix=a/",
        ];
        let mut refused = Process::start(keystead(), &arguments);
        assert_eq!(refused.ended().await.code(), Some(1));
        refused
            .logs("cannot read the registry: etcdserver: permission denied")
            .await;

        let nameserver = Nameserver::ready(server, &[user]).await;
        let revoked = before_restart.revoke_permission("dns", keys).await;
        revoked.expect("it was granted");
        // etcd checks a watch only when it is created.
        server.restart().await;
        nameserver.process.logs("permission denied").await;
        assert_eq!(nameserver.json("/health").await["state"], "stale");
        assert_eq!(nameserver.metric("services").await, 1.0);
        root.grant_permission("dns", reading)
            .await
            .expect("a grant");
        let revision = add(&root, "new", "10.0.0.2:80", Value::Null).await;
        nameserver.reaches(revision).await;
        nameserver.becomes("current").await;
    })
    .await;
}

#[tokio::test]
#[ignore = "needs dig"]
async fn an_endpoint_that_lost_its_lease_during_an_outage_is_served_for_a_while() {
    let Some(dig) = Dig::installed() else { return };
    on_each(async |server| {
        let granted = client(server).grant(Duration::from_secs(3600)).await;
        let lease = granted.expect("a lease").lease;
        let put = Put {
            lease,
            ..Put::new("services/api/10.0.0.1:80", r#"{"Addr":"10.0.0.1:80"}"#)
        };
        client(server).put_with(put).await.expect("a write");
        let nameserver = Nameserver::ready(server, &[]).await;
        server.kill();
        nameserver.becomes("stale").await;
        nameserver.process.signal(Signal::STOP);
        server.restart().await;
        let revision = delete(&client(server), "api/10.0.0.1:80").await;
        nameserver.process.signal(Signal::CONT);
        nameserver.reaches(revision).await;

        let output = dig.output(&nameserver, "api.keystead").await;
        assert!(output.contains("10.0.0.1"), "{output}");
        assert_eq!(nameserver.json("/targets").await, json!([]));
        eventually("the end of the fallback", async || {
            (nameserver.metric("services").await == 0.0).then_some(())
        })
        .await;
        let output = dig.output(&nameserver, "api.keystead").await;
        assert!(output.contains("NXDOMAIN"), "{output}");
    })
    .await;
}
