//! A complete service. It registers its address, follows its peers and its configuration, and
//! writes a report while it leads. It starts during an outage, and stops cleanly on SIGTERM.
//!
//! ```text
//! service 10.0.0.1:80
//! keystead put config/report/workers 8
//! keystead get report
//! ```

use std::sync::Arc;
use std::time::Duration;

use keystead_client::{Client, ClientBuilder, Endpoint, Leadership, LiveConfig, Resolver};
use tokio::signal::unix::{SignalKind, signal};

type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

#[tokio::main]
async fn main() -> Result {
    tracing_subscriber::fmt()
        .with_writer(std::io::stderr)
        .init();
    let address = std::env::args().nth(1).ok_or("usage: service ADDRESS")?;
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;

    let client = ClientBuilder::from_env()?.lazy()?.with_offline_start();
    let served = tokio::select! {
        served = serve(&client, &address) => served,
        _ = terminate.recv() => Ok(()),
        _ = interrupt.recv() => Ok(()),
    };
    // Waits until the address and the leadership are gone.
    client.shutdown().await?;
    served
}

async fn serve(client: &Client, address: &str) -> Result {
    let workers = client.config("config/report/workers", parse_workers);
    let workers = workers.with_default(1).await?;
    let peers = client.resolve("services/report").await?;
    let endpoint = Endpoint::new(address);
    let _registration = client.register("services/report", endpoint).await?;

    let election = client
        .election("elections/report")
        .with_retry_refusals(true);
    let work = |leadership| report(leadership, address, &peers, &workers);
    Ok(election.lead(address.to_owned(), work).await?)
}

fn parse_workers(value: &[u8]) -> Result<u32> {
    Ok(str::from_utf8(value)?.trim().parse()?)
}

async fn report(
    leadership: Arc<Leadership>,
    address: &str,
    peers: &Resolver,
    workers: &LiveConfig<u32>,
) -> Result {
    tracing::info!("{address} leads");
    loop {
        let (instances, workers) = (peers.endpoints()?.len(), workers.current());
        let report = format!("leader={address} instances={instances} workers={workers}");
        leadership.put("report", report).await?;
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}
