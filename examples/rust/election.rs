//! An election: one candidate leads and publishes a value. When it resigns, the next candidate leads.
//!
//! Needs a member on port 2379 or at `ETCDCTL_ENDPOINTS`: `cargo run -p keystead-examples --bin election`

use keystead_client::{ClientBuilder, LeaderEvent, Observer, Result};

#[tokio::main]
async fn main() -> Result<()> {
    let client = ClientBuilder::from_env()?.connect().await?;
    let client = client.namespace("examples/election/");
    let election = client.election("scheduler");

    let mut observer = election.observe();
    hear(&mut observer).await?;

    let first = election.campaign("10.0.0.1").await?;
    hear(&mut observer).await?;

    // A guarded write succeeds only while this candidate leads.
    first.put("plan", "made by 10.0.0.1").await?;
    first.proclaim("10.0.0.1, draining").await?;
    hear(&mut observer).await?;

    // The next candidate waits until the leader resigns.
    let term = first.term();
    let (second, resigned) = tokio::join!(election.campaign("10.0.0.2"), first.resign());
    resigned?;
    let second = second?;
    println!("the next term is later: {}", second.term() > term);
    second.resign().await?;
    println!("there is a leader: {}", election.leader().await?.is_some());
    Ok(())
}

async fn hear(observer: &mut Observer) -> Result<()> {
    match observer.next().await? {
        LeaderEvent::Leader(kv) => println!("{} leads", String::from_utf8_lossy(&kv.value)),
        LeaderEvent::NoLeader => println!("there is no leader"),
        LeaderEvent::Disconnected => println!("the leader is unknown"),
    }
    Ok(())
}
