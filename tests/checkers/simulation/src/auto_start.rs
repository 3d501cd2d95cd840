//! The start mode `auto`: five hosts with one configuration, which lists three of them, and no
//! operator.
//!
//! | phase | rule |
//! |---|---|
//! | hosts start late, crash, are cut off, and lose their volumes one at a time | no second bootstrap |
//! | the faults end | all five become voters, and have every acknowledged write |
//! | the two hosts that are not listed stop for good | the other three become the only members |
//! | two of them lose their volumes while the third is down | no second bootstrap |

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use keystead_proto::etcdserverpb::{Member, PutRequest, RangeRequest};
use keystead_proto::internal::RecordKind;
use keystead_raft::simulation::{self, Environment, Inspector};
use keystead_raft::{
    Config, Consensus, EmptyMember, MemberChange, Observer, PeerListener, ResponseFuture, Start,
};
use keystead_state::{Applied, Reader, range};
use keystead_storage::data_dir::DataDir;
use keystead_storage::wal::EntryId;
use parking_lot::Mutex;
use tokio::time::sleep;
use turmoil::Sim;

use crate::disk::Disk;
use crate::load::record;
use crate::log_capture;
use crate::plan::{PORTS, Plan};

const HOSTS: usize = 5;
const LISTED: usize = 3;
const FAULTS_MS: u64 = 25_000;
/// The longest time for the cluster to reach the expected members. Each change needs 5 s of stable
/// connections.
const HEALING_MS: u64 = 90_000;
/// Several times what a bootstrap takes.
const REFUSAL_MS: u64 = 5_000;
const WRITE_PAUSE: Duration = Duration::from_millis(200);

type World = Arc<Mutex<Facts>>;

#[derive(Default)]
struct Facts {
    hosts: Vec<Host>,
    acknowledged: Vec<Bytes>,
    writes: u64,
    violations: Vec<String>,
}

struct Host {
    disk: Disk,
    /// The number of volumes that the host has lost.
    volume: usize,
    is_up: bool,
    was_removed: bool,
    member: Option<(u64, Consensus, Reader)>,
}

/// Runs one seed, and returns the violated rules.
pub fn run(plan: &Plan, dirs: &Path, verbose: bool) -> Vec<String> {
    simulation::enter();
    log_capture::start(verbose);
    let sim = turmoil::Builder::new()
        .rng_seed(plan.seed)
        .simulation_duration(Duration::from_secs(3600))
        .min_message_latency(Duration::ZERO)
        .max_message_latency(Duration::from_millis(plan.latency_ms))
        .tcp_capacity(4096)
        .build();
    let mut run = Run {
        world: World::default(),
        sim,
        random: fastrand::Rng::with_seed(plan.seed),
    };
    for at in 0..HOSTS {
        run.world.lock().hosts.push(Host {
            disk: Disk::new(plan.seed ^ at as u64),
            volume: 0,
            is_up: false,
            was_removed: false,
            member: None,
        });
        let (world, plan, dirs) = (run.world.clone(), plan.clone(), dirs.to_owned());
        run.sim.host(Plan::host(at), move || {
            host(world.clone(), plan.clone(), dirs.clone(), at)
        });
    }
    run.phases();
    (0..HOSTS).for_each(|at| run.set_up(at, false));
    std::mem::take(&mut run.world.lock().violations)
}

struct Run<'a> {
    world: World,
    sim: Sim<'a>,
    random: fastrand::Rng,
}

impl Run<'_> {
    fn phases(&mut self) -> Option<()> {
        self.faults()?;
        for at in 0..HOSTS {
            if !self.world.lock().hosts[at].is_up {
                self.set_up(at, true);
            }
        }
        self.require_voters(HOSTS)?;
        (LISTED..HOSTS).for_each(|at| self.set_up(at, false));
        self.require_voters(LISTED)?;
        self.set_up(0, false);
        (1..LISTED).for_each(|at| self.wipe(at));
        self.advance(REFUSAL_MS)
    }

    fn faults(&mut self) -> Option<()> {
        let (mut elapsed_ms, mut wiped) = (0, None);
        while elapsed_ms < FAULTS_MS {
            let (at, other) = (self.random.usize(..HOSTS), self.random.usize(..HOSTS));
            let pause_ms = self.random.u64(50..1_000);
            let is_cut = at != other && self.random.u8(..5) == 0;
            let is_up = self.world.lock().hosts[at].is_up;
            // With two volumes lost at once, the quorum may be lost for good.
            let may_wipe = wiped.is_none_or(|it| self.world.lock().is_voter(it));
            match self.random.u8(..8) {
                _ if !is_up => self.set_up(at, true),
                0 => self.set_up(at, false),
                1 | 2 if may_wipe => {
                    self.wipe(at);
                    wiped = Some(at);
                }
                _ => {}
            }
            if is_cut {
                self.sim.partition(Plan::host(at), Plan::host(other));
            }
            self.advance(pause_ms)?;
            if is_cut {
                self.sim.repair(Plan::host(at), Plan::host(other));
            }
            elapsed_ms += pause_ms;
        }
        Some(())
    }

    /// Runs until the first `count` hosts are the only members, all vote, and all have the writes
    /// acknowledged so far.
    fn require_voters(&mut self, count: usize) -> Option<()> {
        let keys = self.world.lock().acknowledged.clone();
        for _ in 0..HEALING_MS / 100 {
            self.advance(100)?;
            let facts = self.world.lock();
            let is_complete = |at: usize| {
                facts.hosts[at]
                    .member
                    .as_ref()
                    .is_some_and(|(_, _, reader)| {
                        reader.members().len() == count
                            && keys.iter().all(|key| has_key(reader, key))
                    })
            };
            if !facts.acknowledged.is_empty()
                && (0..count).all(|at| facts.is_voter(at) && is_complete(at))
            {
                return Some(());
            }
        }
        let mut facts = self.world.lock();
        let members = facts
            .hosts
            .iter()
            .map(|host| Some(host.member.as_ref()?.1.members()));
        let what = format!(
            "no {count} voters have all writes: {:?}",
            Vec::from_iter(members)
        );
        facts.violations.push(what);
        None
    }

    /// Returns `None` once a rule is violated.
    fn advance(&mut self, duration_ms: u64) -> Option<()> {
        for _ in 0..duration_ms {
            let failure = self.sim.step().err().map(|error| error.to_string());
            let failures = failure.into_iter().chain(log_capture::take_panics());
            self.world
                .lock()
                .violations
                .extend(failures.chain(simulation::take_halts()));
            let removed = self.world.lock().hosts.iter().position(|it| it.was_removed);
            // The server moves the data aside at its next start.
            removed.into_iter().for_each(|at| self.wipe(at));
            self.world.lock().violations.is_empty().then_some(())?;
        }
        Some(())
    }

    /// Kills the member's process, and starts it again if `is_up`.
    fn set_up(&mut self, at: usize, is_up: bool) {
        let member = self.world.lock().hosts[at].member.take();
        drop(member);
        self.sim.crash(Plan::host(at));
        self.world.lock().hosts[at].is_up = is_up;
        self.sim.bounce(Plan::host(at));
    }

    fn wipe(&mut self, at: usize) {
        self.set_up(at, false);
        {
            let host = &mut self.world.lock().hosts[at];
            (host.disk, host.was_removed) = (Disk::new(self.random.u64(..)), false);
            host.volume += 1;
        }
        self.set_up(at, true);
    }
}

impl Facts {
    /// Whether the member on a host has applied that it is a voter and has started.
    fn is_voter(&self, at: usize) -> bool {
        self.hosts[at]
            .member
            .as_ref()
            .is_some_and(|(id, _, reader)| {
                let is_me =
                    |it: &Member| it.id == *id && !it.is_learner && !it.client_urls.is_empty();
                reader.members().iter().any(is_me)
            })
    }
}

fn has_key(reader: &Reader, key: &Bytes) -> bool {
    let request = RangeRequest {
        key: key.clone(),
        ..RangeRequest::default()
    };
    range::range(reader.store(), &request).is_ok_and(|response| response.count == 1)
}

/// Runs one simulated member as the server would: joins the cluster and publishes its URLs, then
/// promotes learners and writes.
async fn host(world: World, plan: Plan, dirs: PathBuf, at: usize) -> turmoil::Result {
    let (is_up, disk, volume) = {
        let host = &world.lock().hosts[at];
        (host.is_up, host.disk.clone(), host.volume)
    };
    if !is_up {
        return std::future::pending().await;
    }
    let config = configure(&world, &plan, &dirs.join(format!("m{at}-{volume}")), at).await?;
    let id = config.identity.member_id;
    let environment = Environment {
        files: Arc::new(disk),
        log: plan.log(at),
        ports: vec![PORTS[0]],
        inspector: Inspector::default(),
    };
    let observer = Arc::new(Removal(world.clone(), at));
    let (consensus, reader) = Consensus::simulate(config, environment, observer).await?;
    world.lock().hosts[at].member = Some((id, consensus.clone(), reader));
    let attributes = Member {
        id,
        client_urls: vec![Plan::host(at)],
        ..Plan::record(at, false)
    };
    let publish = || consensus.propose_one(record(RecordKind::MemberAttributes, &attributes));
    while !consensus.has_joined() || publish().await.is_err() {
        sleep(WRITE_PAUSE).await;
    }
    loop {
        let mut learners = consensus.members().into_iter().filter(|it| it.is_learner);
        if let Some(learner) = learners.find(|it| !it.client_urls.is_empty()) {
            // Only the leader can, and only once the learner has caught up.
            drop(
                consensus
                    .change_members(&MemberChange::Promote(learner.id))
                    .await,
            );
        }
        write(&world, &consensus).await;
        sleep(WRITE_PAUSE).await;
    }
}

async fn configure(world: &World, plan: &Plan, dir: &Path, at: usize) -> turmoil::Result<Config> {
    let listed = Vec::from_iter((0..LISTED).map(|at| Plan::record(at, false)));
    let planned = plan.config(at, dir);
    let start = match DataDir::identity(dir)? {
        Some(stored) if stored == planned.identity => Start::Bootstrap(stored),
        Some(stored) => Start::Join(stored),
        None => {
            let empty_member = EmptyMember {
                cluster_id: planned.identity.cluster_id,
                initial_members: &listed,
                peer_urls: &[Plan::url(at, PORTS[0])],
                join_peer_urls: &[],
                was_removed: false,
                listeners: &[PeerListener::Simulated(PORTS[0])],
                tls: None,
            };
            let start = empty_member.find_cluster(&|_| {}).await?;
            if matches!(start, Start::Bootstrap(_)) && !world.lock().acknowledged.is_empty() {
                return Err(format!("m{at} bootstraps a second cluster").into());
            }
            start
        }
    };
    let permanent_peer_urls = Some(listed.iter().flat_map(|it| it.peer_urls.clone()).collect());
    let (identity, founders) = match start {
        Start::Bootstrap(identity) => (identity, listed),
        Start::Join(identity) => (identity, Vec::new()),
    };
    Ok(Config {
        identity,
        founders,
        permanent_peer_urls,
        strict_reconfig_check: true,
        max_learners: 1,
        ..planned
    })
}

async fn write(world: &World, consensus: &Consensus) {
    let key = {
        let mut facts = world.lock();
        facts.writes += 1;
        Bytes::from(facts.writes.to_string())
    };
    let request = PutRequest {
        key: key.clone(),
        ..PutRequest::default()
    };
    if consensus
        .propose_one(record(RecordKind::Put, &request))
        .await
        .is_ok()
    {
        world.lock().acknowledged.push(key);
    }
}

/// Notes that the member on a host was removed.
struct Removal(World, usize);

impl Observer for Removal {
    fn applied(&self, _: EntryId, _: &Applied) {}

    fn restored(&self, _: &Reader) {}

    fn removed(&self) {
        self.0.lock().hosts[self.1].was_removed = true;
    }

    fn respond_to_request(&self, _: Bytes) -> ResponseFuture {
        Box::pin(std::future::ready(None))
    }

    fn leader_changed(&self, _: bool, _: u64) {}
}
