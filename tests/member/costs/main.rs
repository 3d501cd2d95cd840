//! Counts heap allocations, system calls and wake-ups, and fails above the ceilings in this file.
//! Unlike times, these figures do not depend on the machine. It is a binary of its own because it
//! replaces the allocator.

mod allocations;
mod grpc;
mod meter;
mod operation;
mod system_calls;
mod wake_ups;

use std::time::Duration;

use allocations::Allocations;
use keystead_proto::etcdserverpb::LeaseKeepAliveResponse;
use meter::{Meter, cheapest};
use operation::{Client, Operation, RENEWAL};
use system_calls::SystemCalls;
use tokio::time::{interval, sleep};
use wake_ups::WakeUps;

/// The most that one operation may cost a single member in a debug build.
///
/// - Allocations and bytes have about 5 % to spare. Bytes are the sum of all allocations, so copies
///   of a value show.
/// - I/O is exact: the calls on sockets and files, and any other that `system_calls.rs` does not
///   classify.
/// - Wake-ups depend on scheduling. Their ceiling assumes that each thread sleeps before each of
///   its steps.
#[rustfmt::skip]
const CEILINGS: [(Operation, [u64; 2], [u64; 2]); 7] = [
    //                                                       [allocations, bytes], [I/O, wake-ups]
    (Operation::Put { value_bytes: 256 },                    [ 73, 14_800], [4,  9]),
    (Operation::Put { value_bytes: 16_000 },                 [ 73, 48_500], [5,  9]),
    (Operation::Read { value_bytes: 256 },                   [  9,  2_300], [2,  1]),
    (Operation::Read { value_bytes: 16_000 },                [ 11, 92_000], [2,  1]),
    (Operation::KeepAlive,                                   [  5,  2_100], [2,  1]),
    (Operation::WatchedPut { streams: 1, watchers_each: 1 }, [ 75, 15_200], [5, 11]),
    (Operation::WatchedPut { streams: 5, watchers_each: 8 }, [108, 96_500], [5, 11]),
];

/// The most wake-ups of the core threads and of the shards of three members, for one operation.
/// docs/architecture-server.md lists those of a put.
const CLUSTER_CEILINGS: [(Operation, [u64; 2]); 3] = [
    (Operation::Put { value_bytes: 256 }, [11, 2]),
    (Operation::Read { value_bytes: 256 }, [3, 2]),
    (Operation::KeepAlive, [3, 2]),
];
/// The most wake-ups per second of three idle members, by thread.
const IDLE_CEILINGS: [(&str, f64); 4] = [
    ("core", 140.0),
    ("background", 30.0),
    ("flusher", 5.0),
    ("shard", 0.0),
];
/// The same while a follower gets 1,000 renewals per second: 100 batches with three wake-ups each.
const RENEWING_CEILINGS: [(&str, f64); 1] = [("core", 450.0)];

#[tokio::test]
async fn requests_stay_within_their_allocations() {
    let member = Allocations::start();
    let ceilings = CEILINGS.map(|(operation, ceilings, _)| (operation, ceilings));
    check(member, &ceilings).await;
}

#[tokio::test]
#[ignore = "needs strace"]
async fn requests_stay_within_their_system_calls() {
    // `cargo test` runs both tests in one process.
    allocations::ignore_this_thread();
    let Some(member) = SystemCalls::start().await else {
        return;
    };
    let ceilings = CEILINGS.map(|(operation, _, ceilings)| (operation, ceilings));
    check(member, &ceilings).await;
}

#[tokio::test]
async fn requests_to_three_members_stay_within_their_wake_ups() {
    allocations::ignore_this_thread();
    check(WakeUps::start().await, &CLUSTER_CEILINGS).await;
}

#[tokio::test]
async fn idle_members_stay_within_their_wake_ups() {
    allocations::ignore_this_thread();
    let idle = async || sleep(Duration::from_secs(2)).await;
    WakeUps::start()
        .await
        .assert_rates(&IDLE_CEILINGS, idle)
        .await;
}

#[tokio::test]
async fn the_renewals_of_many_sessions_share_wake_ups() {
    allocations::ignore_this_thread();
    let mut members = WakeUps::start().await;
    let client = Client::prepare(members.address(), Operation::KeepAlive, "key".into()).await;
    let mut streams = Vec::new();
    for _ in 0..250 {
        streams.push(client.keepalive_stream().await);
    }

    let renew_each = async || {
        let mut turns = interval(Duration::from_millis(1));
        for stream in &mut streams {
            turns.tick().await;
            stream.send(&RENEWAL);
        }
        for stream in &mut streams {
            assert!(stream.receive::<LeaseKeepAliveResponse>().await.ttl > 0);
        }
    };
    members.assert_rates(&RENEWING_CEILINGS, renew_each).await;
}

#[test]
fn the_first_handshake_collects_no_cpu_jitter() {
    let jitter = aws_lc_rs::try_fips_cpu_jitter_entropy();
    assert!(jitter.is_err(), "see .cargo/config.toml");
}

async fn check<M: Meter>(mut meter: M, table: &[(Operation, [u64; 2])]) {
    let mut exceeded = Vec::new();
    for (row, &(operation, ceilings)) in table.iter().enumerate() {
        let mut client = Client::prepare(meter.address(), operation, format!("key-{row}")).await;
        let costs = cheapest(&mut meter, ceilings, async || client.perform().await).await;
        assert!(costs.iter().any(|it| it.total > 0), "nothing was counted");
        for ((name, cost), ceiling) in M::FIGURES.iter().zip(costs).zip(ceilings) {
            let line = format!("{operation:?}: {name} (at most {ceiling}): {cost}");
            println!("{line}");
            if cost.exceeds(ceiling) {
                exceeded.push(line);
            }
        }
    }
    assert!(
        exceeded.is_empty(),
        "requests have become more expensive:\n{}\nRemove the new work from their path. If it is necessary, measure it \
         with tests/bench/against, raise CEILINGS in {}, and give the reason in the commit message.",
        exceeded.join("\n"),
        file!()
    );
}
