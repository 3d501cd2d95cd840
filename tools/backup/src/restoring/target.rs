//! Finds the span of a backup that has the wanted state, or says what the backup has instead.

use std::fmt;

use crate::error::Error;
use crate::layout::{Chain, Run, Snapshot};
use crate::listing::Span;
use crate::time::Time;

/// The state to restore.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Target {
    /// The last one of the chain that began last. Refused if an earlier chain has another history.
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

    /// Chooses among `chains`, which are in order.
    pub(super) fn choose(self, chains: &[Chain]) -> Result<Choice<'_>, Error> {
        let mut all = Vec::new();
        for chain in chains {
            let choice = |run| Span::of(chain, &run).map(|span| Choice { chain, run, span });
            all.extend(chain.runs().into_iter().filter_map(choice));
        }
        let spans = Vec::from_iter(all.iter().map(|choice| choice.span));
        if self == Target::Newest {
            self.refuse_replaced_source(&all)?;
        }
        let newest = chains.last();
        let newest = newest.and_then(|chain| Some((chain.dir, chain.runs().pop()?.from)));
        all.retain(|Choice { chain, run, span }| match self {
            Target::Newest => Some((chain.dir, run.from)) == newest,
            Target::Revision(it) => (span.first.revision..=span.last.revision).contains(&it),
            Target::Time(time) => (span.first.time..=span.last.time).contains(&time),
        });
        self.refuse_two_histories(&all)?;
        // A span that goes on after the revision has its last state for certain. Among equals, the
        // last one wins.
        let extends_past_target =
            |span: &Span| matches!(self, Target::Revision(it) if span.last.revision > it);
        let best = all
            .into_iter()
            .max_by_key(|it| extends_past_target(&it.span));
        best.ok_or_else(|| self.unavailable(self.alternatives(chains, &spans)))
    }

    /// After the source has lost its data, the newest state is empty or nearly so, and is rarely
    /// the wanted one.
    fn refuse_replaced_source(self, choices: &[Choice]) -> Result<(), Error> {
        // The last span of each history, newest first.
        let mut ends: Vec<&Choice> = Vec::new();
        for choice in choices.iter().rev() {
            let history = choice.chain.label.history;
            if ends.iter().all(|it| it.chain.label.history != history) {
                ends.push(choice);
            }
        }
        if ends.len() < 2 {
            return Ok(());
        }
        let line =
            |it: &&Choice| format!("  --chain {}  ends with {}", it.span.chain, it.span.last);
        Err(self.unavailable(format!(
            "the backup has several histories, because the cluster lost its data or was replaced. Choose one (the \
             newest is first):\n{}",
            Vec::from_iter(ends.iter().map(line)).join("\n")
        )))
    }

    fn refuse_two_histories(self, choices: &[Choice]) -> Result<(), Error> {
        for (index, new) in choices.iter().enumerate() {
            if let Some(old) = choices[..index]
                .iter()
                .find(|old| self.may_differ(old, new))
            {
                let (old, new) = (old.span, new.span);
                return Err(self.unavailable(format!(
                    "both chain {}, which ends at {}, and chain {}, which begins at {}, have it, because the cluster \
                     was restored or replaced: choose one with --chain",
                    old.chain, old.last.time, new.chain, new.first.time
                )));
            }
        }
        Ok(())
    }

    /// Whether two spans that both have the target may have different states there.
    fn may_differ(self, old: &Choice, new: &Choice) -> bool {
        let (was, is) = (&old.chain.label, &new.chain.label);
        let went_back = old.span.last.revision > new.span.first.revision;
        if was.generation == 0 {
            // Format 1 has only times to tell a restored cluster from a second backup agent.
            let is_restored = went_back && old.span.last.time <= new.span.first.time;
            let is_other = old.span.cluster_id != new.span.cluster_id;
            return old.span.chain != new.span.chain && (is_restored || is_other);
        }
        // A time is never ambiguous between timelines: it refers to the later one, which was the
        // primary.
        let has_branched =
            went_back && was.timeline != is.timeline && matches!(self, Target::Revision(_));
        was.history != is.history || has_branched
    }

    /// Names the nearest states that the backup has, and what is missing.
    fn alternatives(self, chains: &[Chain], spans: &[Span]) -> String {
        let is_earlier = |span: &&Span| match self {
            Target::Newest => true,
            Target::Revision(revision) => span.last.revision < revision,
            Target::Time(time) => span.last.time < time,
        };
        let (earlier, later): (Vec<&Span>, Vec<&Span>) = spans.iter().partition(is_earlier);
        let before = earlier.last().map(|it| it.last);
        let after = later.first().map(|it| it.first);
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
