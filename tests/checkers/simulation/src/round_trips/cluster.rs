//! Three whole members with default settings, whose links or syncs take a fixed time.
//!
//! Clients reach them through Unix sockets, which deliver at once. Each message between a client and
//! a member still waits for the next tick of the simulation.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, mpsc};
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow};
use keystead_raft::Identity;
use keystead_raft::simulation::{Environment, Inspector};
use keystead_server::Config;
use keystead_state::Limits;
use keystead_storage::wal;
use tokio::net::UnixListener;

use super::operations::Caller;
use crate::disk::Disk;
use crate::plan::{CLUSTER, PORTS, Plan};
use crate::run::directory;

/// The simulated duration of a round trip or of a sync. Measured times are a few percent longer,
/// because the simulation advances in steps of one millisecond.
pub const DELAY: Duration = Duration::from_millis(200);
const MEMBERS: usize = 3;
/// The time in which the members elect a leader and publish their names.
const START: Duration = Duration::from_secs(6);
const SEGMENT_BYTES: u64 = 4 << 20;

/// What takes time in a cluster.
#[derive(Clone, Copy)]
pub enum Delayed {
    Links,
    Syncs,
}

impl fmt::Display for Delayed {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Links => "round trips",
            Self::Syncs => "syncs",
        })
    }
}

/// The member that a client calls.
#[derive(Clone, Copy, Debug)]
pub enum Place {
    Leader,
    Follower,
}

/// Starts a cluster, and runs `test` with a caller on its leader and one on a follower.
pub fn run<T: 'static>(
    seed: u64,
    delayed: Delayed,
    test: impl AsyncFnOnce([(Place, Caller); 2]) -> Result<T> + 'static,
) -> Result<T> {
    let (one_way, sync_ms) = match delayed {
        Delayed::Links => (DELAY / 2, 0),
        Delayed::Syncs => (Duration::ZERO, DELAY.as_millis() as u64),
    };
    let dirs = directory()?;
    let mut sim = turmoil::Builder::new()
        .rng_seed(seed)
        .simulation_duration(Duration::from_secs(3600))
        .min_message_latency(one_way)
        .max_message_latency(one_way)
        .tcp_capacity(4096)
        .enable_tokio_io()
        .build();
    for at in 0..MEMBERS {
        let (dir, disk) = (dirs.path().to_owned(), Disk::new(seed));
        disk.set_sync_ms(sync_ms..=sync_ms);
        sim.host(Plan::host(at), move || {
            member(at, dir.clone(), disk.clone())
        });
    }

    let (dir, (result, ended)) = (dirs.path().to_owned(), mpsc::channel());
    sim.client("clients", async move {
        tokio::time::sleep(START).await;
        let tested = async { test(callers(&dir).await?).await };
        // The receiver outlives the simulation.
        result.send(tested.await).ok();
        Ok(())
    });
    sim.run().map_err(|error| anyhow!("{error}"))?;
    ended.try_recv()?
}

async fn member(at: usize, dir: PathBuf, disk: Disk) -> turmoil::Result {
    let data_dir = dir.join(Plan::host(at));
    let identity = Identity {
        cluster_id: CLUSTER,
        member_id: Plan::id(at),
    };
    let mut config = Config {
        name: Plan::host(at),
        advertise_peer_urls: vec![Plan::url(at, PORTS[0])],
        advertise_client_urls: vec![endpoint(&dir, at)],
        bcrypt_cost: keystead_server::auth::MIN_BCRYPT_COST,
        consensus: keystead_raft::Config {
            founders: (0..MEMBERS).map(|at| Plan::record(at, false)).collect(),
            ..keystead_raft::Config::at(&data_dir, identity, Limits::default())
        },
        data_dir,
        ..Config::default()
    };
    // The member measures this limit in real time, and the clients ping in virtual time.
    config.keepalive.min_time = Duration::ZERO;

    let environment = Environment {
        files: Arc::new(disk),
        log: wal::Options {
            first_segment_bytes: SEGMENT_BYTES,
            segment_bytes: SEGMENT_BYTES,
            ..wal::Options::default()
        },
        ports: PORTS.to_vec(),
        inspector: Inspector::default(),
    };
    let listener = UnixListener::bind(socket(&dir, at))?;
    Ok(keystead_server::simulate(config, environment, listener).await?)
}

async fn callers(dir: &Path) -> Result<[(Place, Caller); 2]> {
    let (mut leader, mut follower) = (None, None);
    for at in 0..MEMBERS {
        let caller = Caller::connect(endpoint(dir, at)).await?;
        match caller.is_on_leader().await? {
            true => leader = Some(caller),
            false => follower = Some(caller),
        }
    }
    Ok([
        (Place::Leader, leader.context("no member leads")?),
        (Place::Follower, follower.context("no member follows")?),
    ])
}

fn socket(dir: &Path, at: usize) -> PathBuf {
    dir.join(format!("{}.sock", Plan::host(at)))
}

fn endpoint(dir: &Path, at: usize) -> String {
    format!("unix://{}", socket(dir, at).display())
}
