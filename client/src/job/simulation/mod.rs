//! Runs the protocol through a year of virtual time, with late and absent hosts, long and failing
//! runs, outages, kills, changed schedules and both changes of daylight saving time. It checks
//! these invariants:
//!
//! - Each scheduled time runs once, or its callers get an error and the job's record lists it as
//!   skipped.
//! - Runs never overlap, and delayed ticks run in order.
//! - Two jobs never share a record: each runs its own scheduled times, although many of them
//!   coincide.
//!
//! `KEYSTEAD_SEED` repeats one seed.

mod calendar;
mod cluster;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::{Duration, UNIX_EPOCH};

use futures::future::join_all;
use keystead_harness::{is_long, seed};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::cron::Cron;
use super::protocol::{self, Definition};
use super::record::{JobResult, key};
use super::run::JobRun;
use super::schedule::Schedule;
use super::store::Store;
use super::tick::Tick;
use crate::types::error::{Error, Kind, Outcome};
use calendar::{DAY, FOUR_A_DAY, HOURLY, MONTHLY, NEW_YEAR, NIGHTLY, SUMMER, WEEKDAYS, ZONE};
use cluster::{Cluster, Host};

const HOSTS: usize = 3;

/// How long after an outage or the loss of a waiter the queue may be incomplete.
const UNSETTLED: Duration = Duration::from_secs(30);

#[test]
fn a_year_of_schedules_keeps_the_invariants() {
    let seeds = (seed()..).take(if is_long() { 100 } else { 2 });
    let mut totals = [(0, 0); 2];
    for seed in seeds {
        println!("seed {seed}");
        fastrand::seed(seed);
        for (job, (runs, skips)) in in_virtual_time(year()).iter().zip(&mut totals) {
            println!("{} runs, {} skips", job.runs.len(), job.skipped.len());
            *runs += job.runs.len();
            *skips += job.skipped.len();
        }
    }
    // In a single year, a long outage can cost a mostly monthly job more ticks than it runs.
    for (runs, skips) in totals {
        assert!(runs > skips, "the faults leave too few runs");
    }
}

fn in_virtual_time<T>(test: impl Future<Output = T>) -> T {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_time().start_paused(true).build();
    runtime.expect("a runtime").block_on(test)
}

fn secs(count: i64) -> Duration {
    Duration::from_secs(count.unsigned_abs())
}

fn one_in(count: u32) -> bool {
    fastrand::u32(..count) == 0
}

fn cluster(outages: Vec<Range<Instant>>) -> Cluster {
    Cluster::new((Instant::now(), UNIX_EPOCH + secs(NEW_YEAR)), outages)
}

fn definition(name: &str, expression: &str, retry: bool) -> Definition {
    let cron = Cron::new(expression, Some(ZONE)).expect("it is valid");
    Definition {
        key: key(name.as_bytes()),
        schedule: Schedule::Cron(Box::new(cron)),
        retry,
        ttl: JobRun::TTL,
        earlier_ticks: Vec::new(),
    }
}

/// A time in which a job has one schedule.
struct Deployment {
    job: Definition,
    /// Each scheduled time, and the seconds until the next.
    times: Vec<(i64, i64)>,
}

/// The schedules of a job through the year. Around the changes of daylight saving time it is
/// `at_changes`.
fn deployments(name: &str, retry: bool, at_changes: &'static str) -> Vec<Deployment> {
    let fixed = [SUMMER.start, SUMMER.end].map(|change| change - DAY..change + DAY);
    let mut cuts = BTreeSet::from([NEW_YEAR + 60, NEW_YEAR + 365 * DAY]);
    cuts.extend(fixed.iter().flat_map(|days| [days.start, days.end]));
    cuts.extend((0..6).map(|_| NEW_YEAR + fastrand::i64(DAY..365 * DAY)));
    let cuts = Vec::from_iter(cuts);
    let deployments = cuts.windows(2).map(|cut| {
        let expression = match fixed.iter().any(|days| days.contains(&cut[0])) {
            true => at_changes,
            false => [NIGHTLY, MONTHLY, WEEKDAYS, FOUR_A_DAY][fastrand::usize(..4)],
        };
        let times = calendar::times(expression, cut[0]).take_while(|time| *time <= cut[1]);
        let next = calendar::times(expression, cut[0]).skip(1);
        Deployment {
            job: definition(name, expression, retry),
            times: times
                .zip(next)
                .map(|(time, next)| (time, next - time))
                .collect(),
        }
    });
    deployments.collect()
}

/// Outages that begin around some of `times`: restarts, minutes without a quorum, and days.
fn outages(times: BTreeSet<i64>) -> Vec<Range<Instant>> {
    let mut outages = Vec::<Range<Instant>>::new();
    for time in times.into_iter().filter(|_| one_in(12)) {
        let around = Duration::from_millis(fastrand::u64(..4000));
        let start = Instant::now() + secs(time - NEW_YEAR - 3) + around;
        let longest = [5, 5, 60, 600, 2 * DAY][fastrand::usize(..5)];
        if outages
            .last()
            .is_none_or(|last| last.end + UNSETTLED < start)
        {
            outages.push(start..start + secs(fastrand::i64(1..longest)));
        }
    }
    outages
}

async fn year() -> [Checker; 2] {
    let jobs = [
        deployments("report/a", false, NIGHTLY),
        deployments("report/b", true, HOURLY),
    ];
    let times = jobs.iter().flatten().flat_map(|it| &it.times);
    let cluster = cluster(outages(times.map(|(time, _)| *time).collect()));
    let checkers = [(); 2].map(|()| RefCell::new(Checker::default()));
    let mut calls = Vec::new();
    for (deployments, checker) in jobs.iter().zip(&checkers) {
        for Deployment { job, times } in deployments {
            for &(time, gap) in times.iter().filter(|_| !one_in(40)) {
                let call = || Call {
                    cluster: &cluster,
                    checker,
                    job,
                    time,
                    gap,
                };
                calls.extend((0..HOSTS).filter(|_| !one_in(8)).map(|_| call().fire()));
            }
        }
    }
    join_all(calls).await;
    for (deployments, checker) in jobs.iter().zip(&checkers) {
        checker.borrow().check_year(deployments);
    }
    checkers.map(RefCell::into_inner)
}

/// A scheduler starts the job on one host.
struct Call<'a> {
    cluster: &'a Cluster,
    checker: &'a RefCell<Checker>,
    job: &'a Definition,
    time: i64,
    /// The seconds until the next scheduled time.
    gap: i64,
}

impl Call<'_> {
    async fn fire(self) {
        let ahead = Duration::from_millis(fastrand::u64(..2000));
        let late = match fastrand::u8(..20) {
            0 => secs(fastrand::i64(0..self.gap / 2)),
            1 => secs(70),
            _ => Duration::from_millis(fastrand::u64(..1500)),
        };
        // A timer may also fire a second early.
        sleep(secs(self.time - NEW_YEAR - 1) + late - ahead).await;
        let life = match fastrand::u8(..30) {
            0 => secs(fastrand::i64(0..30)),
            1 => secs(fastrand::i64(0..self.gap)),
            _ => secs(400 * DAY),
        };
        let (host, began) = (self.cluster.host(ahead), Instant::now());
        self.checker.borrow_mut().waiting.push((self.time, began));
        let is_killed = timeout(life, self.run(&host, began)).await.is_err();
        let mut checker = self.checker.borrow_mut();
        if is_killed {
            checker.stop_waiting(self.time, began);
            checker.disturbed = Some(Instant::now());
            checker.running.take_if(|run| *run == (self.time, began));
            checker
                .died
                .extend(host.has_claimed.get().then_some(self.time));
        }
        let backlog = self.cluster.record(&self.job.key).and_then(|it| it.backlog);
        checker.see_skips(&backlog.unwrap_or_default().skipped);
    }

    async fn run(&self, host: &Host<'_>, began: Instant) {
        let started = protocol::start(host, self.job, None).await;
        self.checker.borrow_mut().stop_waiting(self.time, began);
        let session = match started {
            Ok(Some((session, _))) => session,
            Ok(None) => return self.checker.borrow_mut().see_nothing_to_do(self),
            Err(error) => return self.checker.borrow_mut().see_error(self, host, &error),
        };
        self.checker.borrow_mut().see_run(self, began);
        let longest = if one_in(20) {
            4 * self.gap.min(DAY)
        } else {
            60
        };
        let end = Instant::now() + secs(fastrand::i64(0..longest));
        sleep_until(end.min(session.lost_at)).await;
        let has_failed = session.lost_at < end || one_in(10);
        self.checker.borrow_mut().running = None;
        if !has_failed {
            self.checker.borrow_mut().successes.insert(self.time);
        }
        let result = JobResult::new(has_failed.into(), Duration::ZERO, b"");
        let finished = protocol::finish(host, &self.job.key, session.lease, &result).await;
        if finished.is_ok() && !has_failed {
            self.checker.borrow_mut().recorded.insert(self.time);
        }
        Host::close_session(session).await;
    }
}

/// What the hosts have seen of one job. A call is identified by its scheduled time and its start.
#[derive(Default)]
struct Checker {
    waiting: Vec<(i64, Instant)>,
    running: Option<(i64, Instant)>,
    /// When a waiter was last killed or gave up.
    disturbed: Option<Instant>,
    runs: BTreeMap<i64, u32>,
    successes: BTreeSet<i64>,
    /// The successes that were also recorded.
    recorded: BTreeSet<i64>,
    /// The times whose claim was applied for a host that then died or was cut off. The status shows
    /// their run as died.
    died: BTreeSet<i64>,
    /// The times for which a caller was told that there is nothing to do.
    left_to_others: BTreeSet<i64>,
    /// All times that the record has listed as skipped.
    skipped: BTreeSet<i64>,
}

impl Checker {
    fn stop_waiting(&mut self, time: i64, began: Instant) {
        if let Some(index) = self.waiting.iter().position(|it| *it == (time, began)) {
            self.waiting.swap_remove(index);
        }
    }

    fn see_run(&mut self, call: &Call<'_>, began: Instant) {
        let (time, now) = (call.time, Instant::now());
        assert_eq!(self.running, None, "the run of {time} overlaps another");
        self.running = Some((time, began));
        let record = call.cluster.record(&call.job.key).expect("it has a run");
        assert_eq!(
            record.ticks.map(|ticks| ticks.last),
            Some(time),
            "the wrong tick runs"
        );
        let runs = self.runs.entry(time).or_default();
        *runs += 1;
        let may_repeat = call.job.retry && !self.recorded.contains(&time);
        assert!(*runs == 1 || may_repeat, "{time} runs twice");

        let outage = call.cluster.outages_after(now - UNSETTLED).first();
        let is_settled = outage.is_none_or(|outage| outage.start > now)
            && self.disturbed.is_none_or(|at| at.elapsed() > UNSETTLED);
        for (earlier, since) in self.waiting.iter().filter(|(other, _)| *other < time) {
            let is_overtaken =
                is_settled && since.elapsed() > UNSETTLED && !self.runs.contains_key(earlier);
            assert!(!is_overtaken, "{time} runs before {earlier}, which waits");
        }
        self.see_skips(&record.backlog.unwrap_or_default().skipped);
    }

    fn see_nothing_to_do(&mut self, call: &Call<'_>) {
        let time = call.time;
        assert!(
            !call.job.retry || self.successes.contains(&time),
            "{time} is not retried"
        );
        self.left_to_others.insert(time);
    }

    fn see_error(&mut self, call: &Call<'_>, host: &Host<'_>, error: &Error) {
        self.disturbed = Some(Instant::now());
        if host.has_claimed.get() {
            assert_eq!(error.outcome, Outcome::Unknown, "{error}");
            self.died.insert(call.time);
        }
        let is_running = self.running.is_some_and(|(time, _)| time == call.time);
        let gives_up_retry = call.job.retry && is_running && error.kind == Kind::DeadlineExceeded;
        assert!(!gives_up_retry, "a retry does not wait for {}", call.time);
        let is_due = host.now() < UNIX_EPOCH + secs(call.time + call.gap);
        let cannot_wait = error.kind == Kind::InvalidArgument || error.message.contains("claimed");
        assert!(
            !is_due || cannot_wait,
            "{} is still due: {error}",
            call.time
        );
    }

    fn see_skips(&mut self, skipped: &[i64]) {
        for time in skipped {
            assert!(
                !self.recorded.contains(time),
                "{time} has run, but is listed as skipped"
            );
            self.skipped.insert(*time);
        }
    }

    fn check_year(&self, deployments: &[Deployment]) {
        let has_run = |time: &i64| self.runs.contains_key(time) || self.died.contains(time);
        for time in &self.left_to_others {
            assert!(has_run(time), "{time} was skipped without an error");
        }
        for deployment in deployments {
            // Only a run tells the cluster about a schedule, so skips are known from its first run
            // to its last.
            let times = deployment.times.iter().map(|(time, _)| *time);
            let ran = Vec::from_iter(times.clone().filter(|time| self.runs.contains_key(time)));
            let known = ran
                .first()
                .zip(ran.last())
                .map_or(0..0, |(first, last)| *first..*last);
            for time in times.filter(|time| known.contains(time) && !has_run(time)) {
                assert!(
                    self.skipped.contains(&time),
                    "the skip of {time} is not recorded"
                );
            }
        }
    }
}

/// Starts a caller for each of the hourly `ticks`, 3 s apart, and returns the order in which they
/// ran.
async fn order_of_runs(cluster: &Cluster, ticks: [i64; 4]) -> Vec<i64> {
    let (job, ran) = (
        definition("report", HOURLY, false),
        RefCell::new(Vec::new()),
    );
    let calls = ticks.into_iter().zip(0..).map(async |(hour, delay)| {
        sleep(secs(3 * delay)).await;
        let host = cluster.host(Duration::ZERO);
        let tick = Tick::scheduled(UNIX_EPOCH + secs(NEW_YEAR + 1800 + hour * 3600));
        let session = protocol::start(&host, &job, Some(tick)).await;
        let (session, _) = session.expect("no error").expect("the tick is free");
        ran.borrow_mut().push(hour);
        sleep(secs(15)).await;
        let result = JobResult::new(0, Duration::ZERO, b"");
        let _ = protocol::finish(&host, &job.key, session.lease, &result).await;
    });
    join_all(calls).await;
    ran.take()
}

#[test]
fn ticks_that_wait_through_an_outage_run_in_order() {
    for seed in (seed()..).take(20) {
        fastrand::seed(seed);
        in_virtual_time(async {
            let outage = Instant::now() + secs(200)..Instant::now() + secs(500);
            let cluster = cluster(vec![outage.clone()]);
            assert_eq!(
                order_of_runs(&cluster, [0, 3, 2, 1]).await,
                [0, 1, 2, 3],
                "seed {seed}"
            );
            sleep_until(outage.start).await;
            assert_eq!(
                order_of_runs(&cluster, [7, 5, 6, 4]).await,
                [4, 5, 6, 7],
                "seed {seed}"
            );
        });
    }
}
