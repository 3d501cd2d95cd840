//! Simulates the hosts' lease clocks and clients that grant, renew and drop leases, and checks the
//! rules of leases.
//!
//! When a grant or renewal gets a response, the TTL counts from when the client sent the request.
//! The lease must not end before, and after its end no renewal may succeed. Time is measured on the
//! clock of the leader that ended the lease: clocks run at different speeds and jump forward, as
//! after a freeze. A long jump must not count. A checkpoint carries time from one clock to another,
//! so then the fastest clock counts, with the jumps of all.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use keystead_proto::etcdserverpb::LeaseGrantRequest;
use keystead_proto::internal::RecordKind;
use keystead_raft::{Consensus, Urgency};
use keystead_server::Renewals;
use keystead_server::lease::{Clock, Renewal};
use keystead_state::{LeaseChange, Reply};

use crate::load::{record, write_leased};
use crate::plan::Plan;
use crate::world::{Facts, World};

pub const MAX_TTL_SECS: i64 = 3;
/// The precision of recorded times.
const TOLERANCE_MS: u64 = 2;
/// A jump beyond this length is a freeze, of which a lease may lose only `FREEZE_COST_MS`.
const FREEZE_MS: u64 = 750;
const FREEZE_COST_MS: u64 = 250;

/// The milliseconds that the fastest clock counts per second of simulated time.
const MAX_SPEED: u64 = 1050;

/// The clock of a host. It continues while the member is down.
#[derive(Clone, Debug)]
pub struct SimulatedClock {
    /// The milliseconds that this clock counts per second of simulated time.
    speed: u64,
    /// The time and length of each jump.
    jumps: Vec<(u64, u64)>,
}

impl SimulatedClock {
    /// A clock that runs up to 5 % fast or slow.
    pub fn of(seed: u64, at: usize) -> Self {
        let mut random = fastrand::Rng::with_seed(seed ^ 0xc10c ^ ((at as u64) << 32));
        Self {
            speed: random.u64(950..=MAX_SPEED),
            jumps: Vec::new(),
        }
    }

    /// Jumps forward.
    pub fn jump(&mut self, now_ms: u64, by_ms: u64) {
        self.jumps.push((now_ms, by_ms));
    }

    /// The clock's time at a simulated time.
    fn at(&self, now_ms: u64) -> u64 {
        let jumps = self.jumps.iter().filter(|(at, _)| *at <= now_ms);
        now_ms * self.speed / 1000 + jumps.map(|(_, by)| by).sum::<u64>()
    }

    /// The most time that may count for a lease between two simulated times.
    fn counted(&self, from_ms: u64, to_ms: u64) -> u64 {
        let jumps = self.jumps.iter();
        let freezes = jumps.filter(|(at, by)| from_ms < *at && *at <= to_ms && *by > FREEZE_MS);
        let frozen: u64 = freezes.map(|(_, by)| by - FREEZE_COST_MS).sum();
        self.at(to_ms).saturating_sub(self.at(from_ms) + frozen)
    }
}

/// Lets a member read its host's clock.
pub struct HostClock {
    world: World,
    at: usize,
}

impl HostClock {
    pub fn of(world: &World, at: usize) -> Self {
        Self {
            world: world.clone(),
            at,
        }
    }
}

impl Clock for HostClock {
    fn now(&self) -> Duration {
        let facts = self.world.lock();
        Duration::from_millis(facts.hosts[self.at].clock.at(facts.now_ms))
    }
}

/// The recorded leases, by id.
#[derive(Default)]
pub struct Leases {
    granted: i64,
    /// For each lease: when the last successful grant or renewal was sent, and its TTL in
    /// milliseconds.
    renewed: BTreeMap<i64, (u64, u64)>,
    /// For each lease: when it ended, and the host whose clock decided it.
    ended: BTreeMap<i64, (u64, usize)>,
    /// The leases that have had a checkpoint.
    checkpointed: BTreeSet<i64>,
}

impl Leases {
    /// An id that no lease has yet.
    pub fn new_id(&mut self) -> i64 {
        self.granted += 1;
        self.granted
    }

    pub fn is_granted(&self, id: i64) -> bool {
        self.renewed.contains_key(&id)
    }

    pub fn has_ended(&self, id: i64) -> bool {
        self.ended.contains_key(&id)
    }
}

impl Facts {
    /// Records the leases that an entry of `term` revokes.
    pub fn check_leases(&mut self, term: u64, changes: &[LeaseChange]) {
        for change in changes {
            if let LeaseChange::Checkpointed { id, .. } = *change {
                self.leases.checkpointed.insert(id);
                self.coverage.lease_checkpoints += 1;
            }
            let LeaseChange::Revoked { id } = *change else {
                continue;
            };
            let Some(leader) = self.history.leaders.get(&term) else {
                self.violated(format!(
                    "lease {id} ended in term {term}, which had no leader"
                ));
                continue;
            };
            self.leases
                .ended
                .insert(id, (self.now_ms, Plan::at(*leader)));
            self.coverage.leases_expired += 1;
            self.check_lease(id);
        }
    }

    /// Records a successful grant or renewal, which the client sent at `sent_ms`.
    fn record_renewal(&mut self, id: i64, sent_ms: u64, ttl_secs: i64) {
        let ttl_ms = ttl_secs.unsigned_abs() * 1000;
        let renewed = self.leases.renewed.entry(id).or_insert((sent_ms, ttl_ms));
        *renewed = (sent_ms.max(renewed.0), ttl_ms);
        self.check_lease(id);
    }

    /// The lease must not end before its TTL has passed since the last successful renewal was sent.
    fn check_lease(&mut self, id: i64) {
        let (Some((sent, ttl)), Some((ended, by))) =
            (self.leases.renewed.get(&id), self.leases.ended.get(&id))
        else {
            return;
        };
        let mut clock = self.hosts[*by].clock.clone();
        if self.leases.checkpointed.contains(&id) {
            let jumps = self.hosts.iter().flat_map(|host| host.clock.jumps.clone());
            (clock.speed, clock.jumps) = (MAX_SPEED, jumps.collect());
        }
        let lived = clock.counted(*sent, *ended);
        if lived + TOLERANCE_MS < *ttl {
            self.violated(format!(
                "lease {id} ended at {ended}: the clock of m{by} counts {lived} ms since the last successful renewal, the TTL is {ttl} ms"
            ));
        }
    }

    /// A renewal may fail with "not found" only after the lease has ended.
    fn check_not_found(&mut self, id: i64) {
        if !self.leases.ended.contains_key(&id) {
            self.violated(format!(
                "a renewal did not find lease {id}, which has not ended"
            ));
        }
    }
}

/// A client that grants one lease after another, renews it for a while and lets it expire.
pub async fn run_client(world: World, at: usize, consensus: Consensus, renewals: Renewals) {
    let starts = world.lock().hosts[at].starts;
    let seed = world.lock().plan.seed;
    let mut random = fastrand::Rng::with_seed(seed ^ 0x1ea5e ^ ((at as u64) << 40) ^ starts);
    while !world.lock().load_stopped {
        let id = world.lock().leases.new_id();
        if !grant(&world, id, random.i64(1..=MAX_TTL_SECS), &consensus).await {
            tokio::time::sleep(Duration::from_millis(100)).await;
            continue;
        }
        let key = format!("leased{}", random.u8(..4));
        write_leased(&world, at, &consensus, key.as_bytes(), (20, id)).await;
        for _ in 0..random.u8(..12) {
            tokio::time::sleep(Duration::from_millis(random.u64(50..700))).await;
            if !renew(&world, id, &renewals).await {
                break;
            }
        }
        // The lease expires.
        tokio::time::sleep(Duration::from_millis(random.u64(100..2_000))).await;
    }
}

/// Grants a lease and renews it until it has ended.
pub async fn hold(world: &World, id: i64, consensus: &Consensus, renewals: &Renewals) {
    let mut exists = grant(world, id, 1, consensus).await;
    while exists {
        tokio::time::sleep(Duration::from_millis(10)).await;
        exists = renew(world, id, renewals).await;
    }
}

/// Grants a lease. Returns whether that was acknowledged.
pub async fn grant(world: &World, id: i64, ttl: i64, consensus: &Consensus) -> bool {
    let sent = world.lock().now_ms;
    let request = LeaseGrantRequest { id, ttl };
    let granted = consensus.propose_one(record(RecordKind::LeaseGrant, &request));
    let granted = granted.await;
    let mut facts = world.lock();
    let Ok(Reply::LeaseGrant(_)) = granted else {
        facts.note(|| format!("the grant of lease {id} fails: {:?}", granted.err()));
        return false;
    };
    facts.coverage.leases_granted += 1;
    facts.record_renewal(id, sent, ttl);
    true
}

/// Renews a lease. Returns false if it does not exist any more.
async fn renew(world: &World, id: i64, renewals: &Renewals) -> bool {
    let sent = world.lock().now_ms;
    let renewed = renewals.renew(id, Urgency::Batched).await;
    let mut facts = world.lock();
    facts.note(|| format!("lease {id}: {renewed:?}"));
    match renewed {
        Ok(Renewal::Alive { ttl_secs }) => {
            facts.coverage.leases_renewed += 1;
            facts.record_renewal(id, sent, ttl_secs);
            true
        }
        Ok(_) => {
            facts.check_not_found(id);
            false
        }
        Err(_) => true,
    }
}
