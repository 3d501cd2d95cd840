//! Counts a member's heap allocations and system calls for one request, and fails above the ceilings in this file.
//! Unlike times, these figures do not depend on the machine. It is a binary of its own because it replaces the allocator.

mod allocations;
mod grpc;
mod meter;
mod operation;
mod system_calls;

use allocations::Allocations;
use meter::{Meter, cheapest};
use operation::{Client, Operation};
use system_calls::SystemCalls;

/// The most that one operation may cost a single member in a debug build.
///
/// - Allocations and bytes have about 5 % to spare. Bytes are the sum of all allocations, so copies of a value show.
/// - I/O is exact: the calls on sockets and files, and any other that `system_calls.rs` does not classify.
/// - Wake-ups depend on scheduling. Their ceiling assumes that each thread sleeps before each of its steps.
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
