//! The leader's one loop that hands the leadership to a member which would serve better.
//!
//! Heartbeats wait neither for a disk nor behind entries, so no follower starts an election against
//! a leader that is merely bad. The ranking shows most such leaders. It cannot show a link that is
//! very slow or drops full-sized packets, so the loop also watches the commits.
//!
//! Before a link counts against the leader, its successor must send as many bytes to a quorum
//! several times faster. So the leader stays if all links are equally slow.

use std::ops::Range;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use keystead_proto::peer::{LinkProbe, Ping};
use keystead_storage::Position;
use openraft::async_runtime::WatchReceiver as _;
use openraft::{LogIdOptionExt as _, LogIndexOptionExt as _, RaftLogReader as _};
use parking_lot::MutexGuard;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::disks::SAMPLES;
use crate::health::backoff::Backoff;
use crate::health::condition::{Condition, Grade};
use crate::health::ranking::Reason;
use crate::health::table::{FASTER, Table};
use crate::leading::leadership::{Leader, Leadership};
use crate::leading::transfer::{LeadershipTransfer, entries};
use crate::log_storage::LogReader;
use crate::peers::Peers;
use crate::raft_handle::Raft;
use crate::types::encoding::payload_bytes;
use crate::types::member_info::is_quorum;

/// A fit leader must be outranked for this many samples. It notices a failed member before the
/// followers do, which ping only once in an election timeout.
const OUTRANKED_SAMPLES: u32 = 5 * SAMPLES / 2;
/// An entry must wait for this many samples before the first probe.
const WAITING_SAMPLES: u32 = 2 * SAMPLES;
/// The time between probes doubles up to this factor, because they take bandwidth from the entries.
const LONGEST_PROBE_PAUSE: u32 = 16;
/// The first and the longest pause between two handovers by one member, in election timeouts.
const PAUSES: (u32, u32) = (4, 64);
/// The same if the cluster may not commit at all meanwhile.
const URGENT_PAUSES: (u32, u32) = (2, 8);

pub(crate) struct Handover {
    pub(crate) raft: Raft,
    pub(crate) peers: Peers,
    pub(crate) log: LogReader,
    pub(crate) transfer: LeadershipTransfer,
}

/// What one term has shown. Time is counted in samples, so it stops while the process is frozen.
#[derive(Default)]
struct Evidence {
    outranked: u32,
    /// Entries that have not all been committed in the last `waited` samples.
    pending: Range<Position>,
    waited: u32,
}

impl Handover {
    /// Runs until the core ends.
    pub(crate) async fn run(self, mut leading: watch::Receiver<Leadership>) {
        let (state, election) = (
            &self.peers.shared.member_state,
            self.peers.shared.timing.election,
        );
        let mut backoffs =
            [PAUSES, URGENT_PAUSES].map(|it| Backoff::new(it.0 * election, it.1 * election));
        let started = Instant::now();
        let leads = |it: &Leadership| matches!(it.leader, Leader::Me { .. });
        while let Ok(leader) = leading.wait_for(leads).await.map(|it| it.leader) {
            let mut evidence = Evidence::default();
            loop {
                state.cadence.tick(election / SAMPLES).await;
                let own = state.health.borrow().condition;
                let choice = self.choose(&mut evidence, own).await;
                if leading.borrow().leader != leader {
                    break;
                }
                let Some((successor, reason)) = choice else {
                    continue;
                };
                let is_urgent = reason == Reason::Link || own.grade() == Grade::Out;
                let backoff = &mut backoffs[usize::from(is_urgent)];
                if backoff.is_over(started.elapsed()) {
                    backoff.begin(started.elapsed());
                    self.hand_over(successor, reason).await;
                }
            }
        }
    }

    async fn choose(&self, evidence: &mut Evidence, own: Condition) -> Option<(u64, Reason)> {
        // The stop has its own transfer, at the right moment for the clients.
        if self.peers.shared.member_state.is_lone_voter() || own == Condition::Stopping {
            return None;
        }
        match self.faster_sender(evidence).await {
            Some(successor) => Some((successor, Reason::Link)),
            None => self.better_leader(evidence, own).await,
        }
    }

    async fn better_leader(
        &self,
        evidence: &mut Evidence,
        own: Condition,
    ) -> Option<(u64, Reason)> {
        let state = &self.peers.shared.member_state;
        let me = state.member_id;
        let mut better = self.table().closer_leaders(me);
        better.extend(self.table().better_leaders(me));
        if state.chosen_term.load(Relaxed) == self.raft.metrics().borrow_watched().current_term {
            better.retain(|_, reason| *reason != Reason::Distance);
        }
        evidence.outranked = if better.is_empty() {
            0
        } else {
            evidence.outranked + 1
        };
        let successor = self.transfer.successor(better.keys().copied())?;

        let is_proven = match better[&successor] {
            Reason::Health if own != Condition::Fit => !failpoint!(LeadWithStalledDisk),
            Reason::Distance if is_probe_due(evidence.outranked, OUTRANKED_SAMPLES) => {
                let limit = self.table().latency(me)? / FASTER;
                let others = self.table().able(|id, _| id != me);
                let (bytes, _) = self.message(self.uncommitted()).await?;
                self.probe(successor, others, bytes, limit).await
            }
            Reason::Distance => false,
            _ => evidence.outranked >= OUTRANKED_SAMPLES,
        };
        is_proven.then_some((successor, better[&successor]))
    }

    /// The voter that would have replicated the oldest uncommitted entries by now.
    async fn faster_sender(&self, evidence: &mut Evidence) -> Option<u64> {
        let (pending, now) = (evidence.pending.clone(), self.uncommitted());
        let waited = if now.start < pending.end {
            evidence.waited + 1
        } else {
            0
        };
        let is_due = is_probe_due(waited, WAITING_SAMPLES);
        evidence.waited = waited;
        if waited == 0 || is_due && now.start > pending.start {
            (evidence.pending, evidence.waited) = (now.clone(), 0);
        }
        if !is_due || failpoint!(LeadWithoutCommits) {
            return None;
        }

        let samples = waited.min(LONGEST_PROBE_PAUSE * WAITING_SAMPLES);
        let limit = samples * self.peers.shared.timing.election / SAMPLES / FASTER;
        let (bytes, end) = self.message(pending.start..now.end).await?;
        let (metrics, end) = (
            self.raft.metrics().borrow_watched().clone(),
            end.min(pending.end),
        );
        // If these are a quorum, they neither merely catch up nor wait for their own disks.
        let waiting = self.table().able(|id, report| {
            id != metrics.id
                && entries(&metrics, id) < end
                && report.waits.iter().all(|it| *it < limit)
        });
        let successor = self.transfer.successor(waiting.iter().copied())?;
        let is_faster = self.probe(successor, waiting, bytes, limit).await;
        (is_faster && self.uncommitted().start < end).then_some(successor)
    }

    /// Whether `successor` gets `bytes` to a quorum of `members` within `limit`.
    async fn probe(
        &self,
        successor: u64,
        mut members: Vec<u64>,
        bytes: u64,
        limit: Duration,
    ) -> bool {
        if !is_quorum(self.table().voters(), &members) {
            return false;
        }
        members.retain(|id| *id != successor);
        let limit_ms = limit.as_millis() as u64;
        let probe = Some(LinkProbe {
            members,
            bytes,
            limit_ms,
        });
        let pong = self
            .peers
            .ping(
                successor,
                Ping {
                    probe,
                    ..Ping::default()
                },
            )
            .await;
        let mut reached = pong.unwrap_or_default().reached;
        reached.push(successor);
        is_quorum(self.table().voters(), &reached) || failpoint!(StepAsideForSlowLinks)
    }

    async fn hand_over(&self, successor: u64, reason: Reason) {
        let to = format!("{successor:016x}");
        tracing::warn!(to, "giving up the leadership, because {}", reason.text());
        let is_ordinary =
            reason != Reason::Link && self.transfer.is_prompt(&self.table(), successor);
        let vote = self.raft.metrics().borrow_watched().vote;
        if !is_ordinary || self.transfer.briefly_to(successor).await.is_err() {
            self.transfer.force(vote, successor).await;
        }
    }

    fn uncommitted(&self) -> Range<Position> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        metrics.local_committed.next_index()..metrics.last_log_index.next_index()
    }

    /// The size and the end of the first message for the entries in `range`.
    async fn message(&self, range: Range<Position>) -> Option<(u64, Position)> {
        let mut log = self.log.clone();
        let entries = log
            .limited_get_log_entries(range.start, range.end)
            .await
            .ok()?;
        let bytes = entries.iter().map(|it| payload_bytes(&it.payload) as u64);
        Some((bytes.sum(), range.start + entries.len() as u64))
    }

    fn table(&self) -> MutexGuard<'_, Table> {
        self.peers.shared.member_state.table.lock()
    }
}

/// True after `first` samples, and then at doubling intervals.
fn is_probe_due(samples: u32, first: u32) -> bool {
    let pause = (samples / first)
        .next_power_of_two()
        .min(LONGEST_PROBE_PAUSE);
    samples > 0 && samples.is_multiple_of(pause * first)
}
