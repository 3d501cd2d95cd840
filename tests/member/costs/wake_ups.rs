//! Counts how often the threads of three members wake up. At a low load this decides their CPU
//! time.

use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Instant;

use keystead_tests::{Cluster, Kind};

use crate::meter::{Count, Meter};

/// The windows after which a rate above its ceiling is final.
const MAX_WINDOWS: usize = 60;

/// Three members with the default timeouts. Clients call a follower.
pub struct WakeUps {
    cluster: Cluster,
    follower: usize,
    /// The count of each thread at the last reading, by its directory in /proc.
    seen: BTreeMap<PathBuf, u64>,
}

impl WakeUps {
    pub async fn start() -> Self {
        let flags = [
            "--shards=2",
            "--heartbeat-interval=100",
            "--election-timeout=1000",
        ];
        let cluster = Cluster::start_direct(Kind::Keystead, 3, &flags).await;
        let cluster = cluster.expect("Keystead is built");
        Self {
            follower: (cluster.leader().await + 1) % 3,
            cluster,
            seen: BTreeMap::new(),
        }
    }

    /// Repeats `window` until each kind of thread stays within its wake-ups per second.
    pub async fn assert_rates(&mut self, ceilings: &[(&str, f64)], mut window: impl AsyncFnMut()) {
        for _ in 0..MAX_WINDOWS {
            let began = Instant::now();
            self.by_name();
            window().await;
            let counts = self.by_name();
            let secs = began.elapsed().as_secs_f64();

            println!("wake-ups in {secs:.1} s: {counts:?}");
            if ceilings
                .iter()
                .all(|(name, ceiling)| counts[*name] as f64 <= ceiling * secs)
            {
                return;
            }
        }
        panic!("the threads wake up more often per second than {ceilings:?}");
    }

    /// The wake-ups since the previous call, by the threads' names without their numbers.
    fn by_name(&mut self) -> BTreeMap<String, u64> {
        let mut counts = BTreeMap::new();
        for member in self.cluster.members() {
            let threads = fs::read_dir(format!("/proc/{}/task", member.pid()));
            for thread in threads.expect("the member runs").flatten() {
                // The thread may have ended.
                let status = fs::read_to_string(thread.path().join("status")).unwrap_or_default();
                if let Some((name, total)) = parse(&status) {
                    let before = self.seen.insert(thread.path(), total).unwrap_or(0);
                    *counts.entry(name.to_owned()).or_default() += total.saturating_sub(before);
                }
            }
        }
        counts
    }
}

impl Meter for WakeUps {
    const FIGURES: [&str; 2] = ["wake-ups of cores", "wake-ups of shards"];
    const IDLE_PER_SEC: [f64; 2] = [150.0, 10.0];

    fn address(&self) -> SocketAddr {
        self.cluster.members()[self.follower].address()
    }

    fn take(&mut self) -> [Count; 2] {
        let counts = self.by_name();
        ["core", "shard"].map(|name| Count {
            total: counts[name],
            ..Count::default()
        })
    }
}

/// A thread's name, and how often it has gone to sleep.
fn parse(status: &str) -> Option<(&str, u64)> {
    let field = |name: &str| Some(status.lines().find_map(|it| it.strip_prefix(name))?.trim());
    let name = field("Name:")?.split('-').next()?;
    Some((name, field("voluntary_ctxt_switches:")?.parse().ok()?))
}
