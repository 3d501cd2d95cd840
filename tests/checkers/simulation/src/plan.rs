//! Derives the parameters of a run from its seed: the number of members, their configuration and
//! the duration of faults. All limits are tiny, so that new segments, purges and snapshots happen
//! within seconds.

use std::path::Path;
use std::time::Duration;

use keystead_proto::etcdserverpb::Member;
use keystead_raft::{Config, Identity};
use keystead_state::Limits;
use keystead_storage::wal;

/// The ports of every member. Its address has the first one until a membership change replaces it.
pub const PORTS: [u16; 2] = [2380, 2381];
/// The most hosts in a run, including those that join later.
pub const MAX_HOSTS: usize = 9;
/// What a simulated member retains for a reader beyond the size of its store, in place of 64 MiB.
const TRANSFER_BYTES: u64 = 64 << 10;
const UNFLUSHED_LIMIT_BYTES: u64 = 1 << 20;
pub const CLUSTER: u64 = 0xc1;

#[derive(Clone, Debug)]
pub struct Plan {
    pub seed: u64,
    /// The number of members at the start.
    pub members: usize,
    /// The time during which faults are injected.
    pub faults_ms: u64,
    /// The longest time that a message takes.
    pub latency_ms: u64,
    /// The size of the largest value.
    pub value_bytes: usize,
    /// The longest pause between two writes of a client.
    pub pause_ms: u64,
    /// Whether the membership changes.
    pub changes_members: bool,
    pub cases: Cases,
    election: Duration,
    flush_interval: Duration,
    segment_bytes: u64,
    retained_bytes: u64,
    recent_bytes: usize,
}

/// What happens in a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cases {
    /// Random faults, and then the scripted cases that the seed chooses.
    All,
    /// Only the case of `fault_pairs.rs`.
    FaultPair,
    /// Only the case of `new_leader.rs`.
    NewLeader,
    /// Only the case of `overlapping_reads.rs`.
    OverlappingReads,
    /// Only the cases of `forwarded_writes.rs`.
    ForwardedWrites,
}

impl Plan {
    /// The plan for `seed`.
    pub fn of(seed: u64) -> Self {
        let mut random = fastrand::Rng::with_seed(seed);
        Self {
            seed,
            members: [3, 5][random.usize(..2)],
            faults_ms: random.u64(5_000..10_000),
            latency_ms: random.u64(1..20),
            value_bytes: random.usize(50..2_000),
            pause_ms: random.u64(20..200),
            changes_members: random.u8(..3) > 0,
            cases: Cases::All,
            election: Duration::from_millis(random.u64(200..600)),
            flush_interval: Duration::from_millis(random.u64(40..400)),
            segment_bytes: random.u64(2..16) << 10,
            retained_bytes: random.u64(1..16) << 10,
            recent_bytes: random.usize(1..16) << 10,
        }
    }

    /// The name of a host.
    pub fn host(at: usize) -> String {
        format!("m{at}")
    }

    /// The id of the member on a host.
    pub fn id(at: usize) -> u64 {
        0xa0 + at as u64
    }

    /// The host of a member.
    pub fn at(id: u64) -> usize {
        (id - 0xa0) as usize
    }

    /// The peer URL of the member on a host.
    pub fn url(at: usize, port: u16) -> String {
        format!("http://{}:{port}", Self::host(at))
    }

    /// The entry in the member list for the member on a host.
    pub fn record(at: usize, is_learner: bool) -> Member {
        Member {
            id: Self::id(at),
            name: Self::host(at),
            peer_urls: vec![Self::url(at, PORTS[0])],
            is_learner,
            ..Member::default()
        }
    }

    /// The configuration of the member on a host.
    pub fn config(&self, at: usize, dir: &Path) -> Config {
        let identity = Identity {
            cluster_id: CLUSTER,
            member_id: Self::id(at),
        };
        let founders = match at < self.members {
            true => (0..self.members)
                .map(|at| Self::record(at, false))
                .collect(),
            false => Vec::new(),
        };
        Config {
            founders,
            strict_reconfig_check: self.cases == Cases::FaultPair,
            max_learners: 2,
            heartbeat: self.election / 10,
            election_timeout: self.election,
            wal_segment_bytes: self.segment_bytes,
            wal_retained_bytes: self.retained_bytes,
            ring_bytes: 32 << 10,
            flush_interval: self.flush_interval,
            flush_bytes: 64 << 10,
            unflushed_limit_bytes: UNFLUSHED_LIMIT_BYTES,
            map_bytes: 64 << 20,
            checkpoint_interval: Duration::from_secs(3),
            compaction_batch: 16,
            ..Config::at(dir, identity, Limits::default())
        }
    }

    /// The options of its log.
    pub fn log(&self, at: usize) -> wal::Options {
        wal::Options {
            first_segment_bytes: self.segment_bytes / 4,
            segment_bytes: self.segment_bytes,
            recent_bytes_max: self.recent_bytes,
            log_id: self.seed ^ Self::id(at),
            ..wal::Options::default()
        }
    }

    /// The documented limit of the retained log, plus the entries that wait for the next flush and
    /// its purge.
    pub fn log_limit_bytes(&self, store_bytes: u64) -> u64 {
        store_bytes + TRANSFER_BYTES + self.retained_bytes + UNFLUSHED_LIMIT_BYTES
    }

    /// The election timeout.
    pub fn election_ms(&self) -> u64 {
        self.election.as_millis() as u64
    }

    /// The time after which the members have noticed a fault of the network.
    pub fn settling_ms(&self) -> u64 {
        3 * self.election_ms()
    }

    /// The time in which the cluster must recover after all faults have ended.
    pub fn recovery_ms(&self) -> u64 {
        60_000
    }
}
