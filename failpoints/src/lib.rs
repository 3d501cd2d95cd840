//! Known bugs that can be enabled to prove that the tests detect them. Each is one `if` at the place where the bug would occur.
//!
//! `tests/failpoints/run` enables one bug at a time with the environment variable `KEYSTEAD_FAILPOINT` and requires that the test for
//! this place fails. A crate contains its bugs only with its feature `failpoints`, which tests/failpoints/enabled turns on for builds of the whole
//! workspace. Without the feature, the crate's `failpoint!` is `false`, and the crate does not depend on this one.

/// Whether a bug is enabled, such as `failpoint!(SkipFsync)`.
#[macro_export]
macro_rules! failpoint {
    ($bug:ident) => {
        $crate::enabled($crate::Failpoint::$bug)
    };
}

/// A bug that etcd or another store once shipped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failpoint {
    /// The log acknowledges a batch that is written but not synced.
    SkipFsync,
    /// The log uses a new segment before its directory entry is synced.
    SkipDirSync,
    /// A new log segment does not repeat the saved vote.
    ForgetVote,
    /// Recovery accepts an incomplete batch at the end of the log.
    TakeTornTail,
    /// openraft learns that an entry is durable when the entry is only queued.
    AnswerEarly,
    /// The applied id is committed in its own transaction, before the rows that belong to it.
    SeparateAppliedId,
    /// The log is purged up to the applied entry, although the store has not flushed it yet.
    PurgeTooFar,
    /// A row is served although its checksum is wrong.
    SkipRowChecksum,
    /// The copy of a store is removed after a failed switch, although `CURRENT` may name it.
    RemoveNamedCopy,
    /// A stalled export keeps the store's freed pages from being reused without a bound.
    KeepStalledRead,
    /// A watcher that has just caught up misses the next revision.
    LoseHandoverEvent,
    /// A progress notification names a revision whose events were not sent to all watchers of the stream.
    ProgressTooEarly,
    /// A client that has stalled keeps its memory while other calls wait for it.
    KeepStalledClient,
    /// A compaction removes the tombstone at exactly its revision.
    DropCompactionTombstone,
    /// The hash of a compaction includes rows that an earlier compaction without a hash has removed.
    HashRemovedRows,
    /// A follower revokes leases by its own clock.
    RevokeAsFollower,
    /// A new leader uses its old deadlines, which lack the renewals that other leaders answered.
    KeepOldDeadlines,
    /// A renewal does not clear an older checkpoint of the lease, from which the next leader would start.
    LeaveCheckpoint,
    /// A vote is reported as saved before it is synced.
    SkipVoteSync,
    /// The store flushes applied entries that the log has not synced yet.
    FlushUnsynced,
    /// A snapshot is installed although its log id is not the promised one.
    TakeAnySnapshot,
    /// Requests that a leader created for one term are also proposed in a later one.
    RevokeInAnyTerm,
    /// A write returns the previous value to a user without read permission.
    IgnorePrevKvRight,
    /// The streams of a deleted user continue if a new user has taken the name.
    MissReplacedUser,
    /// Revoking a lease deletes its keys in an order that differs between members.
    RemoveInOwnOrder,
    /// A watch that starts at a revision also delivers the revision before.
    RepeatOnResume,
    /// An answer to an append acknowledges everything that was sent to the follower.
    AcknowledgeSent,
    /// A leader retains its log without limit for a follower that is connected.
    RetainLogForFollower,
    /// A read joins a read-index round that is already running and may have begun before a write that the read must see.
    ReuseReadIndex,
    /// A member confirms any leader, even if its vote is for another one.
    ConfirmAnyLeader,
    /// After a lost connection, a follower forwards writes again that the leader may have received.
    ForwardLost,
    /// A leader whose disk hangs stays the leader.
    LeadWithStalledDisk,
    /// A leader with a slow disk hands over to a member whose disk is just as slow.
    HandOverToSlowDisk,
    /// A follower that has seen the leader's process end campaigns without a majority that has seen it too.
    CampaignAlone,
    /// Every follower that has seen the leader's process end campaigns, not only the one with the longest log.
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
    /// A member obeys a removal by another incarnation of its cluster.
    ObeyAnyRemoval,
    /// A member that was restored alone starts although its configuration lists a cluster.
    AcceptLoneRestore,
    /// An empty member in the start mode `auto` takes a peer that does not respond for an empty one.
    BootstrapWithoutPeers,
    /// The time in which a member was frozen counts for its leases.
    CountFrozenTime,
    /// The client resumes every watch from the revision in the creation message.
    ResumeFromCreated,
    /// The client delivers the first fragments of a revision before the rest has arrived.
    SplitRevision,
    /// The client counts a lease's TTL from when the answer to a renewal arrived, not from when the renewal was sent.
    DeadlineFromReceipt,
    /// A guarded transaction adds the ownership compare to the user's own compares.
    MergeOwnerCompare,
    /// Unlocking deletes the lock's key without checking its create revision.
    UnlockByKeyAlone,
    /// A client that waited for a lock takes it without checking that its own key still exists.
    SkipOwnKeyAfterWait,
    /// A holder is not told that an operator takes its lock away.
    IgnoreRelease,
    /// A guard that is dropped, or an acquisition that is cancelled, keeps its key.
    KeepAbandonedKey,
    /// An acquisition with a time limit reports a lock as busy when the cluster does not answer.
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
    /// A linearizable read from a cache does not wait until the cache has reached the store's revision.
    ReadBehindStore,
    /// A cache read uses a store revision that was requested before the read began.
    ReuseOlderRevision,
    /// A registration writes its healthy key although it has read a mark of maintenance.
    IgnoreMaintenance,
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
    /// A forked child drops a value that its parent created.
    DropInChild,
    /// A template takes keys that it could not read for keys that do not exist.
    RenderUnread,
    /// A source agrees to the promotion of a second standby.
    HandOverTwice,
    /// A standby does not store that its source has lost data.
    ForgetLostSource,
    /// A standby stores the revisions of its source without their authors.
    DropSourceAuthor,
    /// A forced promotion during a load keeps the part that was loaded.
    PromoteHalfLoaded,
    /// A recorder reports no lag although objects that a restore needs have vanished.
    TrustVanishedBackup,
    /// A member that requires authentication serves once the user root exists, although authentication is still off.
    ServeBeforeAuth,
}

impl Failpoint {
    /// Every failpoint.
    pub const ALL: &[Failpoint] = &[
        Failpoint::SkipFsync,
        Failpoint::SkipDirSync,
        Failpoint::ForgetVote,
        Failpoint::TakeTornTail,
        Failpoint::AnswerEarly,
        Failpoint::SeparateAppliedId,
        Failpoint::PurgeTooFar,
        Failpoint::SkipRowChecksum,
        Failpoint::RemoveNamedCopy,
        Failpoint::KeepStalledRead,
        Failpoint::LoseHandoverEvent,
        Failpoint::ProgressTooEarly,
        Failpoint::KeepStalledClient,
        Failpoint::DropCompactionTombstone,
        Failpoint::HashRemovedRows,
        Failpoint::RevokeAsFollower,
        Failpoint::KeepOldDeadlines,
        Failpoint::LeaveCheckpoint,
        Failpoint::SkipVoteSync,
        Failpoint::FlushUnsynced,
        Failpoint::TakeAnySnapshot,
        Failpoint::RevokeInAnyTerm,
        Failpoint::IgnorePrevKvRight,
        Failpoint::MissReplacedUser,
        Failpoint::RemoveInOwnOrder,
        Failpoint::RepeatOnResume,
        Failpoint::AcknowledgeSent,
        Failpoint::RetainLogForFollower,
        Failpoint::ReuseReadIndex,
        Failpoint::ConfirmAnyLeader,
        Failpoint::ForwardLost,
        Failpoint::LeadWithStalledDisk,
        Failpoint::HandOverToSlowDisk,
        Failpoint::CampaignAlone,
        Failpoint::CampaignTogether,
        Failpoint::SkipLeaseGrace,
        Failpoint::RestartEveryLease,
        Failpoint::AcceptOlderCopy,
        Failpoint::AcceptOtherHistory,
        Failpoint::ForceAgain,
        Failpoint::ObeyAnyRemoval,
        Failpoint::AcceptLoneRestore,
        Failpoint::BootstrapWithoutPeers,
        Failpoint::CountFrozenTime,
        Failpoint::ResumeFromCreated,
        Failpoint::SplitRevision,
        Failpoint::DeadlineFromReceipt,
        Failpoint::MergeOwnerCompare,
        Failpoint::UnlockByKeyAlone,
        Failpoint::SkipOwnKeyAfterWait,
        Failpoint::IgnoreRelease,
        Failpoint::KeepAbandonedKey,
        Failpoint::OutageAsBusy,
        Failpoint::LoseCancelledItem,
        Failpoint::RaceForItems,
        Failpoint::SortBacklog,
        Failpoint::WaitForStalledConsumer,
        Failpoint::ForgetDeliveries,
        Failpoint::RetryAtOnce,
        Failpoint::DropDeadLetter,
        Failpoint::ForgetLostRemoval,
        Failpoint::OutageAsEmpty,
        Failpoint::TakeForeignKey,
        Failpoint::MissBarrierRelease,
        Failpoint::IgnoreSmallerLimit,
        Failpoint::ReadBesideWriter,
        Failpoint::KeepDeadConnection,
        Failpoint::WaitForSlowDial,
        Failpoint::FailCutOffWaiter,
        Failpoint::KeepLostKey,
        Failpoint::FailStmOnCompaction,
        Failpoint::EndCacheOnRefusal,
        Failpoint::RetryUnknown,
        Failpoint::SlotInOneBranch,
        Failpoint::RetryInNewSlot,
        Failpoint::ReadBehindStore,
        Failpoint::ReuseOlderRevision,
        Failpoint::IgnoreMaintenance,
        Failpoint::RunTickTwice,
        Failpoint::HideSkippedTick,
        Failpoint::DropRunInOutage,
        Failpoint::OverlapJobRuns,
        Failpoint::JumpJobQueue,
        Failpoint::ShareJobRecord,
        Failpoint::IgnoreDaylightSaving,
        Failpoint::DropInChild,
        Failpoint::RenderUnread,
        Failpoint::HandOverTwice,
        Failpoint::ForgetLostSource,
        Failpoint::DropSourceAuthor,
        Failpoint::PromoteHalfLoaded,
        Failpoint::TrustVanishedBackup,
        Failpoint::ServeBeforeAuth,
    ];

    /// The value of the environment variable that enables it.
    pub const fn name(self) -> &'static str {
        match self {
            Failpoint::SkipFsync => "skip_fsync",
            Failpoint::SkipDirSync => "skip_dir_sync",
            Failpoint::ForgetVote => "forget_vote",
            Failpoint::TakeTornTail => "take_torn_tail",
            Failpoint::AnswerEarly => "answer_early",
            Failpoint::SeparateAppliedId => "separate_applied_id",
            Failpoint::PurgeTooFar => "purge_too_far",
            Failpoint::SkipRowChecksum => "skip_row_checksum",
            Failpoint::RemoveNamedCopy => "remove_named_copy",
            Failpoint::KeepStalledRead => "keep_stalled_read",
            Failpoint::LoseHandoverEvent => "lose_handover_event",
            Failpoint::ProgressTooEarly => "progress_too_early",
            Failpoint::KeepStalledClient => "keep_stalled_client",
            Failpoint::DropCompactionTombstone => "drop_compaction_tombstone",
            Failpoint::HashRemovedRows => "hash_removed_rows",
            Failpoint::RevokeAsFollower => "revoke_as_follower",
            Failpoint::KeepOldDeadlines => "keep_old_deadlines",
            Failpoint::LeaveCheckpoint => "leave_checkpoint",
            Failpoint::SkipVoteSync => "skip_vote_sync",
            Failpoint::FlushUnsynced => "flush_unsynced",
            Failpoint::TakeAnySnapshot => "take_any_snapshot",
            Failpoint::RevokeInAnyTerm => "revoke_in_any_term",
            Failpoint::IgnorePrevKvRight => "ignore_prev_kv_right",
            Failpoint::MissReplacedUser => "miss_replaced_user",
            Failpoint::RemoveInOwnOrder => "remove_in_own_order",
            Failpoint::RepeatOnResume => "repeat_on_resume",
            Failpoint::AcknowledgeSent => "acknowledge_sent",
            Failpoint::RetainLogForFollower => "retain_log_for_follower",
            Failpoint::ReuseReadIndex => "reuse_read_index",
            Failpoint::ConfirmAnyLeader => "confirm_any_leader",
            Failpoint::ForwardLost => "forward_lost",
            Failpoint::LeadWithStalledDisk => "lead_with_stalled_disk",
            Failpoint::HandOverToSlowDisk => "hand_over_to_slow_disk",
            Failpoint::CampaignAlone => "campaign_alone",
            Failpoint::CampaignTogether => "campaign_together",
            Failpoint::SkipLeaseGrace => "skip_lease_grace",
            Failpoint::RestartEveryLease => "restart_every_lease",
            Failpoint::AcceptOlderCopy => "accept_older_copy",
            Failpoint::AcceptOtherHistory => "accept_other_history",
            Failpoint::ForceAgain => "force_again",
            Failpoint::ObeyAnyRemoval => "obey_any_removal",
            Failpoint::AcceptLoneRestore => "accept_lone_restore",
            Failpoint::BootstrapWithoutPeers => "bootstrap_without_peers",
            Failpoint::CountFrozenTime => "count_frozen_time",
            Failpoint::ResumeFromCreated => "resume_from_created",
            Failpoint::SplitRevision => "split_revision",
            Failpoint::DeadlineFromReceipt => "deadline_from_receipt",
            Failpoint::MergeOwnerCompare => "merge_owner_compare",
            Failpoint::UnlockByKeyAlone => "unlock_by_key_alone",
            Failpoint::SkipOwnKeyAfterWait => "skip_own_key_after_wait",
            Failpoint::IgnoreRelease => "ignore_release",
            Failpoint::KeepAbandonedKey => "keep_abandoned_key",
            Failpoint::OutageAsBusy => "outage_as_busy",
            Failpoint::LoseCancelledItem => "lose_cancelled_item",
            Failpoint::RaceForItems => "race_for_items",
            Failpoint::SortBacklog => "sort_backlog",
            Failpoint::WaitForStalledConsumer => "wait_for_stalled_consumer",
            Failpoint::ForgetDeliveries => "forget_deliveries",
            Failpoint::RetryAtOnce => "retry_at_once",
            Failpoint::DropDeadLetter => "drop_dead_letter",
            Failpoint::ForgetLostRemoval => "forget_lost_removal",
            Failpoint::OutageAsEmpty => "outage_as_empty",
            Failpoint::TakeForeignKey => "take_foreign_key",
            Failpoint::MissBarrierRelease => "miss_barrier_release",
            Failpoint::IgnoreSmallerLimit => "ignore_smaller_limit",
            Failpoint::ReadBesideWriter => "read_beside_writer",
            Failpoint::KeepDeadConnection => "keep_dead_connection",
            Failpoint::WaitForSlowDial => "wait_for_slow_dial",
            Failpoint::FailCutOffWaiter => "fail_cut_off_waiter",
            Failpoint::KeepLostKey => "keep_lost_key",
            Failpoint::FailStmOnCompaction => "fail_stm_on_compaction",
            Failpoint::EndCacheOnRefusal => "end_cache_on_refusal",
            Failpoint::RetryUnknown => "retry_unknown",
            Failpoint::SlotInOneBranch => "slot_in_one_branch",
            Failpoint::RetryInNewSlot => "retry_in_new_slot",
            Failpoint::ReadBehindStore => "read_behind_store",
            Failpoint::ReuseOlderRevision => "reuse_older_revision",
            Failpoint::IgnoreMaintenance => "ignore_maintenance",
            Failpoint::RunTickTwice => "run_tick_twice",
            Failpoint::HideSkippedTick => "hide_skipped_tick",
            Failpoint::DropRunInOutage => "drop_run_in_outage",
            Failpoint::OverlapJobRuns => "overlap_job_runs",
            Failpoint::JumpJobQueue => "jump_job_queue",
            Failpoint::ShareJobRecord => "share_job_record",
            Failpoint::IgnoreDaylightSaving => "ignore_daylight_saving",
            Failpoint::DropInChild => "drop_in_child",
            Failpoint::RenderUnread => "render_unread",
            Failpoint::HandOverTwice => "hand_over_twice",
            Failpoint::ForgetLostSource => "forget_lost_source",
            Failpoint::DropSourceAuthor => "drop_source_author",
            Failpoint::PromoteHalfLoaded => "promote_half_loaded",
            Failpoint::TrustVanishedBackup => "trust_vanished_backup",
            Failpoint::ServeBeforeAuth => "serve_before_auth",
        }
    }
}

#[cfg(not(debug_assertions))]
mod switch {
    use super::Failpoint;

    /// Always false in a release build.
    #[inline(always)]
    pub const fn enabled(_failpoint: Failpoint) -> bool {
        false
    }
}

#[cfg(debug_assertions)]
mod switch {
    use std::env;
    use std::io::{self, Write as _};
    use std::process;
    use std::sync::{LazyLock, Once};

    use super::Failpoint;

    /// Contains the name of the failpoint to enable.
    const VARIABLE: &str = "KEYSTEAD_FAILPOINT";

    static CHOSEN: LazyLock<Option<Failpoint>> = LazyLock::new(|| {
        let name = env::var_os(VARIABLE)?;
        let failpoint = Failpoint::ALL.iter().copied().find(|it| name == it.name());
        Some(failpoint.unwrap_or_else(|| {
            eprintln!("{VARIABLE}={}: there is no such failpoint", name.display());
            process::exit(2)
        }))
    });

    /// Whether `failpoint` is enabled in this process. The first hit prints a line. `tests/failpoints/run` requires this line, to be sure
    /// that the test reached the bug.
    pub fn enabled(failpoint: Failpoint) -> bool {
        static REPORTED: Once = Once::new();
        let enabled = *CHOSEN == Some(failpoint);
        if enabled {
            REPORTED.call_once(|| {
                // Written with one call, because several processes may share stderr.
                let line = format!("failpoint hit: {}\n", failpoint.name());
                // stderr may be closed; then the line is not needed.
                io::stderr().write_all(line.as_bytes()).ok();
            });
        }
        enabled
    }
}

pub use switch::enabled;
