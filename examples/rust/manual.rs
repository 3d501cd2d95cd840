//! Runs all snippets of docs/rust.md in their order. `build.rs` extracts them, and `examples/run` provides the member.

use std::time::Duration;

use keystead_client::*;

const EDITS: &str = include_str!("../../tests/ecosystem/docs/configuration-edits.txt");

fn url() -> String {
    std::env::var("ETCDCTL_ENDPOINTS").expect("ETCDCTL_ENDPOINTS specifies a member for tests")
}

#[tokio::main]
async fn main() -> Result<()> {
    let client = ClientBuilder::from_env()?.connect().await?;
    // The arguments in the page's table.
    let (url, key, value, name) = (url(), "key", "value", "name");
    let (compares, ops) = ([Compare::missing(key)], [Op::Put(Put::new(key, value))]);
    include!(concat!(env!("OUT_DIR"), "/snippets.rs"));
    client.shutdown().await
}

/// The configuration must survive the invalid edits, and end with the last valid one.
async fn check_reloading(client: &Client, workers: impl Fn() -> u32) -> Result<()> {
    edit(client, EDITS.lines().skip(1)).await?;
    while workers() == 4 {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    assert_eq!(workers(), 8);
    Ok(())
}

async fn edit(client: &Client, edits: impl Iterator<Item = &'static str>) -> Result<()> {
    for edit in edits {
        match edit {
            "delete" => _ = client.delete("config/app.json").await?,
            value => _ = client.put("config/app.json", value).await?,
        }
    }
    Ok(())
}
