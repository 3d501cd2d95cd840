//! Runs one seed: faults are injected for a while, then the cluster must recover. At last it must
//! replace a lost leader, and serve beside a sick member, on slow links and disks, and under a
//! fault that lasts.

use std::path::Path;
use std::time::Duration;

use keystead_raft::simulation;
use tempfile::TempDir;
use turmoil::Sim;

use crate::coverage::Coverage;
use crate::disk::Disk;
use crate::faults::{Faults, crash};
use crate::lasting_fault::LastingFault;
use crate::leases::SimulatedClock;
use crate::log_capture;
use crate::member;
use crate::network::Network;
use crate::plan::{Cases, Plan};
use crate::scenario::Scenario;
use crate::world::{Command, Facts, Host, World};

/// The interval between two checks of the members' status.
const STATUS_INTERVAL_MS: u64 = 20;
/// The interval between two comparisons of all logs.
const COMPARE_INTERVAL_MS: u64 = 500;
/// How often each store is compared with its manifest.
const SCRUB_INTERVAL_MS: u64 = 2000;
/// The longest clean stop: the leader transfers its leadership, pending proposals get a response,
/// and the disk may be slow.
const STOP_TIMEOUT_MS: u64 = 20_000;
/// The time for service under a lasting fault: a write that was lost with its connection times out
/// first.
const SERVICE_TIMEOUT_MS: u64 = 20_000;

/// The result of a run.
pub struct Report {
    pub members: usize,
    pub simulated_ms: u64,
    pub trace: u64,
    pub coverage: Coverage,
    pub violations: Vec<String>,
}

/// Runs a plan to its end or to the first violation.
///
/// # Errors
/// The members' directories can't be created.
pub fn run(plan: Plan, verbose: bool) -> anyhow::Result<Report> {
    simulation::enter();
    log_capture::start(verbose);
    let dirs = directory()?;
    let world = Facts::new(plan.clone(), Vec::new(), verbose);
    let mut sim = turmoil::Builder::new()
        .rng_seed(plan.seed)
        .simulation_duration(Duration::from_secs(3600))
        .min_message_latency(Duration::ZERO)
        .max_message_latency(Duration::from_millis(plan.latency_ms))
        .tcp_capacity(4096)
        .build();
    for _ in 0..plan.members {
        add_host(&world, &mut sim, dirs.path());
    }
    match plan.cases {
        Cases::All => run_all_faults(&world, &mut sim, dirs.path()),
        Cases::FaultPair => run_alone(&world, &mut sim, dirs.path(), |it, network| {
            it.check_fault_pair(network)
        }),
        Cases::NewLeader => run_alone(&world, &mut sim, dirs.path(), |it, network| {
            it.check_new_leader(network)
        }),
        Cases::OverlappingReads => run_alone(&world, &mut sim, dirs.path(), |it, network| {
            it.check_overlapping_reads(network)
        }),
        Cases::ForwardedWrites => run_alone(&world, &mut sim, dirs.path(), |it, _| {
            it.check_forwarded_writes()
        }),
    }
    world.lock().check_acked();
    let hosts = world.lock().hosts.len();
    for at in 0..hosts {
        crash(&world, &mut sim, at, false, None);
    }
    let logged = log_capture::counts();
    let mut facts = world.lock();
    let coverage = &mut facts.coverage;
    coverage.tails_truncated = logged.tails_truncated;
    coverage.snapshots_cut = logged.snapshots_cut;
    coverage.snapshots_resumed = logged.snapshots_resumed;
    Ok(Report {
        members: plan.members,
        simulated_ms: facts.now_ms,
        trace: facts.trace(),
        coverage: facts.coverage.clone(),
        violations: facts.violations.clone(),
    })
}

fn run_all_faults(world: &World, sim: &mut Sim<'_>, dirs: &Path) {
    let mut faults = Faults::of(world);
    let faults_ms = world.lock().plan.faults_ms;
    while world.lock().now_ms < faults_ms && has_no_violation(world) {
        step(world, sim, dirs);
        faults.step(sim);
    }
    faults.heal(sim);
    world.lock().load_stopped = true;
    recover(world, sim, dirs);
    run_cases(world, sim, dirs, |cases| {
        cases.calm_down()?;
        cases.check_lost_leader(&mut faults.network)?;
        cases.check_sick_member()
    });
    run_cases(world, sim, dirs, |cases| cases.check_full_disk());
    run_cases(world, sim, dirs, |cases| {
        cases.check_slowness(&mut faults.network)
    });
    run_cases(world, sim, dirs, |cases| cases.check_removed_leader());
    if has_no_violation(world) {
        let fault = LastingFault::start(world, &mut faults.network, sim);
        check_service(world, sim, dirs, &fault);
    }
}

/// Runs one scripted case in a new cluster without load.
fn run_alone(
    world: &World,
    sim: &mut Sim<'_>,
    dirs: &Path,
    case: impl FnOnce(&mut Scenario<'_, '_>, &mut Network) -> Option<()>,
) {
    let mut network = Network::of(world);
    world.lock().load_stopped = true;
    recover(world, sim, dirs);
    run_cases(world, sim, dirs, |it| case(it, &mut network));
}

/// Runs scripted cases unless a rule is violated, and then requires that the cluster recovers.
fn run_cases(
    world: &World,
    sim: &mut Sim<'_>,
    dirs: &Path,
    cases: impl FnOnce(&mut Scenario<'_, '_>) -> Option<()>,
) {
    if has_no_violation(world) {
        let step = &|sim: &mut Sim<'_>| step(world, sim, dirs);
        cases(&mut Scenario { world, sim, step });
        recover(world, sim, dirs);
    }
}

/// Requires that every member writes, and that all have the same data.
fn recover(world: &World, sim: &mut Sim<'_>, dirs: &Path) {
    let deadline = {
        let mut facts = world.lock();
        for host in &mut facts.hosts {
            (host.final_write_sent, host.final_write_done) = (false, false);
        }
        facts.now_ms + facts.plan.recovery_ms()
    };
    while has_no_violation(world) && !has_recovered(world) {
        step(world, sim, dirs);
        request_final_writes(world);
        if world.lock().now_ms > deadline {
            let members = describe_members(world);
            let what = format!("the cluster does not recover in time: {members}");
            world.lock().violated(what);
        }
    }
}

/// Lets the fault take effect, then requires a write and a read through the members that must
/// serve.
fn check_service(world: &World, sim: &mut Sim<'_>, dirs: &Path, fault: &LastingFault) {
    let (settled, members) = {
        let mut facts = world.lock();
        for host in &mut facts.hosts {
            host.final_write_done = false;
        }
        (facts.now_ms + facts.plan.settling_ms(), facts.up())
    };
    while world.lock().now_ms < settled {
        step(world, sim, dirs);
    }
    for at in members {
        world.lock().send(at, Command::Write);
    }
    while has_no_violation(world) && !fault.is_served(&world.lock()) {
        step(world, sim, dirs);
        if world.lock().now_ms > settled + SERVICE_TIMEOUT_MS {
            let members = describe_members(world);
            let what = format!("a majority that can talk does not serve: {members}");
            world.lock().violated(what);
        }
    }
}

/// Creates the directory in memory if possible, because the store syncs each commit.
pub fn directory() -> std::io::Result<TempDir> {
    let memory = Path::new("/dev/shm");
    let prefix = "keystead-simulation-";
    tempfile::Builder::new()
        .prefix(prefix)
        .tempdir_in(memory)
        .or_else(|_| tempfile::Builder::new().prefix(prefix).tempdir())
}

fn has_no_violation(world: &World) -> bool {
    world.lock().violations.is_empty()
}

fn add_host(world: &World, sim: &mut Sim<'_>, dirs: &Path) {
    let at = {
        let mut facts = world.lock();
        let at = facts.hosts.len();
        let disk = Disk::new(facts.plan.seed ^ ((at as u64) << 8));
        let clock = SimulatedClock::of(facts.plan.seed, at);
        let dir = dirs.join(Plan::host(at));
        facts.hosts.push(Host::new(disk, dir, clock));
        at
    };
    let world = world.clone();
    sim.host(Plan::host(at), move || member::run(world.clone(), at));
}

/// Advances all hosts by one millisecond and handles the results.
fn step(world: &World, sim: &mut Sim<'_>, dirs: &Path) {
    if let Err(error) = sim.step() {
        world
            .lock()
            .violated(format!("the simulation failed: {error}"));
    }
    let now = {
        let mut facts = world.lock();
        facts.now_ms += 1;
        facts.now_ms
    };
    for panic in log_capture::take_panics() {
        world.lock().violated(format!("a task panicked: {panic}"));
    }
    let halts = simulation::take_halts();
    end_older_copies(world, sim, &halts);
    restart_halted(world, sim, &halts, now);
    restart_stopped(world, sim, now);
    restart_due(world, sim, now);
    if now.is_multiple_of(STATUS_INTERVAL_MS) {
        apply_membership(world, sim, dirs);
        let mut facts = world.lock();
        for at in facts.up() {
            facts.check_status(at);
            facts.check_log_size(at);
            if now.is_multiple_of(SCRUB_INTERVAL_MS) {
                facts.check_manifest(at);
            }
        }
        if now.is_multiple_of(COMPARE_INTERVAL_MS) {
            facts.compare_logs();
        }
    }
}

/// Ends the members that halted because they run on an older copy of their data, which must be
/// true.
fn end_older_copies(world: &World, sim: &mut Sim<'_>, halts: &[String]) {
    if halts.is_empty() {
        return;
    }
    let hosts = world.lock().hosts.len();
    for at in 0..hosts {
        let reason = format!("member {:x} runs on an older copy", Plan::id(at));
        let Some(halt) = halts.iter().find(|halt| halt.starts_with(&reason)) else {
            continue;
        };
        {
            let mut facts = world.lock();
            match std::mem::take(&mut facts.hosts[at].has_older_copy) {
                true => facts.coverage.older_copies_stopped += 1,
                false => facts.violated(format!("m{at} stopped on its current data: {halt}")),
            }
        }
        crash(world, sim, at, false, None);
    }
}

/// Restarts members that halted, which would have ended a real process. Only a disk error may cause
/// this.
fn restart_halted(world: &World, sim: &mut Sim<'_>, halts: &[String], now: u64) {
    let ended: Vec<usize> = {
        let facts = world.lock();
        let has_ended = |at: &usize| {
            let member = facts.member(*at);
            let stops = facts.hosts[*at].stopping.is_some();
            !stops && member.is_some_and(|(consensus, _)| consensus.has_ended())
        };
        facts.up().into_iter().filter(has_ended).collect()
    };
    for at in ended {
        let failed = {
            let mut facts = world.lock();
            let failed = facts.hosts[at].disk.take_failed();
            facts.coverage.disks_failed += u64::from(failed);
            failed
        };
        if !failed {
            world
                .lock()
                .violated(format!("m{at} stopped by itself: {halts:?}"));
        }
        crash(world, sim, at, false, Some(now + 200));
    }
}

/// Restarts members after a clean stop, with a power cut: a stopped member has nothing unsynced to
/// lose.
fn restart_stopped(world: &World, sim: &mut Sim<'_>, now: u64) {
    let hosts = world.lock().hosts.len();
    for at in 0..hosts {
        let (stopped, overdue) = {
            let host = &world.lock().hosts[at];
            let overdue = host
                .stopping
                .is_some_and(|since| since + STOP_TIMEOUT_MS < now);
            (host.stopped, overdue && !host.stopped)
        };
        if overdue {
            world
                .lock()
                .violated(format!("m{at} does not stop in time"));
        }
        if stopped {
            crash(world, sim, at, true, Some(now + 100));
        }
    }
}

fn restart_due(world: &World, sim: &mut Sim<'_>, now: u64) {
    let due: Vec<usize> = {
        let mut facts = world.lock();
        let hosts = facts.hosts.iter_mut().enumerate();
        let due =
            hosts.filter(|(_, host)| !host.removed && host.restart_at.is_some_and(|at| at <= now));
        due.map(|(at, host)| {
            (host.restart_at, host.is_idle) = (None, false);
            at
        })
        .collect()
    };
    for at in due {
        world.lock().ended(at);
        sim.bounce(Plan::host(at));
    }
}

/// Starts hosts for new members in the leader's member list, and ends members whose removal was
/// applied anywhere.
fn apply_membership(world: &World, sim: &mut Sim<'_>, dirs: &Path) {
    let listed = {
        let facts = world.lock();
        let leader = facts.leader().and_then(|at| facts.member(at));
        leader.map_or(Vec::new(), |(consensus, _)| consensus.members())
    };
    while listed
        .iter()
        .any(|member| Plan::at(member.id) >= world.lock().hosts.len())
    {
        add_host(world, sim, dirs);
    }
    let removed: Vec<usize> = {
        let facts = world.lock();
        let readers = facts.up().into_iter().filter_map(|at| facts.member(at));
        let readers: Vec<_> = readers.map(|(_, reader)| reader).collect();
        let hosts = 0..facts.hosts.len();
        hosts
            .filter(|at| !facts.hosts[*at].removed)
            .filter(|at| readers.iter().any(|it| it.was_removed(Plan::id(*at))))
            .collect()
    };
    for at in removed {
        world.lock().hosts[at].removed = true;
        crash(world, sim, at, false, None);
    }
}

/// Sends each running member one write command, also to those that start later.
fn request_final_writes(world: &World) {
    let mut facts = world.lock();
    for at in facts.members() {
        if facts.member(at).is_some()
            && !std::mem::replace(&mut facts.hosts[at].final_write_sent, true)
        {
            facts.send(at, Command::Write);
        }
    }
}

/// Whether every member has acknowledged a write and all stores are equal.
fn has_recovered(world: &World) -> bool {
    let facts = world.lock();
    let mut states = Vec::new();
    for at in facts.members() {
        let Some((consensus, reader)) = facts.member(at) else {
            return false;
        };
        if !facts.hosts[at].final_write_done {
            return false;
        }
        states.push((consensus.status().applied_index, reader));
    }
    if states.is_empty() || states.iter().any(|(applied, _)| *applied != states[0].0) {
        return false;
    }
    let hashes = states
        .iter()
        .map(|(_, reader)| reader.store().hash_kv(0).ok());
    let hashes: Vec<_> = hashes.collect();
    drop(states);
    let are_equal = hashes
        .iter()
        .all(|hash| hash.is_some() && *hash == hashes[0]);
    drop(facts);
    if !are_equal {
        world.lock().violated(format!(
            "the members have the same log but different stores: {hashes:?}"
        ));
    }
    are_equal
}

/// The status of all members, for the report of a cluster that did not recover.
fn describe_members(world: &World) -> String {
    let facts = world.lock();
    let hosts = facts.hosts.iter().enumerate();
    let all = hosts.map(|(at, host)| match facts.member(at) {
        Some((consensus, _)) => {
            format!(
                "m{at} {:?}, wrote: {}",
                consensus.status(),
                host.final_write_done
            )
        }
        None if host.removed => format!("m{at} was removed"),
        None => format!("m{at} is down"),
    });
    all.collect::<Vec<_>>().join("; ")
}
