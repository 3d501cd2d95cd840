//! The load of a Kubernetes cluster, at a fixed rate so that every server does the same work.
//!
//! A run lists all objects and creates the missing ones. Then it measures: API servers watch every
//! kind, and update, replace and read objects. In each interval one of them lists the pods and one
//! compacts. The number of objects stays the same, so runs can follow each other on one store.

mod api_server;
mod conditional;
mod measured;
mod objects;
mod watch;

use std::rc::Rc;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use clap::Args;
use fastrand::Rng;
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio::time::sleep_until;

use self::api_server::ApiServer;
use self::measured::Call;
use self::objects::{Kind, Objects};
use crate::schedule::due_times;
use crate::usage::Usage;
use crate::values::Content;
use crate::wire::Server;

const API_SERVERS: usize = 3;
/// The calls in progress, as Kubernetes limits them by default. Further ones start late, and the
/// wait counts as latency.
const CALLS_IN_FLIGHT: usize = 600;
/// The concurrent writes while the objects are created.
const CREATORS: usize = 32;

/// The size of the cluster and its load.
#[derive(Args)]
pub struct Plan {
    /// The number of pods, of 10 to 20 KB each.
    #[arg(long, default_value_t = 20_000)]
    pods: usize,
    /// The number of nodes, each with a small lease object.
    #[arg(long, default_value_t = 5000)]
    nodes: usize,
    /// Operations per second.
    #[arg(long, default_value_t = 2000)]
    rate: u32,
    /// The seconds between two compactions, and between two lists. Events live for as long.
    #[arg(long, default_value_t = 10)]
    interval_secs: u32,
    /// The duration of the run, in intervals.
    #[arg(long, default_value_t = 3)]
    intervals: u32,
    #[arg(long, default_value = "objects")]
    content: Content,
}

/// Runs the plan. Returns the latencies of each kind of call, and what the processes `pids` used.
///
/// # Errors
/// A call of the preparation, a list, a compaction or a watch fails. Other failed calls are
/// counted.
pub async fn run(plan: &Plan, servers: &[Server], pids: &[u32]) -> Result<Value> {
    ensure!(
        plan.pods > 0 && plan.nodes > 0 && plan.rate > 0 && plan.interval_secs > 0,
        "pods, nodes, rate and interval must be above zero"
    );
    let objects = Rc::new(Objects::new(plan.pods, plan.nodes, plan.content));
    let mut api_servers = Vec::new();
    for server in servers.iter().cycle().take(API_SERVERS) {
        api_servers.push(ApiServer::connect(*server, objects.clone()).await?);
    }
    let first = &api_servers[0];
    create_missing(first, Kind::Pod).await?;
    create_missing(first, Kind::Lease).await?;
    first.renew_event_lease(plan.interval_secs).await?;
    let mut watches = JoinSet::new();
    for api_server in &api_servers {
        for kind in Kind::ALL {
            watches.spawn_local(api_server.watch(kind).await?);
        }
    }

    objects.measured.reset();
    let (begin, own, server) = (Instant::now(), Usage::own()?, Usage::of_all(pids)?);
    let interval = Duration::from_secs(plan.interval_secs.into());
    let starts = || (0..plan.intervals).map(|number| begin + interval * number);
    let work = async {
        tokio::try_join!(
            operate(&api_servers, plan, begin + interval * plan.intervals),
            list_pods(&api_servers[1], starts()),
            compact(&api_servers[2], starts().map(|start| start + interval / 2)),
        )
    };
    let (operations, (), ()) = tokio::select! {
        done = work => done?,
        Some(ended) = watches.join_next() => match ended?? {},
    };
    let server = Usage::of_all(pids)?.zip(server);
    let server = server.map(|(end, begin)| end.since(&begin));
    let cpu_us = |usage: Usage| usage.cpu.as_secs_f64() * 1e6 / operations.max(1) as f64;
    Ok(json!({
        "operations": operations,
        "errors": objects.measured.errors(),
        "elapsed_secs": begin.elapsed().as_secs_f64(),
        "own_cpu_us": cpu_us(Usage::own()?.since(&own)),
        "server_cpu_us": server.map(cpu_us),
        "latency": objects.measured.json(),
    }))
}

/// Creates the objects in a random order, because a real cluster does not write them in the order
/// of their keys.
async fn create_missing(api_server: &ApiServer, kind: Kind) -> Result<()> {
    api_server.list(kind).await?;
    let mut missing = api_server.objects.missing(kind);
    Rng::with_seed(1).shuffle(&mut missing);
    let mut creators = JoinSet::new();
    for share in missing.chunks(missing.len() / CREATORS + 1) {
        let (api_server, share) = (api_server.clone(), share.to_vec());
        creators.spawn_local(async move {
            for number in share {
                api_server.update(kind, number, false).await?;
            }
            anyhow::Ok(())
        });
    }
    creators.join_all().await.into_iter().collect()
}

/// Starts operations at the plan's rate until `end`, and waits for them. Returns their number.
async fn operate(api_servers: &[ApiServer], plan: &Plan, end: Instant) -> Result<usize> {
    let mut due_times = due_times(plan.rate.into());
    let mut random = Rng::new();
    let mut calls = JoinSet::new();
    let mut operations = 0;
    while let Some(due) = due_times.recv().await.filter(|due| *due < end) {
        let api_server = api_servers[operations % api_servers.len()].clone();
        operations += 1;
        // Events share a lease for a while, so they expire in groups.
        if operations.is_multiple_of(plan.rate as usize) {
            let (api_server, ttl_secs) = (api_server.clone(), plan.interval_secs);
            calls.spawn_local(async move {
                let granted = api_server.renew_event_lease(ttl_secs).await;
                api_server.objects.measured.check(granted);
            });
        }
        let (percent, pod, node) = (
            random.u8(..100),
            random.usize(..plan.pods),
            random.usize(..plan.nodes),
        );
        calls.spawn_local(async move {
            let api = &api_server;
            let (call, result) = match percent {
                0..28 => (Call::Pod, api.update(Kind::Pod, pod, false).await),
                28..30 => (Call::Pod, api.update(Kind::Pod, pod, true).await),
                30..35 => (Call::Replacement, api.replace(Kind::Pod, pod).await),
                35..70 => (Call::Lease, api.update(Kind::Lease, node, false).await),
                70..85 => (Call::Event, api.create_event().await),
                _ => (Call::Get, api.get(Kind::Pod, pod).await),
            };
            api.objects.measured.record(call, due.elapsed());
            api.objects.measured.check(result);
        });
        while calls.try_join_next().transpose()?.is_some() {}
        if calls.len() >= CALLS_IN_FLIGHT {
            calls.join_next().await.transpose()?;
        }
    }
    calls.join_all().await;
    Ok(operations)
}

async fn list_pods(api_server: &ApiServer, times: impl Iterator<Item = Instant>) -> Result<()> {
    for time in times {
        sleep_until(time.into()).await;
        api_server.list(Kind::Pod).await?;
    }
    Ok(())
}

/// Each compaction keeps the history since the previous one, and what a running list needs.
async fn compact(api_server: &ApiServer, times: impl Iterator<Item = Instant>) -> Result<()> {
    let objects = &api_server.objects;
    let (mut compacted, mut next) = (0, objects.newest.get());
    for time in times {
        sleep_until(time.into()).await;
        let revision = next.min(objects.listing.get().unwrap_or(next));
        next = objects.newest.get();
        if revision > compacted {
            api_server.compact(revision).await?;
            compacted = revision;
        }
    }
    Ok(())
}
