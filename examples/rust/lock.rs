//! A lock: one holder at a time, and writes that succeed only for the holder.
//!
//! Needs a member on port 2379 or at `ETCDCTL_ENDPOINTS`: `cargo run -p keystead-examples --bin lock`

use std::time::Duration;

use keystead_client::{ClientBuilder, Kind, Result};

#[tokio::main]
async fn main() -> Result<()> {
    let client = ClientBuilder::from_env()?.connect().await?;
    let client = client.namespace("examples/lock/");
    let lock = client.lock("report");

    let guard = lock.lock().await?;
    println!("the lock is held: {}", guard.held());
    guard.put("report", "first edition").await?;

    println!(
        "free for another client: {}",
        lock.try_lock().await?.is_some()
    );
    if let Err(error) = lock.lock_within(Duration::from_millis(200)).await {
        println!("the other client gave up waiting: {:?}", error.kind);
    }

    // An operator deletes the lock's key, and another client takes the lock.
    client.delete(guard.key().clone()).await?;
    let next = lock.lock().await?;
    println!(
        "the next token is higher: {}",
        next.fencing_token() > guard.fencing_token()
    );
    next.put("report", "second edition").await?;

    // The first holder has not noticed yet. The server checks the lock in the same transaction and refuses the write.
    match guard.put("report", "third edition").await {
        Err(error) if error.kind == Kind::LockLost => println!("the first holder lost the lock"),
        other => println!("unexpected: {other:?}"),
    }
    next.unlock().await?;
    let report = client.get("report").await?.map(|kv| kv.value);
    println!("{}", String::from_utf8_lossy(&report.unwrap_or_default()));
    Ok(())
}
