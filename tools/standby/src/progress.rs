//! How far a member is behind its source, and why. It does no I/O and reads no clock.

use std::collections::VecDeque;
use std::time::Instant;

use keystead_client::Error;
use keystead_server::standby::{DETACHED_AFTER, OtherPrimary, Report};
use tracing::{info, warn};

use crate::problem::Problem;

/// How many of the source's revisions are remembered with their times. With more, the lag is
/// overstated for a while.
const MAX_SAMPLES: usize = 4096;

/// What the monitor and the leader's feed have found.
pub(crate) struct Progress {
    /// The revisions of the source that this member lacks, each with the last time at which it was
    /// the newest.
    samples: VecDeque<(Instant, i64)>,
    source_revision: i64,
    caught_up_at: Option<Instant>,
    began: Instant,
    pub(crate) source_is_primary: bool,
    pub(crate) source_term: u64,
    /// An endpoint of `--standby-of` that does not respond, if there are several.
    pub(crate) silent: Option<(String, Error)>,
    pub(crate) other_successor: Option<String>,
    pub(crate) other_primary: Option<OtherPrimary>,
    /// What is wrong with the source.
    pub(crate) source: LoggedProblem,
    /// Why the leader does not apply the source's changes.
    pub(crate) feed: LoggedProblem,
}

/// A problem that is logged when it begins and when it ends.
#[derive(Default)]
pub(crate) struct LoggedProblem(Option<String>);

impl Progress {
    pub(crate) fn new(now: Instant) -> Self {
        Self {
            samples: VecDeque::new(),
            source_revision: 0,
            caught_up_at: None,
            began: now,
            source_is_primary: false,
            source_term: 0,
            silent: None,
            other_successor: None,
            other_primary: None,
            source: LoggedProblem::default(),
            feed: LoggedProblem::default(),
        }
    }

    /// Forgets the source's revisions, because the cluster is a primary.
    pub(crate) fn forget(&mut self, now: Instant) {
        self.samples.clear();
        self.source_is_primary = false;
        (self.source_revision, self.caught_up_at, self.began) = (0, None, now);
    }

    /// Notes that the source had `revision` at the time `at`.
    pub(crate) fn observe(&mut self, at: Instant, revision: i64) {
        self.source_revision = self.source_revision.max(revision);
        let is_full = self.samples.len() >= MAX_SAMPLES;
        match self.samples.back_mut() {
            Some(last) if revision < last.1 => {}
            Some(last) if revision == last.1 || is_full => *last = (last.0.max(at), revision),
            _ => self.samples.push_back((at, revision)),
        }
    }

    /// Notes a revision of the source that this member will not reach.
    pub(crate) fn observe_unreachable(&mut self, revision: i64) {
        self.source_revision = self.source_revision.max(revision);
    }

    /// Notes that this member has `revision`.
    pub(crate) fn reach(&mut self, revision: i64) {
        if self.source_revision > 0 {
            self.source_revision = self.source_revision.max(revision);
        }
        while let Some(&(at, _)) = self.samples.front().filter(|first| first.1 <= revision) {
            self.caught_up_at = self.caught_up_at.max(Some(at));
            self.samples.pop_front();
        }
    }

    /// The report, without the endpoints. A long lag counts as a problem only with `may_stall`,
    /// which is false while a snapshot loads.
    pub(crate) fn report(&self, now: Instant, may_stall: bool) -> Report {
        let behind = now.duration_since(self.caught_up_at.unwrap_or(self.began));
        let is_stalled = may_stall && behind >= DETACHED_AFTER;
        let stalled = is_stalled.then(|| Problem::Stalled(behind.as_secs()).to_string());
        let known = self.source.0.as_ref().or(self.feed.0.as_ref());
        Report {
            source: Vec::new(),
            source_revision: self.source_revision,
            source_term: self.source_term,
            lag: self.caught_up_at.map(|_| behind),
            problem: known.cloned().or(stalled),
            source_is_primary: self.source_is_primary,
            other_successor: self.other_successor.clone(),
            other_primary: self.other_primary,
        }
    }
}

impl LoggedProblem {
    pub(crate) fn set(&mut self, problem: Option<&Problem>) {
        let text = problem.map(ToString::to_string);
        match (&self.0, &text) {
            (Some(problem), None) => {
                info!(problem, "a problem with the standby's source is resolved")
            }
            (old, Some(problem)) if *old != text => {
                warn!(problem, "the standby has a problem with its source")
            }
            _ => {}
        }
        self.0 = text;
    }

    pub(crate) fn text(&self) -> Option<&str> {
        self.0.as_deref()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn the_lag_is_the_time_since_the_standby_was_last_up_to_date() {
        let begin = Instant::now();
        let at = |secs| begin + Duration::from_secs(secs);
        let mut progress = Progress::new(begin);
        for (secs, revision) in [(1, 10), (2, 10), (3, 20), (4, 15), (5, 30)] {
            progress.observe(at(secs), revision);
        }
        for (revision, lag_secs) in [(9, None), (10, Some(4)), (19, Some(4)), (30, Some(1))] {
            progress.reach(revision);
            let report = progress.report(at(6), true);
            assert_eq!(report.lag, lag_secs.map(Duration::from_secs), "{revision}");
            assert_eq!((report.source_revision, report.problem), (30, None));
        }
        assert!(progress.report(at(35), true).problem.is_some());
        assert_eq!(progress.report(at(35), false).problem, None);
    }
}
