//! Checks the recipes in virtual time. The whole client runs against a model of the store, over
//! HTTP/2 in memory, with lost responses, dead connections, outages, compactions, and cancellation
//! at every await. The file of each recipe lists its invariants, and tests/checkers/failpoints/run
//! has a planted bug for each.
//!
//! `KEYSTEAD_SEED` repeats a test exactly: see [`replay`].

mod availability;
mod barriers;
mod cluster;
mod growth;
#[path = "../../tests/behaviour/grpc.rs"]
mod grpc;
mod line;
mod locks;
mod offline_start;
mod outages;
mod queues;
mod replay;
mod resolvers;
mod retries;
mod server;
mod sessions;
mod stm;
mod store;

use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use keystead_harness::{is_long, seed};
use tokio::time::{Instant, timeout};

use crate::types::error::{Error, Kind};
use cluster::{Cluster, Faults};
use replay::{with_seed, with_seeds};

/// How long a run injects faults and starts calls.
const RUN: Duration = Duration::from_secs(120);

/// The time without faults after which every background task of a client must have finished.
const SETTLE: Duration = Duration::from_secs(60);

/// Runs `workload` with each seed and both levels of faults. It gets the time at which the faults
/// end.
fn simulate(workload: impl AsyncFn(&Cluster, Instant)) {
    let seeds = (seed()..).take(if is_long() { 30 } else { 2 });
    for (seed, faults) in seeds.flat_map(|seed| [(seed, Faults::Mild), (seed, Faults::Severe)]) {
        println!("seed {seed}, {faults:?} faults");
        with_seed(seed, async {
            let (cluster, end) = (Cluster::start(faults), Instant::now() + RUN);
            tokio::select! {
                () = cluster.run(end) => {}
                ended = timeout(RUN + 10 * SETTLE, workload(&cluster, end)) => ended.expect("a call waits for ever"),
            }
        });
    }
}

/// Runs `workload` on a cluster in which only leases expire.
fn without_faults(workload: impl AsyncFnOnce(&Cluster)) {
    in_virtual_time(async {
        let cluster = Cluster::start(Faults::Mild);
        tokio::select! {
            () = cluster.pass(10 * SETTLE) => panic!("a call waits for ever"),
            () = workload(&cluster) => {}
        }
    });
}

fn in_virtual_time(test: impl Future<Output = ()>) {
    with_seed(seed(), test);
}

/// Runs all of `tasks`. Each is polled only when it was woken, which [`cancellable`] counts.
async fn together(tasks: impl Iterator<Item = impl Future<Output = ()>>) {
    FuturesUnordered::from_iter(tasks).collect().await
}

/// Runs `call`, or drops it: at one of its awaits just as that is ready, or while its requests are
/// in flight.
async fn cancellable<T>(call: impl Future<Output = T>) -> Option<T> {
    let mut call = pin!(call);
    match fastrand::u8(..6) {
        0 => {
            let mut polls = 0..fastrand::u8(1..8);
            poll_fn(|context| match polls.next() {
                Some(_) => call.as_mut().poll(context).map(Some),
                None => Poll::Ready(None),
            })
            .await
        }
        1 => timeout(millis(60), call).await.ok(),
        _ => Some(call.await),
    }
}

/// Fails unless `error` reports an outage. In particular, a waiter never gets `LeaseNotFound`.
fn assert_outage(error: &Error) {
    assert!(
        matches!(error.kind, Kind::Unavailable | Kind::DeadlineExceeded),
        "unexpected error: {error:?}"
    );
}

fn secs(count: u64) -> Duration {
    Duration::from_secs(count)
}

/// A random time of at least one millisecond and at most `most`.
fn millis(most: u64) -> Duration {
    Duration::from_millis(fastrand::u64(1..=most))
}

fn one_in(count: u32) -> bool {
    fastrand::u32(..count) == 0
}
