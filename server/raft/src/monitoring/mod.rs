//! Samples this member's sensors, exchanges reports with the other members, and publishes the
//! health that `health` derives from them. It never waits for a disk or for another member.

pub(crate) mod alarms;
pub(crate) mod commits;
pub(crate) mod markers;
mod pings;

use std::mem::replace;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use futures::FutureExt as _;
use keystead_proto::peer::Ping;
use keystead_state::Reader;
use openraft::async_runtime::WatchReceiver as _;
use openraft::{LogIdOptionExt as _, LogIndexOptionExt as _};
use tokio::sync::watch;

use crate::disks::{Disks, SAMPLES};
use crate::health::assessment::{Assessment, Facts, Health};
use crate::health::condition::Condition;
use crate::peers::Peers;
use crate::proposing::block::Block;
use crate::proposing::queue::ProposalQueue;
use crate::raft_handle::Raft;

pub(crate) struct Monitor {
    pub(crate) raft: Raft,
    pub(crate) peers: Peers,
    pub(crate) disks: Arc<Disks>,
    pub(crate) reader: Reader,
    pub(crate) queue: Arc<ProposalQueue>,
}

impl Monitor {
    /// Runs until it is dropped.
    pub(crate) async fn run(self) {
        let (shared, state) = (&self.peers.shared, &self.peers.shared.member_state);
        let mut assessment = Assessment::new(shared.me.member_id, shared.timing.election);
        let interval = shared.timing.election / SAMPLES;
        let mut ticks = state.cadence.interval(interval);
        let mut rounds = state.cadence.interval(shared.timing.election);
        let (mut facts, mut damaged_reads) = (Facts::default(), 0);
        let (mut links, mut announced) = (Vec::new(), None);
        let assessments = watch::Sender::new(());
        state.assessments.get_or_init(|| assessments.subscribe());
        loop {
            facts.faults = *state.faults.borrow();
            let condition = self.decide(&mut assessment, &facts);
            assessments.send_replace(());
            let news = Some((condition, facts.faults.alarm()));
            let mut changed = replace(&mut announced, news) != news;

            // A slow disk is compared with the others' at every sample.
            let sync = facts.speeds.iter().any(|it| it.is_slow);
            let is_due = changed
                || tokio::select! {
                    biased;
                    _ = ticks.tick() => {
                        self.sample(&mut facts, interval, &mut damaged_reads);
                        changed = replace(&mut links, self.peers.connected()) != links;
                        rounds.tick().now_or_never().is_some() || changed || sync
                    }
                    () = state.peer_changed.notified() => true,
                    () = state.facts_changed.notified() => false,
                };
            if is_due {
                pings::send(
                    &self.raft,
                    &self.peers,
                    Ping {
                        sync,
                        changed,
                        ..Ping::default()
                    },
                );
            }
        }
    }

    fn sample(&self, facts: &mut Facts, interval: Duration, damaged_reads: &mut u64) {
        let (state, counters) = (
            &self.peers.shared.member_state,
            self.reader.store().counters(),
        );
        facts.now += interval;
        facts.is_auth_enabled = self.reader.auth_enabled();
        facts.speeds = self.disks.sample(
            &state.metrics.flusher.turns,
            counters.flushes,
            &state.blocking_applies,
        );
        if replace(damaged_reads, counters.damaged_reads) < *damaged_reads {
            state.report(|it| (it.is_damaged, it.has_new_damage) = (true, true));
        }
        let has_mismatch = self.reader.store().has_mismatch();
        if has_mismatch != facts.faults.has_mismatch {
            state.report(|it| it.has_mismatch = has_mismatch);
        }

        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let (applied, told) = (state.applied(), state.leader_committed.load(Relaxed));
        let committed = metrics.local_committed.next_index().max(told);
        let mut backlog = state.backlog.lock();
        backlog.sample(
            interval,
            metrics.last_log_index.next_index(),
            committed,
            applied,
        );
        facts.cannot_follow = applied < told && state.is_stuck_in_vote();
        facts.lag = if applied < told {
            backlog.unapplied.age()
        } else {
            Duration::ZERO
        };
    }

    fn decide(&self, assessment: &mut Assessment, facts: &Facts) -> Condition {
        let (state, me) = (
            &self.peers.shared.member_state,
            self.peers.shared.me.member_id,
        );
        let membership = self
            .raft
            .metrics()
            .borrow_watched()
            .membership_config
            .clone();
        let mut connected = self.peers.connected();
        connected.retain(|id| membership.membership().get_node(id).is_some());

        let mut table = state.table.lock();
        table.membership = membership;
        table
            .reports
            .retain(|id, _| *id == me || connected.contains(id));
        let links = &mut table.reports.entry(me).or_default().links;
        links.retain(|id, _| connected.contains(id));
        table
            .shortest_round_trips
            .retain(|id, _| connected.contains(id));
        let health = assessment.assess(facts, &mut table);
        drop(table);

        self.queue
            .set_block(Block::of(&health.alarms, facts.faults.cannot_apply));
        state
            .is_withdrawn
            .store(health.withdrawal.is_some(), Relaxed);
        state.is_stale.store(health.is_stale, Relaxed);
        if *state.health.borrow() != health {
            log(&health, &state.health.send_replace(health.clone()));
        }
        health.condition
    }
}

fn log(now: &Health, before: &Health) {
    let (condition, cause) = (now.condition.name(), now.condition.cause());
    match now.condition {
        same if same == before.condition
            && now.withdrawal.is_some() == before.withdrawal.is_some() => {}
        _ if now.withdrawal.is_some() => {
            tracing::error!(condition, "{}", now.condition.withdrawal())
        }
        Condition::Fit | Condition::Stopping => tracing::info!("this member is {condition}"),
        _ => tracing::warn!(condition, "this member is not fit because {cause}"),
    }
    if now.alarms.is_empty() && !before.alarms.is_empty() {
        tracing::info!("no full or damaged member blocks writes any more");
    }
    for alarm in now.alarms.iter().filter(|it| !before.alarms.contains(it)) {
        let (from, alarm) = (
            format!("{:x}", alarm.member_id),
            alarm.alarm().as_str_name(),
        );
        tracing::warn!(
            alarm,
            from,
            "alarm raised, because no healthy majority is left"
        );
    }
}
