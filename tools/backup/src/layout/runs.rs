//! Finds the contiguous ranges of chunks in a chain, and the gaps between them.

use super::chain::{Chain, StoredSnapshot};
use super::names::{Chunk, Mark, Snapshot};
use crate::error::Problem;
use crate::time::Time;

/// How many missing parts of one snapshot are reported. A damaged name can claim billions.
const REPORTED_PARTS: usize = 100;

/// A part of a chain in which no chunk is missing. An intact chain is one run.
pub(crate) struct Run {
    pub from: Mark,
    pub to: Mark,
    /// The newest revision that it is known to have.
    pub revision: i64,
    /// The last time at which it has the source's state.
    pub until: Time,
    /// Its complete snapshots, in order. It can be restored from the first one on.
    pub snapshots: Vec<Snapshot>,
}

impl Run {
    /// Whether `next`, which begins no earlier, follows without missing changes.
    fn is_continued_by(&self, next: &Run) -> bool {
        // A snapshot of an idle etcd is later than the last chunk, at the same revision.
        let is_idle = !next.snapshots.is_empty() && next.from.position == self.to.position;
        next.from.order() <= self.to.order() || is_idle
    }

    fn extend(&mut self, next: Run) {
        if next.to.order() > self.to.order() && next.snapshots.is_empty() {
            self.to = next.to;
        }
        self.revision = self.revision.max(next.revision);
        self.until = self.until.max(next.until);
        self.snapshots.extend(next.snapshots);
    }
}

impl Chain {
    /// The runs, in order. A head after the last chunk is a run of its own.
    pub(crate) fn runs(&self) -> Vec<Run> {
        let run = |from: Mark, to: Mark, until, snapshots| Run {
            from,
            to,
            revision: to.revision,
            until,
            snapshots,
        };
        let chunks = self.kept_chunks().iter();
        let chunks = chunks.map(|it| run(it.after, it.end, it.end.time, Vec::new()));
        let complete = self.kept_snapshots().iter().filter(|it| it.is_complete());
        let snapshots = complete.map(|it| it.name);
        let snapshots = snapshots.map(|it| run(it.mark, it.mark, it.received, vec![it]));
        // The retention may have removed the chunks after a head that is a few seconds old.
        let head = self.head.iter().map(|head| {
            let oldest = self.oldest().filter(|it| it.order() > head.mark.order());
            let mark = oldest.unwrap_or(head.mark);
            run(mark, mark, head.current, Vec::new())
        });
        let mut all = Vec::from_iter(chunks.chain(head).chain(snapshots));
        all.sort_by_key(|it| it.from.order());
        let mut runs = Vec::<Run>::new();
        for next in all {
            match runs.last_mut() {
                Some(last) if last.is_continued_by(&next) => last.extend(next),
                _ => runs.push(next),
            }
        }
        runs
    }

    /// The pairs of marks between which chunks are missing, in order.
    pub(super) fn holes(&self) -> Vec<(Mark, Mark)> {
        let hole = |pair: &[Run]| (pair[0].to, pair[1].from);
        self.runs().windows(2).map(hole).collect()
    }

    /// The problem of the changes that are missing between two marks.
    pub(crate) fn missing_changes(&self, after: Mark, end: Mark) -> Problem {
        Problem::MissingChanges {
            name: self.dir.chunk(&Chunk { after, end }),
            after: after.revision,
            last: end.revision,
        }
    }

    /// Everything that the listing shows to be missing, and a damaged head.
    pub(crate) fn problems(&self) -> Vec<Problem> {
        if !self.has_begun() {
            return Vec::new();
        }
        let runs = self.runs();
        let finished = self
            .kept_snapshots()
            .iter()
            .filter(|it| !it.is_unfinished());
        let finished = Vec::from_iter(finished);
        let head = self.head.clone().err();
        let mut problems = Vec::from_iter(head.filter(|_| !self.awaits_first_head()));
        let is_first = |it: &&StoredSnapshot| {
            let begins = |run: &Run| it.name.mark.order() <= run.from.order();
            self.oldest().is_some() || runs.first().is_none_or(begins)
        };
        if !finished.first().is_some_and(is_first) {
            problems.push(Problem::MissingSnapshot(self.dir.to_string()));
        }
        for snapshot in finished {
            let names = snapshot.missing_parts().take(REPORTED_PARTS);
            let names = names.map(|part| self.dir.snapshot(&snapshot.name, part));
            problems.extend(names.map(Problem::Missing));
        }
        let holes = self.holes().into_iter();
        problems.extend(holes.map(|(after, end)| self.missing_changes(after, end)));
        problems
    }
}

#[cfg(test)]
mod tests {
    use super::super::head::Label;
    use super::super::names::{ChainDir, ChainId};
    use super::*;

    #[test]
    fn only_the_first_missing_parts_of_a_snapshot_are_reported() {
        let name = "log1-rev1-20260102T030405.678Z_until_20260102T030405.678Z_parts9999.stored";
        let (name, marker) = Snapshot::parse(name).expect("a name");
        let chain = Chain {
            dir: ChainDir {
                cluster: 1,
                chain: ChainId(1),
            },
            head: Err(Problem::Missing("the head".to_owned())),
            is_running: false,
            heads: Vec::new(),
            label: Label::default(),
            chunks: Vec::new(),
            snapshots: vec![StoredSnapshot {
                name,
                objects: vec![marker],
            }],
            size_bytes: 0,
            uncopied: None,
        };
        assert_eq!(chain.problems().len(), 1 + REPORTED_PARTS);
    }
}
