//! A cluster under random faults: kills, pauses, partitions and slow links, one after another,
//! while clients use all members. The clients' operations must be linearizable (`linearizability`),
//! watch streams must keep nine rules (`watch_rules`), leases must not end early (`lease_rules`),
//! and all members must store the same data in the end.
//!
//! A run consists of epochs. At the end of an epoch the test repairs the cluster, reads its history
//! with a watch and checks what clients and watchers recorded against it. During the next epoch,
//! the store is compacted up to that point. `KEYSTEAD_CHAOS_CYCLES` sets the number of faults. The
//! short run injects each fault once. The long run continues until every counted event has
//! happened. It also runs on etcd, which proves that the checkers demand no more than etcd
//! promises.

mod clients;
mod corruption;
mod history;
mod lease_clients;
mod lease_rules;
mod linearizability;
mod nemesis;
mod observations;
mod stale_read;
mod watch_rules;
mod watchers;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressStyle};
use keystead_proto::etcdserverpb::{CompactionRequest, LeaseLeasesRequest};
use keystead_tests::{
    Cluster, Kind, LossyDirectory, Random, TINY_LIMITS, Unary, is_long, seed, skip_unless_long,
    times,
};
use tokio::time::{sleep, timeout};
use tonic::transport::Channel;

use clients::{CLIENTS, Clients};
use corruption::CHECKS;
use history::{Content, History, Op, Operation, Outcome, Request};
use lease_clients::LeaseClients;
use lease_rules::{CheckedLeases, LeaseRecord};
use linearizability::CheckedOperations;
use nemesis::Nemesis;
use observations::{Count, Observations, counts_in_logs};
use watch_rules::CheckedEvents;
use watchers::Watchers;

/// One cycle per fault.
const CYCLES: u64 = 23;
/// About half an hour.
const LONG_CYCLES: u64 = 500;
/// With five members, fewer cycles reach the same situations.
const CYCLES_OF_FIVE: u64 = 200;
/// A long run of Keystead continues for up to this many times its cycles until every counted event
/// has happened.
const MAX_EXTENSION: u64 = 3;
/// Cycles between two checks of the recorded history.
const EPOCH_CYCLES: u64 = 15;
/// Compactions per epoch. Each covers a part of the history that the previous epoch checked.
const COMPACTIONS: usize = 3;
/// A repaired cluster must accept a write within this time.
const RECOVERY_LIMIT: Duration = Duration::from_secs(90);

/// All leases without keepalives must expire within this time. The longest TTL is 3 s.
const LEASE_EXPIRY_LIMIT: Duration = Duration::from_secs(60);

/// Makes elections fit into a cycle and allows membership changes while members are down.
const TIMING: [&str; 5] = [
    "--heartbeat-interval",
    "50",
    "--election-timeout",
    "500",
    "--strict-reconfig-check=false",
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "only in the long run"]
async fn etcd_passes_the_chaos_checkers() {
    if skip_unless_long() {
        return;
    }
    let arguments = [
        &TIMING[..],
        &["--snapshot-count", "50", "--snapshot-catchup-entries", "20"],
    ]
    .concat();
    run(Kind::Etcd, 3, &arguments, Nemesis::all_faults()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs FUSE"]
async fn three_members_under_faults_stay_consistent() {
    let arguments = [&TIMING[..], &TINY_LIMITS, &CHECKS].concat();
    let cycles = times("KEYSTEAD_CHAOS_CYCLES", CYCLES, LONG_CYCLES);
    run(Kind::Keystead, 3, &arguments, cycles).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "only in the long run"]
async fn five_members_that_lose_two_at_once_stay_consistent() {
    if skip_unless_long() {
        return;
    }
    // The corruption checks are off, as by default, so that their hashing and requests can't hide a
    // race.
    let arguments = [&TIMING[..], &TINY_LIMITS].concat();
    let cycles = times("KEYSTEAD_CHAOS_CYCLES", 0, CYCLES_OF_FIVE);
    run(Kind::Keystead, 5, &arguments, cycles).await;
}

/// Injects `cycles` faults and panics if a checker finds an error. A long run also panics if a
/// counted event never happened.
async fn run(kind: Kind, members: usize, arguments: &[&str], cycles: u64) {
    let test = thread::current().name().unwrap_or("chaos").to_owned();
    println!("cargo test --test member {test} -- --include-ignored");
    let seed = seed();
    let Some(mut cluster) = Cluster::prepare(kind, members, arguments).await else {
        return;
    };
    let disks = if kind == Kind::Keystead {
        on_lossy_disks(&mut cluster)
    } else {
        Vec::new()
    };
    let mut random = Random::new(seed);
    let nemesis = Nemesis::new(Random::new(random.bits()), members, disks);
    for member in 0..members {
        cluster.member(member).launch();
    }
    cluster.ready().await;
    let mut run = Run::new(cluster, nemesis, random, cycles);
    run.has_corruption_checks = arguments.ends_with(&CHECKS);
    let needs_all_events = is_long() && kind == Kind::Keystead;
    let mut done = 0;
    while done < cycles
        || (needs_all_events && done < MAX_EXTENSION * cycles && run.missing_event().is_some())
    {
        let epoch = EPOCH_CYCLES.min(cycles - done % cycles);
        run.epoch(epoch).await;
        done += epoch;
    }
    run.bar.finish_and_clear();
    println!(
        "{members} members of {kind:?}, {done} cycles in {:.0?}: {:?}",
        run.clock.elapsed(),
        run.counts()
    );
    println!(
        "leases without keepalives expired within {:?}",
        run.slowest_expiry
    );
    if needs_all_events {
        let writes = run.observations.writes();
        assert!(writes > 20 * done, "only {writes} writes were answered");
        assert_eq!(run.missing_event(), None, "this event never happened");
    }
}

/// Puts each member's data on a file system that loses unsynced data in a power cut. Returns no
/// disks if FUSE is not available.
fn on_lossy_disks(cluster: &mut Cluster) -> Vec<LossyDirectory> {
    let disks: Option<Vec<_>> = (0..cluster.size())
        .map(|_| LossyDirectory::mount())
        .collect();
    let disks = disks.unwrap_or_default();
    for (member, disk) in disks.iter().enumerate() {
        let data = disk.data().display().to_string();
        cluster.member(member).set_flag("--data-dir", &data);
    }
    disks
}

/// A cluster under test and the totals of the checks so far. The field order drops the cluster
/// before its disks.
struct Run {
    cluster: Cluster,
    channels: Vec<Channel>,
    clock: Instant,
    random: Random,
    nemesis: Nemesis,
    observations: Arc<Observations>,
    bar: ProgressBar,
    has_corruption_checks: bool,
    /// The revision at which the previous epoch began.
    previous_base: i64,
    /// The revision at which this epoch began, and the store's content there.
    base: i64,
    content: Content,
    /// Nanoseconds on the clock of the operations.
    epoch_began: u64,
    /// Operations of the previous epoch with an unknown outcome that have not taken effect yet.
    pending: Vec<Operation>,
    checked_operations: CheckedOperations,
    checked_events: CheckedEvents,
    streams: u64,
    checked_leases: CheckedLeases,
    /// Long-lived leases whose grant got a response. They must exist until the run ends.
    permanent: BTreeSet<i64>,
    /// Long-lived leases that were requested, with or without a response. They may exist.
    permanent_requested: BTreeSet<i64>,
    /// The longest time that leases without keepalives took to expire at the end of an epoch.
    slowest_expiry: Duration,
}

impl Run {
    fn new(cluster: Cluster, nemesis: Nemesis, random: Random, cycles: u64) -> Run {
        let style = ProgressStyle::with_template("{bar:40} {pos}/{len} {eta} left, {msg}");
        let bar = ProgressBar::new(cycles).with_style(style.expect("the template is valid"));
        Run {
            channels: (0..cluster.size())
                .map(|member| cluster.channel(member))
                .collect(),
            cluster,
            clock: Instant::now(),
            nemesis,
            random,
            observations: Observations::new(),
            bar,
            has_corruption_checks: false,
            // An empty store is at revision 1.
            previous_base: 1,
            base: 1,
            content: Content::new(),
            epoch_began: 0,
            pending: Vec::new(),
            checked_operations: CheckedOperations::default(),
            checked_events: CheckedEvents::default(),
            streams: 0,
            checked_leases: CheckedLeases::default(),
            permanent: BTreeSet::new(),
            permanent_requested: BTreeSet::new(),
            slowest_expiry: Duration::ZERO,
        }
    }

    async fn epoch(&mut self, cycles: u64) {
        self.epoch_began = self.clock.elapsed().as_nanos() as u64;
        let _polling = self.observations.poll_members(&self.channels);
        let clients = Clients::start(
            self.cluster.kind(),
            &self.channels,
            self.clock,
            &mut self.random,
            &self.observations,
        );
        let lease_clients = LeaseClients::start(
            &self.channels,
            self.clock,
            CLIENTS,
            &mut self.random,
            &self.observations,
        );
        let watchers = Watchers::start(
            &self.channels,
            self.base,
            &mut self.random,
            &self.observations,
        );
        let mut compactions = [(); COMPACTIONS].map(|()| self.random.below(cycles));
        compactions.sort_unstable();
        for cycle in 0..cycles {
            let due = compactions.iter().filter(|it| **it <= cycle).count();
            if compactions.contains(&cycle) && self.base > 1 {
                self.compact(due).await;
            }
            let begin = Instant::now();
            let fault = self
                .nemesis
                .cycle(&mut self.cluster, &self.observations)
                .await;
            println!("{fault:?} in {:?}", begin.elapsed());
            self.assert_all_running(fault);
            self.bar
                .set_message(format!("{} answered writes", self.observations.writes()));
            self.bar.inc(1);
        }
        let mut operations = std::mem::take(&mut self.pending);
        operations.extend(clients.finish().await);
        let (key_operations, leases) = lease_clients.finish().await;
        operations.extend(key_operations);
        self.cluster.ready().await;
        self.assert_leases_expire(&leases).await;
        let end = self.last_write(&mut operations).await;
        let streams = watchers.finish(end).await;
        let history = self.agreed_history(end).await;
        self.check(operations, &leases, &streams, &history);
        self.cluster.assert_equal().await;
        corruption::assert_none_found(&self.cluster).await;
        self.previous_base = self.base;
        self.base = end;
        self.content = history.content(end).clone();
    }

    /// Compacts `parts` of [`COMPACTIONS`] parts of the previous epoch's revisions, which were
    /// checked already. The result does not matter: if a fault makes this compaction fail, the next
    /// one covers its revisions.
    async fn compact(&mut self, parts: usize) {
        let channel = self.random.pick(&self.channels).clone();
        let checked = self.base - self.previous_base;
        let compaction = CompactionRequest {
            revision: self.previous_base + checked * parts as i64 / COMPACTIONS as i64,
            physical: false,
        };
        tokio::spawn(async move { compaction.send(channel).await.ok() });
    }

    fn assert_all_running(&mut self, fault: nemesis::Fault) {
        for member in 0..self.cluster.size() {
            let server = self.cluster.member(member);
            if let Some(ended) = server.ended() {
                panic!("member {member} stopped by itself after {fault:?} ({ended})");
            }
        }
    }

    /// Waits until every member lists the permanent leases and no others.
    async fn assert_leases_expire(&mut self, leases: &[LeaseRecord]) {
        for lease in leases.iter().filter(|it| it.is_permanent) {
            self.permanent_requested.insert(lease.id);
            if !lease.renewals.is_empty() {
                self.permanent.insert(lease.id);
            }
        }
        let begin = Instant::now();
        loop {
            let tables = self.lease_tables().await;
            let agreed = tables.iter().all(|it| it.is_some() && *it == tables[0]);
            if let Some(Some(table)) = tables.first()
                && agreed
                && table.is_superset(&self.permanent)
                && table.is_subset(&self.permanent_requested)
            {
                self.permanent.clone_from(table);
                break;
            }
            assert!(
                begin.elapsed() < LEASE_EXPIRY_LIMIT,
                "only {:?} may be left, but the members have {tables:?}",
                self.permanent
            );
            sleep(Duration::from_millis(50)).await;
        }
        self.slowest_expiry = self.slowest_expiry.max(begin.elapsed());
    }

    async fn lease_tables(&self) -> Vec<Option<BTreeSet<i64>>> {
        let mut tables = Vec::new();
        for channel in &self.channels {
            let response = timeout(
                clients::RESPONSE_TIMEOUT,
                LeaseLeasesRequest {}.send(channel.clone()),
            );
            let table = response.await.ok().and_then(Result::ok);
            tables.push(table.map(|it| it.leases.iter().map(|lease| lease.id).collect()));
        }
        tables
    }

    /// Writes until a write succeeds and returns its revision, which is above those of all earlier
    /// acknowledged writes.
    async fn last_write(&self, operations: &mut Vec<Operation>) -> i64 {
        let begin = Instant::now();
        for attempt in 0.. {
            let request = Request::Single(Op::Put {
                key: "k/1".into(),
                value: format!("end-{}-{attempt}", self.base).into(),
                lease: 0,
            });
            let member = attempt % self.channels.len();
            let called = self.clock.elapsed().as_nanos() as u64;
            let sent = clients::send(&request, self.channels[member].clone()).await;
            let outcome = match &sent {
                Ok(response) => Outcome::CallResult(response.clone()),
                Err(_) => Outcome::Unknown,
            };
            operations.push(Operation {
                client: usize::MAX,
                member,
                called,
                returned: self.clock.elapsed().as_nanos() as u64,
                request,
                outcome,
            });
            match sent {
                Ok(response) => return response.revision,
                Err(status) => assert!(
                    begin.elapsed() < RECOVERY_LIMIT,
                    "the repaired cluster accepts no write: {status}"
                ),
            }
            sleep(Duration::from_millis(50)).await;
        }
        unreachable!("the attempts never end")
    }

    /// The history up to `end`, which must be the same on every member.
    async fn agreed_history(&self, end: i64) -> History {
        let mut histories = Vec::new();
        for channel in &self.channels {
            histories.push(watchers::history(channel.clone(), self.base, end).await);
        }
        for (member, events) in histories.iter().enumerate() {
            let difference = events
                .iter()
                .zip(&histories[0])
                .find(|(one, other)| one != other);
            assert_eq!(
                difference, None,
                "the histories of members {member} and 0 differ"
            );
            assert_eq!(
                events.len(),
                histories[0].len(),
                "the histories of members {member} and 0 differ in length"
            );
        }
        History::new(self.base, self.content.clone(), &histories[0])
            .unwrap_or_else(|error| panic!("the members' history is impossible: {error}"))
    }

    fn check(
        &mut self,
        operations: Vec<Operation>,
        leases: &[LeaseRecord],
        streams: &[watch_rules::Stream],
        history: &History,
    ) {
        let checked = linearizability::check(&operations, history)
            .unwrap_or_else(|error| panic!("not linearizable: {error}"));
        let total = &mut self.checked_operations;
        total.writes += checked.writes;
        total.reads += checked.reads;
        total.serializable_reads += checked.serializable_reads;
        total.unknown_applied += checked.unknown_applied;
        // etcd breaks these rules: its old leader may revoke leases that were renewed through the
        // new leader.
        if self.cluster.kind() == Kind::Keystead {
            let checked = lease_rules::check(leases, &checked.expired, &operations, history)
                .unwrap_or_else(|error| panic!("a lease rule is broken: {error}"));
            let total = &mut self.checked_leases;
            total.leases += checked.leases;
            total.renewals += checked.renewals;
            total.expired += checked.expired;
            total.revoked += checked.revoked;
        }
        self.pending = checked
            .pending
            .iter()
            .map(|index| operations[*index].clone())
            // An operation that is pending since an earlier epoch can no longer take effect.
            .filter(|operation| operation.called >= self.epoch_began)
            .collect();
        for stream in streams {
            let checked = watch_rules::check(stream, history)
                .unwrap_or_else(|error| panic!("{:?}: {error}", stream.request));
            self.checked_events.events += checked.events;
            self.checked_events.progress += checked.progress;
        }
        self.streams += streams.len() as u64;
    }

    /// The first counted event that has not happened yet.
    fn missing_event(&self) -> Option<&'static str> {
        let counts = self.counts().into_iter();
        counts
            .filter(|Count(_, count)| *count == 0)
            .map(|Count(name, _)| name)
            .next()
    }

    fn counts(&self) -> Vec<Count> {
        let mut counts = self.observations.counts();
        counts.extend(self.nemesis.counts());
        counts.extend(counts_in_logs(
            self.cluster.members(),
            self.has_corruption_checks,
        ));
        let (operations, leases) = (&self.checked_operations, &self.checked_leases);
        counts.extend([
            Count("writes checked", operations.writes),
            Count("reads checked", operations.reads),
            Count("serializable reads checked", operations.serializable_reads),
            Count(
                "unanswered writes that took effect",
                operations.unknown_applied,
            ),
            Count("watch streams", self.streams),
            Count("watch events checked", self.checked_events.events),
            Count(
                "progress notifications checked",
                self.checked_events.progress,
            ),
            Count("leases", leases.leases),
            Count("leases expired", leases.expired),
            Count("leases revoked", leases.revoked),
            Count("grants and keepalives checked", leases.renewals),
        ]);
        counts
    }
}
