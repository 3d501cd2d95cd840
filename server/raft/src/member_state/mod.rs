//! This member's state for all threads: what it has applied, whether it leads, and how much waits
//! for a flush. Reading it does not involve the core thread.
//!
//! Written by the log storage, the state machine, the flusher and the leadership task; read by
//! `Consensus`.

mod commit_evidence;
mod confirmations;
pub(crate) mod incarnation;
mod peer_urls;
mod suspend;
pub(crate) mod tails;
mod transfers;

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use keystead_storage::activity::Activity;
use keystead_storage::{Position, position_after};
use openraft::{Instant as _, RaftMetrics, ServerState};
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use crate::cadence::Cadence;
use crate::disks::Disk;
use crate::health::assessment::Health;
use crate::health::backlog::Backlog;
use crate::health::faults::Faults;
use crate::health::table::Table;
use crate::metrics::Metrics;
use crate::types::type_config::{LogId, Membership, TypeConfig};
use commit_evidence::CommitEvidence;
use confirmations::Confirmations;
use incarnation::OwnIncarnation;
use peer_urls::PeerUrls;
use suspend::SuspendDetector;
use tails::Tails;
use transfers::Transfers;

/// The state that all threads share; see the module's documentation.
pub(crate) struct MemberState {
    pub(crate) member_id: u64,
    applied: AtomicU64,
    /// The term of the last applied entry.
    applied_term: AtomicU64,
    /// The highest commit position in a leader's heartbeat.
    pub(crate) leader_committed: AtomicU64,
    /// The sender of the latest heartbeat of a current term, and its arrival. openraft may not have
    /// seen it.
    pub(crate) last_heartbeat: Mutex<Option<(u64, Instant)>>,
    /// The term of the last vote that this member has begun to save.
    vote_term: AtomicU64,
    /// Whether this member leads and has applied everything from earlier terms.
    leading: AtomicBool,
    /// The last term in which an operator has chosen this member as the leader.
    pub(crate) chosen_term: AtomicU64,
    /// Whether this member is the only voter.
    lone_voter: AtomicBool,
    /// Whether this member is a learner.
    learner: AtomicBool,
    unflushed_bytes: AtomicU64,
    pub(crate) incarnation: OwnIncarnation,
    pub(crate) confirmations: Confirmations,
    /// Changed through [`report`](Self::report).
    pub(crate) faults: watch::Sender<Faults>,
    pub(crate) backlog: Mutex<Backlog>,
    pub(crate) commit_evidence: CommitEvidence,
    pub(crate) table: Mutex<Table>,
    /// Notifies the monitor of a change in the faults or the table.
    pub(crate) facts_changed: Notify,
    /// Notifies the monitor that another member has a new report.
    pub(crate) peer_changed: Notify,
    /// Changes after each assessment. Set when the monitor starts, and closed when it ends.
    pub(crate) assessments: OnceLock<watch::Receiver<()>>,
    pub(crate) health: watch::Sender<Health>,
    /// Copies from `health`, which every call reads.
    pub(crate) is_withdrawn: AtomicBool,
    pub(crate) is_stale: AtomicBool,
    pub(crate) suspends: SuspendDetector,
    pub(crate) transfers: Transfers,
    pub(crate) tails: Tails,
    pub(crate) cadence: Cadence,
    begun: Instant,
    /// When this member last heard from the leader that it follows, in milliseconds after `begun`.
    /// Zero means never.
    heard_leader: AtomicU64,
    /// When this member last stopped leading.
    led_until: Mutex<Option<Instant>>,
    /// The peer URLs of all members.
    pub(crate) addresses: PeerUrls,
    /// Notified when an entry was applied. One task waits for it.
    pub(crate) applied_more: Notify,
    /// Notified when an entry of a new term was applied.
    pub(crate) term_applied: Notify,
    pub(crate) vote: watch::Sender<VoteState>,
    /// The entries that are applied on a blocking thread, where they may wait for the store's disk.
    pub(crate) blocking_applies: Activity,
    pub(crate) metrics: Metrics,
}

/// The state of this member's latest vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum VoteState {
    /// It is on its way to the disk.
    Saving,
    /// It is for a candidate, and its sync took this long.
    Cast { sync: Duration },
    /// It is for an elected leader, or the member has not voted since its start.
    Decided,
}

impl MemberState {
    pub(crate) fn of(member_id: u64) -> Self {
        Self {
            member_id,
            applied: AtomicU64::new(0),
            applied_term: AtomicU64::new(0),
            leader_committed: AtomicU64::new(0),
            last_heartbeat: Mutex::default(),
            vote_term: AtomicU64::new(0),
            leading: AtomicBool::new(false),
            chosen_term: AtomicU64::new(0),
            lone_voter: AtomicBool::new(false),
            learner: AtomicBool::new(false),
            unflushed_bytes: AtomicU64::new(0),
            incarnation: OwnIncarnation::default(),
            confirmations: Confirmations::default(),
            faults: watch::Sender::default(),
            backlog: Mutex::default(),
            commit_evidence: CommitEvidence::default(),
            table: Mutex::default(),
            facts_changed: Notify::new(),
            peer_changed: Notify::new(),
            assessments: OnceLock::new(),
            health: watch::Sender::default(),
            is_withdrawn: AtomicBool::new(false),
            is_stale: AtomicBool::new(false),
            suspends: SuspendDetector::new(),
            transfers: Transfers::default(),
            tails: Tails::default(),
            cadence: Cadence::from_now(),
            begun: Instant::now(),
            heard_leader: AtomicU64::new(0),
            led_until: Mutex::default(),
            addresses: PeerUrls::default(),
            applied_more: Notify::new(),
            term_applied: Notify::new(),
            vote: watch::Sender::new(VoteState::Decided),
            blocking_applies: Activity::default(),
            metrics: Metrics::default(),
        }
    }

    /// Changes this member's faults. The monitor then assesses its condition.
    pub(crate) fn report(&self, change: impl FnOnce(&mut Faults)) {
        let is_news = self.faults.send_if_modified(|faults| {
            let before = *faults;
            change(faults);
            *faults != before
        });
        if is_news {
            self.facts_changed.notify_one();
        }
    }

    /// Returns once the health and all refusals reflect the current faults, or at once if the
    /// monitor does not run. For the core thread only, where no assessment is in progress.
    pub(crate) async fn reassessed(&self) {
        if let Some(mut assessments) = self.assessments.get().cloned() {
            assessments.mark_unchanged();
            self.facts_changed.notify_one();
            assessments.changed().await.ok();
        }
    }

    pub(crate) fn cannot_apply(&self) -> bool {
        self.faults.borrow().cannot_apply
    }

    pub(crate) fn set_applied(&self, last: &LogId) {
        self.applied
            .store(position_after(last.index), Ordering::Release);
        self.applied_more.notify_one();
        let term = last.leader_id.term;
        if self.applied_term.swap(term, Ordering::AcqRel) != term {
            self.term_applied.notify_one();
        }
    }

    pub(crate) fn applied(&self) -> Position {
        self.applied.load(Ordering::Acquire)
    }

    pub(crate) fn applied_term(&self) -> u64 {
        self.applied_term.load(Ordering::Acquire)
    }

    pub(crate) fn vote_term(&self) -> u64 {
        self.vote_term.load(Ordering::Acquire)
    }

    pub(crate) fn begin_vote(&self, term: u64) {
        self.vote_term.store(term, Ordering::Release);
        self.vote.send_replace(VoteState::Saving);
    }

    /// Whether openraft waits for a stalled disk to save a vote. It handles no message meanwhile.
    pub(crate) fn is_stuck_in_vote(&self) -> bool {
        *self.vote.borrow() == VoteState::Saving && self.health.borrow().stalled[Disk::Log as usize]
    }

    /// The leader that this member has heard within `period`, but cannot follow until its vote is
    /// saved.
    pub(crate) fn unsaved_leader(&self, period: Duration) -> Option<u64> {
        if !self.is_stuck_in_vote() {
            return None;
        }
        let (leader, heard) = (*self.last_heartbeat.lock())?;
        (heard.elapsed() < period).then_some(leader)
    }

    /// Whether this member is the leader, given openraft's `state` and `term`. openraft updates
    /// those only after it has saved a vote, so with a disk that hangs they would show a leader
    /// long after another one was elected.
    pub(crate) fn is_leader(&self, state: ServerState, term: u64) -> bool {
        state.is_leader() && self.vote_term.load(Ordering::Acquire) <= term
    }

    /// Whether this member leads and has applied everything from earlier terms.
    pub(crate) fn is_leading(&self) -> bool {
        self.leading.load(Ordering::Acquire)
    }

    pub(crate) fn set_leading(&self, leading: bool) {
        if self.leading.swap(leading, Ordering::AcqRel) && !leading {
            *self.led_until.lock() = Some(Instant::now());
        }
    }

    /// Records the membership in force. In Raft a membership is in force as soon as it is in the
    /// log.
    pub(crate) fn set_membership(&self, membership: &Membership) {
        let mut voters = membership.voter_ids();
        let lone = voters.next() == Some(self.member_id) && voters.next().is_none();
        self.lone_voter.store(lone, Ordering::Release);
        self.take_back_membership(membership);
    }

    /// Records the earlier membership that is in force again after a later one was truncated. This
    /// never makes the member the lone voter.
    pub(crate) fn take_back_membership(&self, membership: &Membership) {
        let learner = membership
            .non_write_voter_ids()
            .any(|learner| learner == self.member_id);
        self.learner.store(learner, Ordering::Release);
        self.addresses.learn(membership);
    }

    /// Called when the end of the log is truncated: the latest membership may be gone, and openraft
    /// reports the one in force later. Until then the member does not count as the lone voter. A
    /// lone voter that leads never truncates its log.
    pub(crate) fn doubt_membership(&self) {
        self.lone_voter.store(false, Ordering::Release);
    }

    pub(crate) fn is_learner(&self) -> bool {
        self.learner.load(Ordering::Acquire)
    }

    pub(crate) fn is_lone_voter(&self) -> bool {
        self.lone_voter.load(Ordering::Acquire)
    }

    /// Whether the applied state is current without asking another member: no other member can
    /// lead, and nothing that was acknowledged in an earlier term is missing. (An entry is applied
    /// here before it is acknowledged.)
    pub(crate) fn reads_are_current(&self) -> bool {
        self.is_lone_voter() && self.is_leading()
    }

    /// Records a message from the leader that this member follows.
    pub(crate) fn heard_leader(&self) {
        let now = self.begun.elapsed().as_millis() as u64;
        self.heard_leader.store(now.max(1), Ordering::Relaxed);
    }

    /// The time since the last message from a leader; `None` if there never was one.
    pub(crate) fn leader_silence(&self) -> Option<Duration> {
        match self.heard_leader.load(Ordering::Relaxed) {
            0 => None,
            heard => Some(
                self.begun
                    .elapsed()
                    .saturating_sub(Duration::from_millis(heard)),
            ),
        }
    }

    /// Whether this member leads, or has heard from its leader within the election `timeout`.
    pub(crate) fn has_leader(&self, timeout: Duration) -> bool {
        self.is_leading() || self.leader_silence().is_some_and(|it| it < timeout)
    }

    /// Whether this member has led, or has heard from a leader, within `period`.
    pub(crate) fn had_leader_within(&self, period: Duration) -> bool {
        self.has_leader(period)
            || self
                .led_until
                .lock()
                .is_some_and(|it| it.elapsed() < period)
    }

    /// Whether this member leads, and has heard from a quorum less than an election `timeout` ago.
    pub(crate) fn leads(&self, metrics: &RaftMetrics<TypeConfig>, timeout: Duration) -> bool {
        let acknowledged = metrics.last_quorum_acked.map(|at| at.elapsed());
        self.is_leader(metrics.state, metrics.current_term)
            && (self.is_lone_voter()
                || acknowledged.is_some_and(|it| it < timeout && it < self.suspends.awake()))
    }

    /// Whether a quorum has confirmed this leader less than an election `timeout` ago.
    ///
    /// A transfer or a failover may have elected another leader since. Renewals are safe all the
    /// same: that leader was elected after the confirmation, and adds `timeout` to every lease.
    pub(crate) fn is_confirmed(
        &self,
        metrics: &RaftMetrics<TypeConfig>,
        timeout: Duration,
    ) -> bool {
        let voters = metrics.membership_config.membership().get_joint_config();
        self.is_lone_voter()
            || self.confirmations.have_quorum(
                voters,
                self.member_id,
                metrics.current_term,
                timeout.min(self.suspends.awake()),
            )
    }

    pub(crate) fn set_unflushed_bytes(&self, bytes: u64) {
        self.unflushed_bytes.store(bytes, Ordering::Relaxed);
    }

    pub(crate) fn unflushed_bytes(&self) -> u64 {
        self.unflushed_bytes.load(Ordering::Relaxed)
    }
}
