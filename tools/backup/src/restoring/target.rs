//! Finds the span of a backup that has the wanted state, or says what the backup has instead.

use std::fmt;

use crate::error::Error;
use crate::layout::{Chain, Run, Snapshot};
use crate::listing::Span;
use crate::time::Time;

/// The state to restore.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Target {
    /// The last one in the backup.
    #[default]
    Newest,
    /// The last one with this revision, which includes later changes of leases and users.
    Revision(i64),
    /// The last one that was recorded at this time or before.
    Time(Time),
}

impl fmt::Display for Target {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Target::Newest => out.write_str("the newest state"),
            Target::Revision(revision) => write!(out, "revision {revision}"),
            Target::Time(time) => write!(out, "the state at {time}"),
        }
    }
}

/// A part of a chain that can be restored.
pub(super) struct Choice<'a> {
    pub chain: &'a Chain,
    pub run: Run,
    pub span: Span,
}

impl Target {
    /// Whether the snapshot is no later than the target.
    pub(super) fn allows(self, snapshot: &Snapshot) -> bool {
        match self {
            Target::Newest => true,
            Target::Revision(revision) => snapshot.mark.revision <= revision,
            Target::Time(time) => snapshot.received <= time,
        }
    }

    /// Chooses among `chains`, of which there is at least one.
    pub(super) fn choose(self, chains: &[Chain]) -> Result<Choice<'_>, Error> {
        let mut all = Vec::new();
        for chain in chains {
            let choice = |run| Span::of(chain, &run).map(|span| Choice { chain, run, span });
            all.extend(chain.runs().into_iter().filter_map(choice));
        }
        let spans = Vec::from_iter(all.iter().map(|choice| choice.span));
        let newest = chains
            .iter()
            .flat_map(Chain::runs)
            .map(|run| run.until)
            .max();
        all.retain(|Choice { span, .. }| match self {
            Target::Newest => Some(span.last.time) >= newest,
            Target::Revision(it) => (span.first.revision..=span.last.revision).contains(&it),
            Target::Time(time) => (span.first.time..=span.last.time).contains(&time),
        });
        self.refuse_two_histories(&all)?;
        // A span that goes on after the revision has its last state for certain.
        let goes_on = |span: &Span| matches!(self, Target::Revision(it) if span.last.revision > it);
        let best = all
            .into_iter()
            .max_by_key(|it| (goes_on(&it.span), it.span.first.time));
        best.ok_or_else(|| self.unavailable(self.alternatives(chains, &spans)))
    }

    fn refuse_two_histories(self, choices: &[Choice]) -> Result<(), Error> {
        let spans = || choices.iter().map(|choice| &choice.span);
        let went_back = |old: &Span, new: &Span| {
            old.chain != new.chain
                && old.last.time <= new.first.time
                && old.last.revision > new.first.revision
        };
        let pairs = spans().flat_map(|old| spans().map(move |new| (old, new)));
        for (old, new) in pairs {
            let cause = match old.cluster_id == new.cluster_id {
                true if went_back(old, new) => "the cluster was restored or replaced",
                true => continue,
                false => "they belong to different clusters",
            };
            return Err(self.unavailable(format!(
                "both chain {}, which ends at {}, and chain {}, which begins at {}, have it, because {cause}: choose one \
                 with --chain",
                old.chain, old.last.time, new.chain, new.first.time
            )));
        }
        Ok(())
    }

    /// Names the nearest states that the backup has, and what is missing.
    fn alternatives(self, chains: &[Chain], spans: &[Span]) -> String {
        let is_earlier = |span: &&Span| match self {
            Target::Newest => true,
            Target::Revision(revision) => span.last.revision < revision,
            Target::Time(time) => span.last.time < time,
        };
        let (earlier, later): (Vec<&Span>, Vec<&Span>) = spans.iter().partition(is_earlier);
        let before = earlier.iter().map(|it| it.last).max_by_key(|it| it.time);
        let after = later.iter().map(|it| it.first).min_by_key(|it| it.time);
        let problems = chains.iter().flat_map(Chain::problems);
        let mut parts = Vec::from_iter(problems.map(|problem| problem.to_string()));
        parts.push(match (before, after) {
            (Some(before), Some(after)) => {
                format!("the backup has a gap between {before} and {after}")
            }
            (Some(before), None) => format!("the last state that can be restored is {before}"),
            (None, Some(after)) => format!("the backup begins with {after}"),
            (None, None) => "the backup has no complete snapshot".to_owned(),
        });
        parts.join("; ")
    }

    pub(super) fn unavailable(self, reason: String) -> Error {
        let wanted = self.to_string();
        Error::Unavailable { wanted, reason }
    }
}
