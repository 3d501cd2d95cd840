//! Single requests at a low rate, from Keystead's client to each member in turn. No two of them
//! share a log entry or a wake-up.

use std::path::PathBuf;
use std::time::Instant;

use anyhow::Result;
use clap::{Args, ValueEnum};
use keystead_client::background::use_runtime_of_this_thread;
use keystead_client::{Client, ConnectOptions};
use serde_json::Value;

use crate::report::{histogram, percentiles};
use crate::schedule::due_times;

const KEY: &str = "app/key";
const VALUE: &[u8] = &[b'v'; 256];

#[derive(Args)]
pub struct Plan {
    operation: Operation,
    /// The directory with the endpoints and certificates.
    profile: PathBuf,
    /// Operations per second.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..))]
    rate: u32,
    #[arg(long, default_value_t = 1000)]
    count: usize,
}

#[derive(Clone, Copy, ValueEnum)]
enum Operation {
    Put,
    Get,
    /// Lock and unlock.
    Lock,
}

/// Prints a line when the clients have connected. Returns the latencies.
pub async fn run(plan: &Plan) -> Result<Value> {
    use_runtime_of_this_thread();
    let options = ConnectOptions::from_profile(&plan.profile)?;
    let mut clients = Vec::new();
    for endpoint in &options.endpoints {
        let endpoints = vec![endpoint.clone()];
        let client = Client::lazy(ConnectOptions {
            endpoints,
            ..options.clone()
        })?;
        client.put(KEY, VALUE).await?;
        clients.push(client);
    }
    println!("connected");

    let (mut due, mut latency) = (due_times(plan.rate.into()), histogram());
    for client in clients.iter().cycle().take(plan.count) {
        due.recv().await;
        let began = Instant::now();
        match plan.operation {
            Operation::Put => drop(client.put(KEY, VALUE).await?),
            Operation::Get => drop(client.get(KEY).await?),
            Operation::Lock => client.lock("app/lock").lock().await?.unlock().await?,
        }
        latency.saturating_record(began.elapsed().as_micros() as u64);
    }
    Ok(percentiles(&latency))
}
