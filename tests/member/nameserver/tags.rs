//! The names of tags, and endpoints in maintenance.

use keystead_client::{Endpoint, MaintenanceTarget, Register};
use keystead_tests::{Server, eventually};
use serde_json::{Value, json};

use super::dig::Dig;
use super::process::Nameserver;
use super::{TIMEOUT, add, client, delete, on_each};

const FOUND: &str = "NOERROR aa";
const NO_NAME: &[&str] = &["NXDOMAIN aa", "^keystead. 0 SOA"];

#[rustfmt::skip]
const ANSWERS: &[(&str, &[&str])] = &[
    ("primary.db.keystead", &[FOUND, "primary.db.keystead. 0 A 10.0.0.1"]),
    ("v2.db.keystead", &[FOUND, "v2.db.keystead. 0 A 10.0.0.1", "v2.db.keystead. 0 A 10.0.0.2"]),
    ("_Primary._tcp.db.keystead SRV", &[
        FOUND,
        "_Primary._tcp.db.keystead. 0 SRV 0 256 5432 10-0-0-1.addr.keystead.",
        "+10-0-0-1.addr.keystead. 0 A 10.0.0.1",
    ]),
    ("_db._primary.keystead SRV", &[
        FOUND,
        "_db._primary.keystead. 0 SRV 0 256 5432 10-0-0-1.addr.keystead.",
        "+10-0-0-1.addr.keystead. 0 A 10.0.0.1",
    ]),
    ("_db._new.keystead SRV", NO_NAME),
    ("admin.db.keystead", &[FOUND, "admin.db.keystead. 0 A 10.0.1.1"]),
    ("new.admin.db.keystead", &[FOUND, "new.admin.db.keystead. 0 A 10.0.1.1"]),
    ("new.db.keystead", NO_NAME),
    ("v2.primary.db.keystead", NO_NAME),
    ("a.b.db.keystead", &[FOUND, "a.b.db.keystead. 0 A 10.0.0.1"]),
    ("b.db.keystead", &[FOUND, "^keystead. 0 SOA"]),
    ("a.db.keystead", NO_NAME),
    ("b.a.db.keystead", NO_NAME),
    ("primary.keystead", NO_NAME),
];

#[tokio::test]
#[ignore = "needs dig"]
async fn a_tag_has_a_name_unless_a_nested_service_has_it() {
    let Some(dig) = Dig::installed() else { return };
    on_each(async |server| {
        let client = &client(server);
        let nameserver = Nameserver::ready(server, &[]).await;
        add(
            client,
            "db",
            "10.0.0.1:5432",
            json!({"tags": ["primary", "v2", "a.b", "x=y", 7]}),
        )
        .await;
        add(
            client,
            "db",
            "10.0.0.2:5432",
            json!({"tags": ["V2", "admin"]}),
        )
        .await;
        let last = add(client, "db/admin", "10.0.1.1:80", json!({"tags": ["new"]})).await;
        nameserver.reaches(last).await;
        dig.check(&nameserver, ANSWERS).await;
        let reason = "the service db/admin has the DNS name of the tag admin";
        let problem = json!({"service": "db", "address": null, "reason": reason});
        assert_eq!(nameserver.json("/problems").await, json!([problem]));

        add(client, "db", "10.0.0.1:5432", Value::Null).await;
        nameserver
            .reaches(delete(client, "db/admin/10.0.1.1:80").await)
            .await;
        let table: &[(&str, &[&str])] = &[
            (
                "admin.db.keystead",
                &[FOUND, "admin.db.keystead. 0 A 10.0.0.2"],
            ),
            ("primary.db.keystead", NO_NAME),
        ];
        dig.check(&nameserver, table).await;
        assert_eq!(nameserver.metric("problems").await, 0.0);
    })
    .await;
}

#[tokio::test]
#[ignore = "needs dig"]
async fn an_endpoint_in_maintenance_has_no_record_and_is_a_target_while_it_runs() {
    let Some(dig) = Dig::installed() else { return };
    let server = Server::keystead().await;
    let client = client(&server);
    let nameserver = Nameserver::ready(&server, &[]).await;
    let endpoint = Endpoint::new("10.0.0.1:80").with_tags(["primary"]);
    let register = Register {
        ttl: 2 * TIMEOUT,
        ..Register::new("services/db", endpoint.expect("a tag"))
    };
    let registration = client.register_with(register).await.expect("a write");
    let target = MaintenanceTarget::Instance {
        service: "services/db".into(),
        address: "10.0.0.1:80".into(),
    };
    client
        .start_maintenance(&target, "")
        .await
        .expect("a write");
    let labels = eventually("the maintenance", async || {
        let labels = nameserver.json("/targets").await[0]["labels"].clone();
        (labels["__meta_keystead_maintenance"] == "true").then_some(labels)
    })
    .await;
    assert_eq!(labels["__meta_keystead_tags"], ",primary,");
    let answer = dig.ask(&nameserver, "primary.db.keystead").await;
    assert_eq!(answer, [FOUND, "^keystead. 0 SOA"]);

    registration.withdraw().await.expect("a write");
    eventually("the target to leave", async || {
        (nameserver.json("/targets").await == json!([])).then_some(())
    })
    .await;
}

#[tokio::test]
#[ignore = "needs dig"]
async fn the_log_explains_a_name_whose_service_lacks_the_prefix() {
    let Some(dig) = Dig::installed() else { return };
    let server = Server::keystead().await;
    let (client, value) = (client(&server), json!({"Addr": "10.0.0.1:80"}).to_string());
    client.put("db/10.0.0.1:80", value).await.expect("a write");
    let nameserver = Nameserver::ready(&server, &[]).await;
    eventually("the warning", async || {
        assert_eq!(dig.ask(&nameserver, "primary.db.keystead").await, NO_NAME);
        let log = nameserver.process.log();
        log.contains("register it as services/db").then_some(())
    })
    .await;
}
