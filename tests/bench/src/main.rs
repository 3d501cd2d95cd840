//! `keystead-bench`: a load generator for servers with etcd's v3 API. It uses little CPU itself. A
//! run measures one workload and prints JSON. The scripts beside this crate run it against etcd and
//! Keystead in turn.

mod admin;
mod caller;
mod holders;
mod kubernetes;
mod load;
mod lone;
mod pages;
mod report;
mod schedule;
mod usage;
mod values;
mod wire;

use std::future::Future;
use std::time::Duration;

use anyhow::{Result, ensure};
use clap::{Args, Parser, Subcommand};
use tokio::runtime::{Builder, LocalOptions};

use crate::admin::Action;
use crate::caller::{Shape, Workload};
use crate::values::{Content, Values};
use crate::wire::Server;

#[derive(Parser)]
#[command(
    about = "Measure etcd-compatible servers. The generator itself uses a few microseconds of CPU per call"
)]
struct Options {
    /// The members' client addresses, separated by commas. `https://` before one means TLS. `run`
    /// spreads its connections over them; other commands use the first.
    #[arg(
        long,
        global = true,
        default_value = "127.0.0.1:2379",
        value_delimiter = ','
    )]
    endpoint: Vec<Server>,
    /// The members' process ids, separated by commas. Their CPU time and disk writes are reported
    /// per operation.
    #[arg(long, global = true, value_delimiter = ',')]
    pid: Vec<u32>,
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Make unary calls, one after another per client or at a fixed rate.
    Run(Run),
    /// Make the calls of a Kubernetes cluster.
    Kubernetes(kubernetes::Plan),
    /// Make single requests at a low rate with Keystead's client.
    Lone(lone::Plan),
    /// Hold a lock in each of many Keystead clients.
    Hold(holders::Plan),
    /// Make and time one administrative call.
    Do { action: Action },
}

#[derive(Args)]
struct Run {
    workload: Workload,
    #[arg(long, default_value_t = 100)]
    clients: usize,
    /// The number of connections that the clients share [default: a tenth of the clients].
    #[arg(long)]
    connections: Option<usize>,
    #[arg(long, default_value_t = 1)]
    threads: usize,
    #[arg(long, default_value_t = 5.0)]
    seconds: f64,
    /// Run until the standard input ends.
    #[arg(long, conflicts_with = "seconds")]
    until_eof: bool,
    /// Start this many calls per second, even if earlier ones are late. By default each client
    /// waits for its response and calls again.
    #[arg(long)]
    rate: Option<u64>,
    /// The number of different keys.
    #[arg(long, default_value_t = 100_000)]
    keys: u64,
    /// The number of keys that `fill` skips.
    #[arg(long, default_value_t = 0)]
    first_key: u64,
    /// Let `fill` write the keys in a random order.
    #[arg(long)]
    scattered: bool,
    #[arg(long, default_value_t = 256)]
    value_bytes: usize,
    #[arg(long, default_value = "objects")]
    content: Content,
}

fn main() -> Result<()> {
    let options = Options::parse();
    let report = match &options.command {
        Command::Run(run) => load::run(&plan(&options, run)?)?.json(),
        Command::Kubernetes(plan) => {
            on_one_thread(kubernetes::run(plan, &options.endpoint, &options.pid))?
        }
        Command::Lone(plan) => on_one_thread(lone::run(plan))?,
        Command::Hold(plan) => return on_one_thread(holders::run(plan)),
        Command::Do { action } => on_one_thread(admin::run(options.endpoint[0], *action))?,
    };
    println!("{report}");
    Ok(())
}

fn plan(options: &Options, run: &Run) -> Result<load::Plan> {
    ensure!(
        run.clients > 0 && run.threads > 0 && run.keys > 0,
        "clients, threads and keys must be above zero"
    );
    Ok(load::Plan {
        servers: options.endpoint.clone(),
        workload: run.workload,
        shape: Shape {
            keys: run.keys,
            first_key: run.first_key,
            is_scattered: run.scattered,
            values: Values::new(run.content, run.value_bytes),
            value_bytes: run.value_bytes,
        },
        clients: run.clients,
        connections: run.connections.unwrap_or(run.clients / 10).max(1),
        threads: run.threads.min(run.clients),
        duration: (!run.until_eof).then(|| Duration::from_secs_f64(run.seconds)),
        rate: run.rate,
        server_pids: options.pid.clone(),
    })
}

fn on_one_thread<T>(work: impl Future<Output = Result<T>>) -> Result<T> {
    let runtime = Builder::new_current_thread()
        .enable_all()
        .build_local(LocalOptions::default())?;
    runtime.block_on(work)
}
