//! Runs a unary workload in a closed loop or at a fixed rate. In a closed loop, each client calls
//! again after each response. At a fixed rate, a call starts when it is due even if earlier ones
//! are late, so that a stall of the server shows in the percentiles.
//!
//! Each thread has its own runtime, connections and histogram. The main thread sleeps, and reads
//! clocks and counters only at the begin and end of the measured window.

use std::cell::RefCell;
use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow};
use hdrhistogram::Histogram;
use tokio::runtime::{Builder, LocalOptions};

use crate::caller::{Caller, Rpcs, Shape, Workload};
use crate::report::{Report, histogram};
use crate::schedule::due_times;
use crate::usage::Usage;
use crate::wire::{Connection, Server};

/// The time before the measured window, in which connections are opened and caches filled.
const WARM_UP: Duration = Duration::from_millis(300);

/// The parameters of a run.
#[derive(Clone)]
pub struct Plan {
    /// Never empty.
    pub servers: Vec<Server>,
    pub workload: Workload,
    pub shape: Shape,
    pub clients: usize,
    pub connections: usize,
    pub threads: usize,
    /// `None` means until the standard input ends.
    pub duration: Option<Duration>,
    /// Calls per second of all threads together; `None` means a closed loop.
    pub rate: Option<u64>,
    pub server_pids: Vec<u32>,
}

/// Flags for all threads. Each thread has its own [`Counters`].
#[derive(Default)]
struct Signals {
    measuring: AtomicBool,
    stopping: AtomicBool,
}

#[derive(Default)]
struct Counters {
    calls: AtomicU64,
    errors: AtomicU64,
}

/// Runs the plan to its end.
///
/// # Errors
/// No connection to the server can be opened. Calls that fail later are counted in the report.
pub fn run(plan: &Plan) -> Result<Report> {
    let signals = Arc::new(Signals::default());
    let counters: Vec<Arc<Counters>> = (0..plan.threads).map(|_| Arc::default()).collect();
    // `fill` is measured from its first to its last call. Other workloads are measured in a window.
    let one_pass = plan.workload == Workload::Fill;
    signals.measuring.store(one_pass, Relaxed);
    let start = Snapshot::read(plan, &counters)?;
    let threads: Vec<_> = counters
        .iter()
        .enumerate()
        .map(|(index, own)| spawn(plan, index, &signals, own))
        .collect();
    let window = if one_pass {
        None
    } else {
        Some(measure(plan, &signals, &counters)?)
    };
    signals.stopping.store(!one_pass, Relaxed);
    let latency = join(threads)?;
    let last = Snapshot::read(plan, &counters)?;
    let (calls, errors) = (last.calls, last.errors);
    let (begin, end) = window.unwrap_or((start, last));
    Ok(Report {
        workload: plan.workload.name(),
        clients: plan.clients,
        connections: plan.connections,
        operations: end.calls - begin.calls,
        calls,
        errors,
        elapsed: end.at - begin.at,
        latency,
        own: end.own.since(&begin.own),
        server: end
            .server
            .zip(begin.server)
            .map(|(end, begin)| end.since(&begin)),
    })
}

fn measure(
    plan: &Plan,
    signals: &Signals,
    counters: &[Arc<Counters>],
) -> Result<(Snapshot, Snapshot)> {
    thread::sleep(WARM_UP);
    let begin = Snapshot::read(plan, counters)?;
    signals.measuring.store(true, Relaxed);
    match plan.duration {
        Some(duration) => thread::sleep(duration),
        None => _ = io::copy(&mut io::stdin(), &mut io::sink())?,
    }
    let end = Snapshot::read(plan, counters)?;
    signals.measuring.store(false, Relaxed);
    Ok((begin, end))
}

/// The clocks and counters at the begin or end of the measured window.
struct Snapshot {
    at: Instant,
    own: Usage,
    server: Option<Usage>,
    calls: u64,
    errors: u64,
}

impl Snapshot {
    fn read(plan: &Plan, counters: &[Arc<Counters>]) -> Result<Snapshot> {
        Ok(Snapshot {
            at: Instant::now(),
            own: Usage::own()?,
            server: Usage::of_all(&plan.server_pids)?,
            calls: counters
                .iter()
                .map(|thread| thread.calls.load(Relaxed))
                .sum(),
            errors: counters
                .iter()
                .map(|thread| thread.errors.load(Relaxed))
                .sum(),
        })
    }
}

type Handle = thread::JoinHandle<Result<Histogram<u64>>>;

fn spawn(plan: &Plan, index: usize, signals: &Arc<Signals>, counters: &Arc<Counters>) -> Handle {
    let (plan, signals, counters) = (plan.clone(), signals.clone(), counters.clone());
    thread::spawn(move || {
        let runtime = Builder::new_current_thread()
            .enable_all()
            .build_local(LocalOptions::default())?;
        runtime.block_on(async move {
            let thread = Thread::connect(plan, index, signals, counters).await?;
            match thread.plan.rate {
                Some(rate) => at_rate(Rc::new(thread), rate).await,
                None => closed_loop(Rc::new(thread)).await,
            }
        })
    })
}

fn join(threads: Vec<Handle>) -> Result<Histogram<u64>> {
    let mut all = histogram();
    for thread in threads {
        let latency = thread
            .join()
            .map_err(|_| anyhow!("a load thread panicked"))??;
        all.add(latency)?;
    }
    Ok(all)
}

/// The state that the tasks of one thread share.
struct Thread {
    plan: Plan,
    index: usize,
    rpcs: Rpcs,
    connections: Vec<Connection>,
    signals: Arc<Signals>,
    counters: Arc<Counters>,
    latency: RefCell<Histogram<u64>>,
}

impl Thread {
    async fn connect(
        plan: Plan,
        index: usize,
        signals: Arc<Signals>,
        counters: Arc<Counters>,
    ) -> Result<Thread> {
        let mut connections = Vec::new();
        let own = plan.connections.div_ceil(plan.threads);
        for server in plan.servers.iter().cycle().skip(index).take(own) {
            connections.push(Connection::open(*server).await?);
        }
        // Servers ignore the authority, so the first address serves for all connections.
        let rpcs = Rpcs::new(plan.servers[0])?;
        Ok(Thread {
            plan,
            index,
            rpcs,
            connections,
            signals,
            counters,
            latency: RefCell::new(histogram()),
        })
    }

    fn caller(&self, client: usize) -> Caller {
        Caller::new(
            self.plan.workload,
            self.plan.shape.clone(),
            client,
            self.plan.clients,
        )
    }

    /// Makes one call, with its latency counted from `due`. A call that begins within the measured
    /// window counts even if it ends later, so that a stall at the end of the window is measured.
    /// Returns false if the caller has finished its workload.
    async fn call(&self, caller: &mut Caller, connection: &mut Connection, due: Instant) -> bool {
        let Some((rpc, message)) = caller.request(&self.rpcs) else {
            return false;
        };
        let is_measured = self.signals.measuring.load(Relaxed);
        if let Err(error) = connection.call(rpc, message).await
            && self.counters.errors.fetch_add(1, Relaxed) == 0
        {
            eprintln!("first failed call: {error:#}");
        }
        self.counters.calls.fetch_add(1, Relaxed);
        if is_measured {
            self.latency
                .borrow_mut()
                .saturating_record(due.elapsed().as_micros() as u64);
        }
        true
    }
}

async fn closed_loop(thread: Rc<Thread>) -> Result<Histogram<u64>> {
    let mut clients = tokio::task::JoinSet::new();
    let here = (thread.plan.clients - thread.index).div_ceil(thread.plan.threads);
    for client in (thread.index..thread.plan.clients).step_by(thread.plan.threads) {
        let mut caller = thread.caller(client);
        // Each client uses one connection. If there are more connections than clients, each client
        // uses several in turn.
        let (own, all) = (
            clients.len() % thread.connections.len(),
            &thread.connections,
        );
        let mut own: Vec<_> = all.iter().skip(own).step_by(here).cloned().collect();
        let thread = thread.clone();
        clients.spawn_local(async move {
            for turn in 0.. {
                let connection = turn % own.len();
                let stopping = thread.signals.stopping.load(Relaxed);
                if stopping
                    || !thread
                        .call(&mut caller, &mut own[connection], Instant::now())
                        .await
                {
                    return;
                }
            }
        });
    }
    clients.join_all().await;
    Ok(thread.latency.borrow().clone())
}

async fn at_rate(thread: Rc<Thread>, rate: u64) -> Result<Histogram<u64>> {
    let mut due = due_times(rate as f64 / thread.plan.threads as f64);
    let mut calls = tokio::task::JoinSet::new();
    let mut number = thread.index;
    while let Some(due) = due.recv().await
        && !thread.signals.stopping.load(Relaxed)
    {
        let mut caller = thread.caller(number);
        let mut connection = thread.connections[number % thread.connections.len()].clone();
        number += thread.plan.threads;
        let thread = thread.clone();
        calls.spawn_local(async move { thread.call(&mut caller, &mut connection, due).await });
        while calls.try_join_next().is_some() {}
    }
    calls.join_all().await;
    Ok(thread.latency.borrow().clone())
}
