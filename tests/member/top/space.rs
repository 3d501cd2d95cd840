//! What fills the store.

use keystead_tests::{Server, eventually};
use serde_json::json;

use super::{FAST_LOGINS, add_users, connect, run, sample, start};

/// Writes 6 MB, and returns the last revision.
async fn fill(server: &Server, key: &'static str) -> i64 {
    let (client, mut revision) = (connect(server, "test", None), 0);
    for _ in 0..60 {
        let put = client.put(key, vec![b'v'; 100_000]).await;
        revision = put.expect("the store has room").header.revision;
    }
    revision
}

#[tokio::test]
async fn the_history_of_one_key_is_named_until_it_is_compacted() {
    let server = start(&[]).await;
    let client = connect(&server, "test", None);
    client
        .put("images/logo", vec![0; 300_000])
        .await
        .expect("a put");
    let revision = fill(&server, "status/heartbeat").await;
    let seen = sample(&server, "top").await;
    let first = &seen["space"]["largest"][0];
    let found = json!([
        first["path"],
        first["keys"],
        first["old_versions"],
        first["mostly"]["path"]
    ]);
    assert_eq!(found, json!(["status/", 1, 59, "status/heartbeat"]));
    let history_bytes = first["history_bytes"].as_u64().expect("a size");
    assert!((5_900_000..5_910_000).contains(&history_bytes), "{seen}");

    let compacted = run(&server, &format!("compaction {revision}")).await;
    compacted.expect("a compaction");
    eventually("the effect of the compaction", async || {
        let seen = sample(&server, "top").await;
        (seen["space"]["largest"][0]["path"] == "images/").then_some(())
    })
    .await;
    let seen = sample(&server, "top --prefix status/").await;
    assert_eq!(seen["space"]["total"]["keys"], 1);
}

#[tokio::test]
async fn a_user_learns_the_space_only_of_prefixes_that_it_may_read() {
    let server = start(&[FAST_LOGINS]).await;
    add_users(&server).await;
    let client = connect(&server, "test", Some("billing"));
    let relay = keystead_client::relay::Relay::new(&client, None);
    for (prefix, is_permitted) in [("billing/", true), ("billing", false), ("", false)] {
        let prefix = prefix.into();
        let request = prost::Message::encode_to_vec(&keystead_proto::top::SpaceRequest { prefix });
        let response = relay.read("/keystead.top.Top/Space", &request).await;
        assert_eq!(response.is_ok(), is_permitted, "{response:?}");
    }
}
