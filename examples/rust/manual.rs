//! Runs all snippets of docs/rust.md in their order. `build.rs` extracts them, and `examples/run` provides the member.

use std::time::Duration;

use keystead_client::*;

fn url() -> String {
    std::env::var("ETCDCTL_ENDPOINTS").expect("ETCDCTL_ENDPOINTS specifies a member for tests")
}

#[tokio::main]
async fn main() -> Result<()> {
    let client = Client::connect(ConnectOptions::new([url()])).await?;
    // The arguments in the page's table.
    let (url, key, value, name) = (url(), "key", "value", "name");
    let (compares, ops) = ([Compare::missing(key)], [Op::Put(Put::new(key, value))]);
    include!(concat!(env!("OUT_DIR"), "/snippets.rs"));
    client.shutdown().await
}
