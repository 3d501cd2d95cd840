//! Compares a slow disk with those of the other voters. If a majority is fast, the disk is in trouble, and a leader
//! transfers its leadership.
//!
//! Heartbeats do not wait for the disk, so no follower would start an election. That is right if all disks are slow: another
//! leader would be no better, and its election would have to wait for the same disks.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use keystead_proto::peer::{self, Ping};
use openraft::async_runtime::WatchReceiver as _;
use tokio::sync::watch;

use crate::config::Config;
use crate::disks::{Disk, Disks, Speed};
use crate::leading::leadership::{Leader, Leadership};
use crate::leading::transfer::LeadershipTransfer;
use crate::peers::Peers;
use crate::raft_handle::Raft;

/// Another member's disk is fast if its longest recent wait is this many times shorter.
const FASTER: u32 = 4;

/// Asks the other voters about their disks while one of this member's is slow.
pub(crate) struct DiskComparison {
    raft: Raft,
    peers: Peers,
    disks: Arc<Disks>,
    transfer: LeadershipTransfer,
    /// A successor must respond and sync within this time, or openraft abandons the transfer.
    response_limit: Duration,
}

impl DiskComparison {
    pub(crate) fn new(raft: Raft, peers: Peers, disks: Arc<Disks>, config: &Config) -> Self {
        Self {
            transfer: LeadershipTransfer::new(raft.clone(), config),
            raft,
            peers,
            disks,
            response_limit: config.election_timeout * 2 / 5,
        }
    }

    /// Runs until it is dropped.
    pub(crate) async fn run(self, leading: watch::Receiver<Leadership>) {
        let cadence = self.peers.shared.member_state.cadence;
        loop {
            cadence.tick(self.disks.interval).await;
            let outpaced = self.compare().await;
            let disk = outpaced.as_ref().map(|(disk, _)| *disk);
            self.disks.set_outpaced(disk);
            let leads = matches!(leading.borrow().leader, Leader::Me { .. });
            if let Some((disk, successors)) = outpaced
                && leads
                && !failpoint!(LeadWithStalledDisk)
            {
                self.transfer_leadership(disk, &successors).await;
            }
        }
    }

    /// Returns the disk that is slow here and fast on a majority, and the best voters of that majority.
    async fn compare(&self) -> Option<(Disk, Vec<u64>)> {
        let slow = Disk::ALL.map(|disk| (disk, self.disks.speed(disk)));
        let slow: Vec<_> = slow.into_iter().filter(|(_, own)| own.is_slow).collect();
        if slow.is_empty() {
            return None;
        }
        let voters: Vec<u64> = {
            let metrics = self.raft.metrics();
            let metrics = metrics.borrow_watched();
            metrics.membership_config.membership().voter_ids().collect()
        };
        let me = self.peers.shared.me.member_id;
        let others = voters.iter().filter(|voter| **voter != me);
        let reports = join_all(others.map(|voter| self.fetch_disks(*voter))).await;
        slow.into_iter().find_map(|(disk, own)| {
            let mut fast: Vec<_> = reports.iter().flatten().collect();
            fast.retain(|(_, theirs)| {
                // An earlier release reports no disks. It is worth a try once nothing else helps, and never hands back.
                let is_faster = theirs.map_or(own.is_stalled, |theirs| {
                    is_faster(&theirs, disk, own, self.response_limit)
                });
                is_faster || failpoint!(TransferToSlowDisk)
            });
            if fast.len() <= voters.len() / 2 {
                return None;
            }
            let is_well = |theirs: &Option<peer::Disks>| theirs.is_none_or(|it| !it.slow);
            if fast.iter().any(|(_, theirs)| is_well(theirs)) {
                fast.retain(|(_, theirs)| is_well(theirs));
            }
            Some((disk, fast.into_iter().map(|(voter, _)| *voter).collect()))
        })
    }

    async fn fetch_disks(&self, voter: u64) -> Option<(u64, Option<peer::Disks>)> {
        let ping = self.peers.ping(
            voter,
            Ping {
                sync: true,
                ..Ping::default()
            },
        );
        let pong = tokio::time::timeout(self.response_limit, ping)
            .await
            .ok()??;
        Some((voter, pong.disks))
    }

    async fn transfer_leadership(&self, disk: Disk, successors: &[u64]) {
        let Some(successor) = self.transfer.successor(|id| successors.contains(&id)) else {
            return;
        };
        tracing::warn!(
            disk = disk.name(),
            to = format!("{successor:016x}"),
            "transferring the leadership, because the other members' disks are faster"
        );
        // This member sees the end of the transfer only when its own vote is saved. If it still leads, the next round tries again.
        if let Err(reason) = self.transfer.briefly_to(successor).await {
            tracing::debug!(%reason, "the leadership transfer was not confirmed");
        }
    }
}

/// Whether a member with the disks `theirs` would serve better than this one, whose `disk` has the speed `own`.
fn is_faster(theirs: &peer::Disks, disk: Disk, own: Speed, response_limit: Duration) -> bool {
    let log = Duration::from_millis(theirs.log_ms);
    let can_take_over = log < response_limit;
    theirs.synced
        && match disk {
            Disk::Log => FASTER * log <= own.longest && (can_take_over || own.is_stalled),
            Disk::Store => {
                FASTER * Duration::from_millis(theirs.store_ms) <= own.longest && can_take_over
            }
        }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_is_faster_only_if_it_is_much_faster_and_could_take_over() {
        let cases = [
            // This member's disk and wait, the other's log and store, and whether it is faster.
            (Disk::Log, 1000, 0, 0, true),
            (Disk::Log, 1000, 200, 9000, true),
            (Disk::Log, 1000, 300, 0, false),
            (Disk::Log, 4000, 600, 0, false),
            (Disk::Log, 5000, 600, 0, true),
            (Disk::Log, 9000, 3000, 0, false),
            (Disk::Store, 2000, 100, 500, true),
            (Disk::Store, 2000, 100, 600, false),
            (Disk::Store, 20_000, 600, 0, false),
        ];
        for case @ (disk, own_ms, log_ms, store_ms, expected) in cases {
            let own = Speed {
                waiting: Duration::from_millis(own_ms),
                longest: Duration::from_millis(own_ms),
                is_slow: true,
                is_stalled: own_ms >= 5000,
            };
            let with = |synced| {
                let theirs = peer::Disks {
                    log_ms,
                    store_ms,
                    synced,
                    ..peer::Disks::default()
                };
                is_faster(&theirs, disk, own, Duration::from_millis(400))
            };
            assert_eq!(with(true), expected, "{case:?}");
            assert!(!with(false), "an idle disk proves nothing: {case:?}");
        }
    }
}
