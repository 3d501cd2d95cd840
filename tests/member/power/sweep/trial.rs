//! Runs a procedure once without a fault to count its file operations, and then once for each
//! operation that must fail.

use std::time::Duration;

use keystead_lossyfs::{Errno, Fault, LossyFs};
use keystead_tests::{LossyDirectory, Server, is_long, seed};
use tokio::time::sleep;

use super::data::Data;
use crate::power::faults::disarm;

/// The error, whether all later operations fail too, and whether the power is cut before the next
/// start.
const FAILURES: [(Errno, bool, bool); 4] = [
    (Errno::ENOSPC, false, false),
    (Errno::EIO, false, true),
    (Errno::EIO, true, false),
    (Errno::ENOSPC, true, true),
];
/// How many evenly spaced operations fail in the short run, beside the sync after each rename.
const SHORT_SAMPLES: u64 = 2;
/// How long a procedure may go on after its fault. A member may wait for a full disk for ever.
const WAIT: Duration = Duration::from_millis(500);

/// One run of a procedure.
#[derive(Default)]
pub struct Trial {
    fault: Option<Fault>,
    cuts_power: bool,
    seed: u64,
    /// How many operations the procedure had, and which of them were the sync after a rename.
    operations: u64,
    commit_points: Vec<u64>,
}

/// Runs `procedure` with each operation failing in each way, or in the short run with a few.
pub async fn sweep(mut procedure: impl AsyncFnMut(&mut Trial)) {
    let seed = seed();
    let mut counting = Trial::default();
    procedure(&mut counting).await;
    let operations = counting.operations;
    let plan: Vec<_> = if is_long() {
        let in_each_way = |after| FAILURES.map(|failure| (after, failure));
        (0..operations).flat_map(in_each_way).collect()
    } else {
        let samples = (1..=SHORT_SAMPLES).map(|at| at * operations / (SHORT_SAMPLES + 1));
        let chosen = counting.commit_points.into_iter().chain(samples);
        chosen.zip(FAILURES.into_iter().cycle()).collect()
    };
    let mut hits = 0;
    for (number, &(after, (errno, lasting, cuts_power))) in (0..).zip(&plan) {
        let fault = Fault {
            after,
            errno,
            lasting,
        };
        println!("{fault:?} of {operations} operations, power cut: {cuts_power}");
        let mut trial = Trial {
            fault: Some(fault),
            cuts_power,
            seed: seed.wrapping_add(number),
            ..Trial::default()
        };
        procedure(&mut trial).await;
        hits += usize::from(trial.operations > after);
    }
    println!("{hits} of {} faults were reached", plan.len());
    // The number of operations varies a little with the timing of threads.
    assert!(hits > 0, "the sweep reached none of its faults");
}

impl Trial {
    /// Runs the part of the procedure in which the fault happens. Without a fault, `work` must
    /// return true for success.
    pub async fn run(&mut self, disk: &LossyFs, work: impl Future<Output = bool>) -> bool {
        disk.count_all_operations();
        let first = disk.operations();
        disk.fail(self.fault);
        let given_up = async {
            let is_reached = |fault: Fault| disk.operations() > first + fault.after;
            while !self.fault.is_some_and(is_reached) {
                sleep(Duration::from_millis(20)).await;
            }
            sleep(WAIT).await;
        };
        let succeeded = tokio::select! {
            succeeded = work => succeeded,
            () = given_up => false,
        };
        disk.fail(None);
        self.operations = disk.operations() - first;
        let points = disk.commit_points().into_iter();
        self.commit_points = points.filter_map(|it| it.checked_sub(first)).collect();
        assert!(succeeded || self.fault.is_some(), "failed without a fault");
        succeeded
    }

    /// Cuts the power if this trial does so. No process may use the disk.
    pub fn interrupt(&self, directory: &mut LossyDirectory) {
        if self.cuts_power {
            directory.cut(self.seed);
        }
    }

    /// Lets a member that has survived take more writes, and kills it. Its next start must have all
    /// data.
    pub async fn recover(
        &self,
        server: &mut Server,
        directory: &mut LossyDirectory,
        data: &mut Data,
    ) {
        if server.is_started() && server.ended().is_none() {
            data.try_to_add(server).await;
        }
        if let Some(ended) = server.ended() {
            assert_eq!(ended.code(), Some(1), "the member must end with an error");
        }
        server.kill();
        self.interrupt(directory);
        server.restart().await;
        data.check(server).await;
        if !self.cuts_power {
            // The start has built on files that the failed procedure may not have synced.
            disarm(&server.channel()).await;
            data.try_to_add(server).await;
            server.kill();
            directory.cut(self.seed);
            server.restart().await;
            data.check(server).await;
        }
    }
}
