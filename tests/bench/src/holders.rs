//! Clients that each hold a lock with default settings, and take it again when it is lost.
//!
//! A client prints `NUMBER holds` or `NUMBER lost`. The end of stdin means that the member has
//! stopped. From then on a client prints `NUMBER back` once it has its lock and a response from the
//! member.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Result;
use clap::Args;
use keystead_client::{Client, ConnectOptions};
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::{interval, sleep};

/// The clients start within one renewal interval, so that their load is even.
const RAMP_UP: Duration = Duration::from_millis(3333);
const RETRY_PAUSE: Duration = Duration::from_millis(100);

#[derive(Args)]
pub struct Plan {
    #[arg(value_parser = clap::value_parser!(u32).range(1..1_000_000))]
    clients: u32,
    /// The directory with the endpoints and certificates.
    profile: PathBuf,
    /// Keep no spare connection.
    #[arg(long)]
    no_spare: bool,
}

/// Runs until the process is killed.
pub async fn run(plan: &Plan) -> Result<()> {
    let (restart, restarted) = watch::channel(false);
    let mut starts = interval(RAMP_UP / plan.clients);
    for number in 0..plan.clients {
        starts.tick().await;
        let client = Client::builder(ConnectOptions::from_profile(&plan.profile)?)
            .spare_connection(!plan.no_spare)
            .lazy()?;
        tokio::spawn(hold(client, number, restarted.clone()));
    }

    spawn_blocking(|| std::io::read_to_string(std::io::stdin())).await??;
    restart.send_replace(true);
    std::future::pending().await
}

async fn hold(client: Client, number: u32, mut restarted: watch::Receiver<bool>) {
    let name = format!("app/{}-{number}", std::process::id());
    loop {
        let Ok(guard) = client.lock(name.clone()).lock().await else {
            sleep(RETRY_PAUSE).await;
            continue;
        };
        println!("{number} holds");
        let responded = async {
            restarted.wait_for(|it| *it).await.ok();
            while client.get("app/key").await.is_err() {
                sleep(RETRY_PAUSE).await;
            }
        };
        tokio::select! {
            _ = guard.lost() => {}
            () = responded => println!("{number} back"),
        }
        guard.lost().await;
        println!("{number} lost");
    }
}
