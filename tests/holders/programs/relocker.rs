//! The clients of `tests/bench/restart`: `relocker CLIENTS PROFILE`. Each holds a lock with default settings, and takes it
//! again when it is lost.
//!
//! A client prints `NUMBER holds` or `NUMBER lost`. The end of stdin means that the member has stopped. From then on a
//! client prints `NUMBER back` once it has its lock and a response from the member.

use std::time::Duration;

use anyhow::{Result, bail};
use keystead_client::{Client, ConnectOptions};
use tokio::sync::watch;
use tokio::time::sleep;

/// The clients start within one renewal interval, so that their load is even.
const RAMP_UP: Duration = Duration::from_millis(3333);
const RETRY_PAUSE: Duration = Duration::from_millis(100);

#[tokio::main]
async fn main() -> Result<()> {
    let [_, clients, profile] = &std::env::args().collect::<Vec<_>>()[..] else {
        bail!("usage: relocker CLIENTS PROFILE");
    };
    let clients: u32 = clients.parse()?;
    let (restart, restarted) = watch::channel(false);
    for number in 0..clients {
        let client = Client::lazy(ConnectOptions::from_profile(profile)?)?;
        tokio::spawn(hold(client, number, restarted.clone()));
        sleep(RAMP_UP / clients).await;
    }
    // This blocks only the main thread.
    std::io::read_to_string(std::io::stdin())?;
    restart.send_replace(true);
    std::future::pending().await
}

async fn hold(client: Client, number: u32, mut restarted: watch::Receiver<bool>) {
    loop {
        let Ok(guard) = client.lock(format!("locks/{number}")).lock().await else {
            sleep(RETRY_PAUSE).await;
            continue;
        };
        println!("{number} holds");
        let responded = async {
            restarted.wait_for(|it| *it).await.ok();
            while client.get("key").await.is_err() {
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
