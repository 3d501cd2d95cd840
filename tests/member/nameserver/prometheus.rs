//! The list of targets, and Prometheus with the manual's configuration.

use std::fs;

use http::Request;
use keystead_tests::{Process, Server, eventually, free_address, http, skip_unless_long};
use serde_json::{Value, json};

use super::process::{Nameserver, get};
use super::programs::{installed, recipe};
use super::{add, add_failing, client, on_each};

#[tokio::test]
async fn the_targets_have_the_labels_of_their_endpoints() {
    let server = Server::keystead().await;
    let client = &client(&server);
    let metadata = json!({"zone": "a\"b", "build-id": 7, "canary": true, "tags": ["x"]});
    add(client, "shop/api", "https://me:secret@web/v1", metadata).await;
    add(client, "shop/api", "unix:/run/api", Value::Null).await;
    add_failing(client, "no dns name", "[fd00::1]:80").await;
    let nameserver = Nameserver::ready(&server, &[]).await;
    let failing = json!({"targets": ["[fd00::1]:80"], "labels": {
        "__meta_keystead_service": "no dns name",
        "__meta_keystead_address": "[fd00::1]:80",
        "__meta_keystead_health": "failing",
    }});
    let healthy = json!({"targets": ["web:443"], "labels": {
        "__meta_keystead_service": "shop/api",
        "__meta_keystead_address": "https://me:[redacted]@web/v1",
        "__meta_keystead_health": "healthy",
        "__meta_keystead_metadata_zone": "a\"b",
        "__meta_keystead_metadata_build_id": "7",
        "__meta_keystead_metadata_canary": "true",
        "__meta_keystead_tags": ",x,",
        "__scheme__": "https",
    }});
    for (path, expected) in [
        ("/targets", json!([failing, healthy])),
        ("/targets?service=shop/api&service=none", json!([healthy])),
        ("/targets?service=no%20dns%20name", json!([failing])),
        ("/targets?service=shop", json!([])),
    ] {
        assert_eq!(nameserver.json(path).await, expected, "{path}");
    }
    assert_eq!(
        nameserver.metric(r#"endpoints{health="healthy"}"#).await,
        2.0
    );
    assert_eq!(
        nameserver.metric(r#"endpoints{health="failing"}"#).await,
        1.0
    );
    for (path, status) in [("/targets?servce=api", 400), ("/", 404)] {
        assert_eq!(get(nameserver.http, path).await.0, status, "{path}");
    }
    let posted = http(nameserver.http, Request::post("/targets"), "").await;
    assert!(posted.head().starts_with("405"));
}

#[tokio::test]
#[ignore = "only in the long run"]
async fn prometheus_finds_a_target_and_scrapes_it() {
    if skip_unless_long() {
        return;
    }
    let Some(program) = installed("prometheus") else {
        return;
    };
    on_each(async |server| {
        // The target is the nameserver itself, so Prometheus reads its metrics too.
        let nameserver = Nameserver::ready(server, &[]).await;
        let target = nameserver.http.to_string();
        let revision = add(&client(server), "dns", &target, json!({"zone": "a"})).await;
        nameserver.reaches(revision).await;

        let directory = tempfile::tempdir().expect("a temporary directory");
        let (file, web) = (directory.path().join("prometheus.yml"), free_address());
        let recipe = recipe("scrape_configs").replace("127.0.0.1:8601", &target);
        let configuration = format!("global: {{scrape_interval: 1s}}\n{recipe}");
        fs::write(&file, configuration).expect("it can be written");
        let arguments = [
            format!("--config.file={}", file.display()),
            format!("--storage.tsdb.path={}/data", directory.path().display()),
            format!("--web.listen-address={web}"),
        ];
        let mut prometheus = Process::start(&program, &arguments.each_ref().map(String::as_str));
        prometheus.listens(web).await;

        let series = eventually("a scrape", async || {
            let (_, body) = get(web, "/api/v1/query?query=keystead_dns_services").await;
            let response: Value = serde_json::from_str(&body).ok()?;
            response["data"]["result"].get(0).cloned()
        })
        .await;
        let labels = json!({"__name__": "keystead_dns_services", "instance": target, "job": "dns", "zone": "a"});
        assert_eq!((&series["metric"], &series["value"][1]), (&labels, &json!("1")));
    })
    .await;
}
