//! Leases: keys that are deleted when the process that wrote them dies.
//!
//! Needs a member on port 2379 or at `ETCDCTL_ENDPOINTS`: `cargo run -p keystead-examples --bin lease`

use std::time::Duration;

use keystead_client::{ClientBuilder, Loss, Put, Result};

const TTL: Duration = Duration::from_secs(6);

#[tokio::main]
async fn main() -> Result<()> {
    let client = ClientBuilder::from_env()?.connect().await?;
    let client = client.namespace("examples/lease/");

    // A plain lease expires unless it is renewed.
    let lease = client.grant(TTL).await?.lease;
    let put = Put {
        lease,
        ..Put::new("ticket", "valid")
    };
    client.put_with(put).await?;
    println!("renewed for {:?}", client.keep_alive_once(lease).await?);
    let told = client.time_to_live_with_keys(lease).await?;
    println!("its keys: {:?}", told.keys);
    client.revoke(lease).await?;
    println!(
        "the ticket exists: {}",
        client.get("ticket").await?.is_some()
    );

    // A session renews its lease until it is closed, and reports a loss with its cause.
    let session = client.session(TTL).await?;
    session.put_ephemeral("worker", "at work").await?;
    println!("the session is {:?}", session.state());
    client.revoke(session.lease()).await?;
    match session.lost().await {
        Loss::Revoked => println!("it was revoked"),
        other => println!("unexpected: {other:?}"),
    }
    println!(
        "the worker exists: {}",
        client.get("worker").await?.is_some()
    );
    Ok(())
}
