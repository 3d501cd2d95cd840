//! Known bugs that can be enabled to prove that the tests detect them. Each is one `if` at the
//! place where the bug would occur.
//!
//! `tests/checkers/failpoints/run` enables one bug at a time with the environment variable
//! `KEYSTEAD_FAILPOINT` and requires that the test for this place fails. The bugs exist only with
//! debug assertions and the feature `enabled`, which `keystead-tests` turns on. Otherwise
//! `failpoint!` is the constant `false`.

/// Whether a bug is enabled, such as `failpoint!(SkipFsync)`.
#[macro_export]
macro_rules! failpoint {
    ($bug:ident) => {
        $crate::enabled($crate::Failpoint::$bug)
    };
}

macro_rules! declare {
    ($($(#[$description:meta])+ $bug:ident,)+) => {
        /// A bug that etcd or another store once shipped. `KEYSTEAD_FAILPOINT` takes its name in
        /// snake case.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Failpoint {
            $($(#[$description])+ $bug,)+
        }

        #[cfg(all(feature = "enabled", debug_assertions))]
        const ALL: &[(&str, Failpoint)] = &[$((stringify!($bug), Failpoint::$bug),)+];
    };
}

declare! {
    /// The log acknowledges a batch that is written but not synced.
    SkipFsync,
    /// The log uses a new segment before its directory entry is synced.
    SkipDirSync,
    /// A new log segment does not repeat the saved vote.
    ForgetVote,
    /// Recovery accepts an incomplete batch at the end of the log.
    TakeTornTail,
    /// openraft learns that an entry is durable when the entry is only queued.
    AcknowledgeEarly,
    /// The applied id is committed in its own transaction, before the rows that belong to it.
    SeparateAppliedId,
    /// A compaction removes a row from the store, but not from its manifest.
    ForgetRemovedRow,
    /// The log is purged up to the applied entry, although the store has not flushed it yet.
    PurgeTooFar,
    /// A watcher that has just caught up misses the next revision.
    LoseCatchUpEvent,
    /// A progress notification names a revision whose events were not sent to all watchers of the
    /// stream.
    ProgressTooEarly,
    /// A new leader uses its old deadlines, which lack the renewals that other leaders responded
    /// to.
    KeepOldDeadlines,
    /// A vote is reported as saved before it is synced.
    SkipVoteSync,
    /// A watch that starts at a revision also delivers the revision before.
    RepeatOnResume,
    /// A leader retains its log without limit for a follower that is connected.
    RetainLogForFollower,
    /// A read joins a read-index round that is already running and may have begun before a write
    /// that the read must see.
    ReuseReadIndex,
    /// A new leader serves reads before it has committed an entry of its own term.
    ReadBeforeOwnCommit,
    /// A read-index round gives its position to the reads of the later rounds that overlap it.
    ConfirmLaterRounds,
    /// A waiter of the Lock or Election service wins when its predecessor leaves the queue, although
    /// earlier entries remain.
    WinAfterPredecessor,
    /// After a lost connection, a follower forwards writes again that the leader may have received.
    ForwardLost,
    /// After an election, a follower forwards writes again whose effects it has got in a snapshot.
    ForwardAfterSnapshot,
    /// A member proposes or forwards a write whose caller has left.
    ProposeAbandoned,
    /// When a forwarded message returns to the queue, a write that still waits gets the record of
    /// one that has timed out.
    RequeueOtherRecord,
    /// A connection between members is closed if one message takes long, although its bytes are
    /// arriving.
    TimeWholeMessages,
    /// Members start the next election before the votes of the last one are synced.
    RetryElectionEarly,
    /// A leader whose entries reach no quorum stays the leader.
    LeadWithoutCommits,
    /// A leader steps aside for a member whose links are just as slow.
    StepAsideForSlowLinks,
    /// A member with a full disk raises the alarm although a healthy majority is left.
    AlarmForOneDisk,
    /// A leader whose disk hangs stays the leader.
    LeadWithStalledDisk,
    /// A leader with a slow disk transfers its leadership to a member whose disk is just as slow.
    TransferToSlowDisk,
    /// A follower that has seen the leader's process end campaigns without a majority that has seen
    /// it too.
    CampaignAlone,
    /// Every follower that has seen the leader's process end campaigns, not only the one with the
    /// longest log.
    CampaignTogether,
    /// A new leader adds no time to leases, although the old one may still renew them.
    SkipLeaseGrace,
    /// Every new leader gives an abandoned lease its whole TTL again.
    RestartEveryLease,
    /// A member that runs on an older copy of its data takes part as if it had only been down.
    AcceptOlderCopy,
    /// Members work together although their data have different histories.
    AcceptOtherHistory,
    /// `--force-new-cluster` acts at every start.
    ForceAgain,
    /// A recovery or a forced promotion does not bump the revision.
    ReuseLostRevisions,
    /// Leases can still be renewed after a recovery or a forced promotion.
    RenewAfterLoss,
    /// A held standby keeps serving reads and watches.
    ServeWhileHeld,
    /// A restored cluster begins at the first Raft term.
    RestartTerms,
    /// A member obeys a removal by another incarnation of its cluster.
    ObeyAnyRemoval,
    /// A member that was restored alone starts although its configuration lists a cluster.
    AcceptLoneRestore,
    /// An empty member in the start mode `auto` takes a peer that does not respond for an empty
    /// one.
    BootstrapWithoutPeers,
    /// A holder is not told that an operator takes its lock away.
    IgnoreRelease,
    /// A guard that is dropped, or an acquisition that is cancelled, keeps its key.
    KeepAbandonedKey,
    /// An acquisition with a time limit reports a lock as busy when the cluster does not respond.
    OutageAsBusy,
    /// A `dequeue` that is cancelled after the removal does not return its item.
    LoseCancelledItem,
    /// The consumers of a queue all race for its first item.
    RaceForItems,
    /// Each claim makes the server sort the whole queue.
    SortBacklog,
    /// A consumer that dies while it waits blocks the others for its TTL.
    WaitForStalledConsumer,
    /// A claim does not count as a delivery.
    ForgetDeliveries,
    /// A retried item returns without its delay.
    RetryAtOnce,
    /// An item is deleted after its last attempt.
    DropDeadLetter,
    /// After a lost response, a `dequeue` assumes that another consumer removed its item.
    ForgetLostRemoval,
    /// A `dequeue` with a time limit reports an empty queue when the cluster does not respond.
    OutageAsEmpty,
    /// A consumer takes every key below the queue's name for an item.
    TakeForeignKey,
    /// A waiter does not notice the release of a barrier that is held again.
    MissBarrierRelease,
    /// A semaphore ignores the smaller limits of other clients.
    IgnoreSmallerLimit,
    /// A reader does not wait for writers.
    ReadBesideWriter,
    /// A client opens its next keepalive stream on the silent connection.
    KeepDeadConnection,
    /// A client whose lease is about to expire waits for the dial timeout of a silent member.
    WaitForSlowDial,
    /// A client gives up a response that is still arriving.
    TimeWholeResponses,
    /// A client gives up every dial at the dial timeout.
    AbandonSlowDial,
    /// A waiter whose shared session expired fails instead of queueing again.
    FailCutOffWaiter,
    /// The keys of a lost session are left to expire.
    KeepLostKey,
    /// `stm` fails instead of running again after a compaction.
    FailStmOnCompaction,
    /// A cache or resolver ends when its permission is missing for a moment.
    EndCacheOnRefusal,
    /// The client repeats a write that may have run.
    RetryUnknown,
    /// A `once` transaction marks its slot only if its compares succeed.
    SlotInOneBranch,
    /// A `once` transaction of unknown outcome is repeated with another slot.
    RetryInNewSlot,
    /// A job remembers only the tick of its last run.
    RunTickTwice,
    /// A skipped tick is not recorded in the job's status.
    HideSkippedTick,
    /// The caller of a job gives up at the first failure of the cluster.
    DropRunInOutage,
    /// A run of a job that has no result yet counts as died.
    OverlapJobRuns,
    /// A delayed tick does not wait for earlier ticks.
    JumpJobQueue,
    /// The key of a job has only the first segment of the job's name.
    ShareJobRecord,
    /// A cron schedule keeps the standard offset of its time zone all year.
    IgnoreDaylightSaving,
    /// A source agrees to the promotion of a second standby.
    SwitchOverTwice,
    /// A standby does not store that its source has lost data.
    ForgetLostSource,
    /// A forced promotion during a load keeps the part that was loaded.
    PromoteHalfLoaded,
    /// A recorder reports no lag although objects that a restore needs have vanished.
    TrustVanishedBackup,
}

#[cfg(not(all(feature = "enabled", debug_assertions)))]
mod switch {
    use super::Failpoint;

    /// Always false in this build.
    #[inline(always)]
    pub const fn enabled(_failpoint: Failpoint) -> bool {
        false
    }
}

#[cfg(all(feature = "enabled", debug_assertions))]
mod switch {
    use std::env;
    use std::io::{self, Write as _};
    use std::process;
    use std::sync::{LazyLock, Once};

    use super::{ALL, Failpoint};

    /// Contains the name of the failpoint to enable.
    const VARIABLE: &str = "KEYSTEAD_FAILPOINT";

    static CHOSEN: LazyLock<Option<(String, Failpoint)>> = LazyLock::new(|| {
        let name = env::var_os(VARIABLE)?.to_string_lossy().into_owned();
        let letters = name.replace('_', "");
        let Some((_, failpoint)) = ALL.iter().find(|(it, _)| it.eq_ignore_ascii_case(&letters))
        else {
            eprintln!("{VARIABLE}={name}: there is no such failpoint");
            process::exit(2)
        };
        Some((name, *failpoint))
    });

    /// Whether `failpoint` is enabled in this process. The first hit prints a line.
    /// `tests/checkers/failpoints/run` requires this line, to be sure that the test reached the
    /// bug.
    pub fn enabled(failpoint: Failpoint) -> bool {
        static REPORTED: Once = Once::new();
        let hit = CHOSEN.as_ref().filter(|(_, it)| *it == failpoint);
        if let Some((name, _)) = hit {
            REPORTED.call_once(|| {
                // Written with one call, because several processes may share stderr.
                let line = format!("failpoint hit: {name}\n");
                // stderr may be closed; then the line is not needed.
                io::stderr().write_all(line.as_bytes()).ok();
            });
        }
        hit.is_some()
    }
}

pub use switch::enabled;
