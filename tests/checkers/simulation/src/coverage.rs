//! Counts the situations that runs reach. A set of runs that missed one of them proves less than it
//! should, and fails.

use keystead_raft::Counters;

macro_rules! coverage {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        /// The counts of one run or of several.
        #[derive(Clone, Debug, Default, PartialEq, Eq)]
        pub struct Coverage { $($(#[$doc])* pub $name: u64,)* }

        impl Coverage {
            /// All counts with their names.
            pub fn counts(&self) -> Vec<(&'static str, u64)> {
                vec![$((stringify!($name), self.$name),)*]
            }

            /// Adds a count that a run printed with its name.
            pub fn add(&mut self, name: &str, count: u64) {
                match name {
                    $(stringify!($name) => self.$name += count,)*
                    _ => {}
                }
            }
        }
    };
}

coverage! {
    /// Acknowledged writes.
    writes,
    /// Writes that a follower acknowledged.
    writes_through_followers,
    /// Writes whose callers stopped waiting.
    writes_abandoned,
    /// Completed linearizable reads.
    reads,
    leases_granted,
    /// Acknowledged renewals.
    leases_renewed,
    leases_expired,
    /// Checkpoints of leases that were written or cleared.
    lease_checkpoints,
    /// Abandoned leases that expired although the leader kept changing.
    leases_expired_between_leaders,
    /// Lease clocks that jumped forward.
    clocks_jumped,
    /// Terms with a leader.
    leaders,
    /// Leadership transfers on request.
    leaders_moved,
    /// Members that stopped on request.
    clean_stops,
    /// Leaders that transferred their leadership during a clean stop.
    leadership_transfers,
    /// Membership changes of any kind.
    members_changed,
    learners_added,
    learners_promoted,
    members_removed,
    /// Changes of a member's address.
    members_updated,
    /// Members that the leader reached at their new address while they listened at no other.
    members_reached_elsewhere,
    /// Crashes of members, with or without a power cut.
    crashes,
    /// Crashes of all members at once.
    all_crashed,
    /// Power cuts directly after a member had voted.
    crashed_voting,
    /// Unsynced sectors that a power cut discarded.
    sectors_lost,
    /// Members that stopped after a disk error.
    disks_failed,
    /// Log disks that were full for a while.
    disks_full,
    /// Members that withdrew because of a full disk, while the others served.
    full_members_withdrawn,
    /// Log disks whose syncs took seconds for a while.
    disks_stalled,
    /// Leaders that were replaced while their disks hung or were very slow.
    sick_leaders_replaced,
    /// Followers or learners with sick disks that fell behind by more than the limit of the log.
    sick_followers_outrun,
    /// Leaders that were replaced at once after their processes died.
    dead_leaders_replaced,
    /// Leaders that were replaced after the election timeout, because their hosts fell silent.
    silent_leaders_replaced,
    /// Leaders that were replaced at once while they ran and renewed a lease.
    rejected_leaders_replaced,
    /// Leaders that transferred their leadership after their removal.
    removed_leaders_replaced,
    /// Leaders that stepped aside because their links dropped full-sized packets.
    leaders_stepped_aside,
    /// Clusters that made progress with limited bandwidth, long round trips, slow syncs and slow
    /// lookups.
    bandwidths_limited,
    round_trips_delayed,
    syncs_slowed,
    lookups_slowed,
    /// Rolling restarts of proxies in front of the peer ports, without an election.
    proxies_restarted,
    /// Clusters that served under one leader while all their disks were slow.
    all_disks_slow,
    /// Members that stopped because they ran on an older copy of their data.
    older_copies_stopped,
    /// Writes that were refused because every quorum needed a full member.
    writes_refused_for_space,
    /// Defragmentations of running members.
    defragmentations,
    compactions,
    /// Partitions of any shape.
    partitions,
    /// Links that held messages back and delivered them together.
    links_held,
    /// Messages that arrived late, as after packet loss.
    messages_late,
    /// Connections that broke, most of them within a message.
    connections_cut,
    /// Connections that lost everything from some message on.
    connections_silent,
    /// Connections that carried nothing because of the host that had dialled them.
    connections_stalled,
    links_with_small_reads,
    /// Lasting faults under which the leader did not reach every member at first, and every member
    /// had to serve.
    leaders_misplaced,
    /// Log truncations after a conflict with the leader.
    tails_truncated,
    /// Log segments that were reused.
    segments_recycled,
    /// Purges of the log.
    purges,
    snapshots_installed,
    /// Comparisons of an installed snapshot with another member's store at the same revision.
    snapshots_compared,
    /// Snapshot transfers that broke off.
    snapshots_cut,
    /// Snapshot transfers that continued an interrupted one.
    snapshots_resumed,
    /// Pairs of faults under which a healthy majority served.
    pairs_tolerated,
    /// Pairs of faults that left no healthy majority, and after whose repair the cluster served.
    pairs_repaired,
}

impl Coverage {
    /// The situations that no run has reached, among those of the runs with or without `--pairs`.
    pub fn missed(&self, has_fault_pairs: bool) -> Vec<&'static str> {
        let unreached = self.counts().into_iter().filter(|(_, count)| *count == 0);
        unreached
            .map(|(name, _)| name)
            .filter(|name| name.starts_with("pairs_") == has_fault_pairs)
            .collect()
    }

    /// Adds the counters of one process.
    pub fn add_counters(&mut self, counters: &Counters) {
        self.segments_recycled += counters.log.segments_recycled;
        self.purges += counters.log.purges;
    }
}
