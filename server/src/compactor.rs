//! Automatic compaction, as set by etcd's flags `--auto-compaction-mode` and
//! `--auto-compaction-retention`.
//!
//! It runs on every member, but only the leader of a primary compacts. [`Schedule`] decides when
//! and what to compact. It reads no clock, so tests can run it through hours.
//!
//! The periodic mode measures the time since the member's start by the monotonic clock, and the
//! rest of the retention by the stored times of revisions. It never compares those with the wall
//! clock, so a long stop or the restore of an old backup does not discard the history.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use keystead_mvcc::Read;
use keystead_proto::etcdserverpb::CompactionRequest;
use keystead_proto::internal::{RecordKind, Role};
use keystead_state::{Refusal, history};
use prost::Message;

use crate::config::AutoCompaction;
use crate::member::local_member::LocalMember;

const HOUR: Duration = Duration::from_secs(60 * 60);
/// How often the revision mode checks.
const REVISION_INTERVAL: Duration = Duration::from_secs(5 * 60);
/// How often the periodic mode records the current revision between two compactions.
const SAMPLES: u32 = 10;
/// A pause between two stored times counts as at most this part of the retention. So much history
/// may be compacted early after a jump of the clock.
const PAUSE_PART: u32 = 10;

/// Compacts on schedule, for ever.
pub async fn run(member: Arc<LocalMember>) {
    // The first sample must not be that of a member which has yet to catch up.
    while member.auth_confirmed(HOUR).await.is_err() {}
    let Some(mut schedule) = Schedule::new(member.config.auto_compaction, Instant::now()) else {
        return;
    };
    loop {
        schedule.record(member.reader.store().current());
        tokio::time::sleep(schedule.interval()).await;
        if !member.consensus.status().is_leader || member.role() != Role::Primary {
            continue;
        }
        if let Some(target) = schedule.due(Instant::now(), member.reader.store().current())
            && let Some(revision) = resolve(&member, target).await
            && compact(&member, revision).await
        {
            schedule.compacted(revision, Instant::now());
        }
    }
}

/// Returns None if the history does not reach back to the target.
async fn resolve(member: &LocalMember, target: Target) -> Option<i64> {
    match target {
        Target::Revision(revision) => Some(revision),
        Target::Before {
            revision,
            span,
            max_pause,
        } => {
            let reader = member.reader.clone();
            let search = move || history::revision_before(&reader, revision, span, max_pause);
            member.readers.read(search).await.unwrap_or_else(|refusal| {
                tracing::warn!(%refusal, "scheduled compaction failed");
                None
            })
        }
    }
}

/// Returns true if the history below `revision` is compacted now.
async fn compact(member: &LocalMember, revision: i64) -> bool {
    let request = CompactionRequest {
        revision,
        physical: false,
    };
    match member
        .propose(RecordKind::Compaction, request.encode_to_vec().into())
        .await
    {
        Ok(_) => tracing::info!(revision, "compacted by schedule"),
        Err(Refusal::Compacted) => {}
        Err(refusal) => {
            tracing::warn!(revision, %refusal, "scheduled compaction failed");
            return false;
        }
    }
    true
}

/// Decides when to compact, and up to which revision.
enum Schedule {
    Periodic(Periodic),
    Revision { keep: i64, last: i64 },
}

/// Up to where to compact.
enum Target {
    Revision(i64),
    /// See [`history::revision_before`].
    Before {
        revision: i64,
        span: Duration,
        max_pause: Duration,
    },
}

/// Keeps the history of a window of time.
struct Periodic {
    /// The revisions recorded within the window, oldest first.
    samples: VecDeque<i64>,
    /// The most samples: as many as the window covers.
    max_samples: usize,
    window: Duration,
    /// The time of the first sample.
    started: Instant,
    /// The time between two compactions.
    interval: Duration,
    last: i64,
    last_at: Option<Instant>,
}

impl Schedule {
    fn new(mode: AutoCompaction, now: Instant) -> Option<Self> {
        match mode {
            AutoCompaction::Off => None,
            AutoCompaction::Periodic(window) => Some(Self::Periodic(Periodic::new(window, now))),
            AutoCompaction::Revision(keep) => Some(Self::Revision { keep, last: 0 }),
        }
    }

    fn interval(&self) -> Duration {
        match self {
            Self::Periodic(periodic) => periodic.interval / SAMPLES,
            Self::Revision { .. } => REVISION_INTERVAL,
        }
    }

    fn record(&mut self, revision: i64) {
        if let Self::Periodic(periodic) = self {
            periodic.samples.push_back(revision);
            if periodic.samples.len() > periodic.max_samples {
                periodic.samples.pop_front();
            }
        }
    }

    fn due(&self, now: Instant, current: i64) -> Option<Target> {
        match self {
            Self::Periodic(periodic) => periodic.due(now),
            Self::Revision { keep, last } => {
                let revision = current - *keep;
                (revision > 0 && revision != *last).then_some(Target::Revision(revision))
            }
        }
    }

    fn compacted(&mut self, revision: i64, now: Instant) {
        match self {
            Self::Periodic(periodic) => {
                periodic.last = revision;
                periodic.last_at = Some(now);
            }
            Self::Revision { last, .. } => *last = revision,
        }
    }
}

impl Periodic {
    fn new(window: Duration, now: Instant) -> Self {
        // With a window of zero the task would loop without sleeping.
        let window = window.max(Duration::from_secs(1));
        let interval = window.min(HOUR);
        let max_samples = window.as_nanos() / (interval / SAMPLES).as_nanos() + 1;
        let max_samples = usize::try_from(max_samples).unwrap_or(usize::MAX);
        Self {
            samples: VecDeque::new(),
            max_samples,
            window,
            started: now,
            interval,
            last: 0,
            last_at: None,
        }
    }

    fn due(&self, now: Instant) -> Option<Target> {
        let oldest = *self.samples.front()?;
        if self.last_at.is_some_and(|it| now - it < self.interval) || oldest == self.last {
            return None;
        }
        Some(match self.window.saturating_sub(now - self.started) {
            Duration::ZERO => Target::Revision(oldest),
            span => Target::Before {
                revision: oldest,
                span,
                max_pause: self.window / PAUSE_PART,
            },
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs a schedule for `ticks` of its interval. The store gains one revision per tick. Returns
    /// the compactions as (tick, revision).
    fn run_for(mode: AutoCompaction, ticks: i64) -> Vec<(i64, i64)> {
        let mut now = Instant::now();
        let mut schedule = Schedule::new(mode, now).expect("a mode that compacts");
        let mut compactions = Vec::new();
        for tick in 1..=ticks {
            schedule.record(tick);
            now += schedule.interval();
            if let Some(Target::Revision(revision)) = schedule.due(now, tick + 1) {
                schedule.compacted(revision, now);
                compactions.push((tick, revision));
            }
        }
        compactions
    }

    #[test]
    fn a_window_below_an_hour_is_kept_by_one_compaction_per_window() {
        let window = AutoCompaction::Periodic(Duration::from_secs(600));
        assert_eq!(run_for(window, 35), [(10, 1), (20, 10), (30, 20)]);
    }

    #[test]
    fn a_window_above_an_hour_is_kept_by_one_compaction_per_hour() {
        let window = AutoCompaction::Periodic(Duration::from_secs(3 * 60 * 60));
        assert_eq!(run_for(window, 50), [(30, 1), (40, 10), (50, 20)]);
    }

    #[test]
    fn stored_times_cover_the_part_of_the_window_before_the_start() {
        let start = Instant::now();
        let mut periodic = Periodic::new(168 * HOUR, start);
        periodic.samples.extend([500, 600]);
        let Some(Target::Before { revision, span, .. }) = periodic.due(start + 8 * HOUR) else {
            panic!("the samples do not cover the window")
        };
        assert_eq!((revision, span), (500, 160 * HOUR));
    }

    #[test]
    fn the_revision_mode_keeps_a_number_of_revisions() {
        assert_eq!(run_for(AutoCompaction::Revision(3), 4), [(3, 1), (4, 2)]);
    }

    #[test]
    fn nothing_is_scheduled_without_a_retention() {
        assert!(Schedule::new(AutoCompaction::Off, Instant::now()).is_none());
    }
}
