//! The recent rows, in memory: all rows that are not durable yet, and as many durable ones as a
//! size limit allows.
//!
//! The writer appends whole revisions before it publishes them, a large one in several calls, so
//! readers must stop at the published revision. After a flush the flusher evicts old rows. It never
//! evicts a row that is not durable, whatever the limit. Rows are consecutive, except those copied
//! from a compacted history and after a revision bump.

use std::borrow::Cow;
use std::collections::VecDeque;

use crate::row_run::Run;
use crate::{Revision, Row};

/// The queue grows by an eighth, and by at least this many runs. Doubling it could leave as much
/// unused memory as the size limit.
const RUNS_STEP: usize = 1024;

/// Recent rows by revision. A look-up costs a few array accesses, or a binary search if a gap
/// follows the row or its revision has packed rows.
pub(crate) struct RecentRows {
    runs: VecDeque<Run>,
    /// For each revision that has rows, how many runs were ever appended before it.
    starts: VecDeque<u64>,
    /// How many runs were evicted so far.
    evicted: u64,
    /// All rows from this revision on are in memory.
    first: i64,
    bytes: usize,
    bound_bytes: usize,
}

impl RecentRows {
    /// Creates an empty cache. `next` is the first revision that will be appended.
    pub(crate) fn new(next: i64, bound_bytes: usize) -> Self {
        let (runs, starts) = (VecDeque::new(), VecDeque::new());
        Self {
            runs,
            starts,
            evicted: 0,
            first: next,
            bytes: 0,
            bound_bytes,
        }
    }

    /// The first revision in memory. Older rows are in LMDB.
    pub(crate) fn first(&self) -> i64 {
        self.first
    }

    /// Appends the rows that follow in the history.
    pub(crate) fn append(&mut self, runs: &[Run]) {
        for run in runs {
            let (last, first) = (self.runs.back().map(Run::last), run.first());
            assert!(
                last < Some(first) && first.main >= self.first,
                "a row does not follow the last one"
            );
            if last.is_none_or(|last| last.main < first.main) {
                self.starts.push_back(self.evicted + self.runs.len() as u64);
            }
            self.bytes += run.cost();
            if self.runs.len() == self.runs.capacity() {
                self.runs
                    .reserve_exact((self.runs.len() / 8).max(RUNS_STEP));
            }
            self.runs.push_back(run.clone());
        }
    }

    /// The row of `revision`, if it is in memory.
    pub(crate) fn get(&self, revision: Revision) -> Option<Cow<'_, Row>> {
        self.runs.get(self.position(revision))?.get(revision)
    }

    /// The rows from `from` on, in order, as far as they are in memory.
    pub(crate) fn from(&self, from: Revision) -> impl Iterator<Item = Cow<'_, Row>> {
        let runs = self.runs.range(self.position(from)..);
        runs.flat_map(move |run| run.rows_from(from))
    }

    /// The index of the first run with a row at or after `revision`.
    fn position(&self, revision: Revision) -> usize {
        if revision.main < self.first {
            return 0;
        }
        self.position_without_gaps(revision)
            .unwrap_or_else(|| self.runs.partition_point(|run| run.last() < revision))
    }

    /// Counts back from the newest revision, so that old gaps cost nothing.
    fn position_without_gaps(&self, revision: Revision) -> Option<usize> {
        let newer = usize::try_from(self.runs.back()?.first().main - revision.main).ok()?;
        let start = self.starts[self.starts.len().checked_sub(newer + 1)?];
        let position = (start - self.evicted) as usize + revision.sub as usize;
        (self.runs.get(position)?.first() == revision).then_some(position)
    }

    /// Evicts the oldest durable revisions until the size limit is met or about `max` runs are
    /// evicted. The caller must drop the returned runs after it has released the lock.
    pub(crate) fn evict(&mut self, durable: i64, max: usize) -> Vec<Run> {
        let mut out = Vec::new();
        while self.bytes > self.bound_bytes
            && let Some(oldest) = self.runs.front().map(|run| run.first().main)
            && oldest <= durable
            && out.len() < max
        {
            self.evict_first_revision(&mut out);
            self.first = oldest + 1;
        }
        out
    }

    fn evict_first_revision(&mut self, out: &mut Vec<Run>) {
        self.starts.pop_front();
        let end = self
            .starts
            .front()
            .map_or(self.runs.len(), |start| (start - self.evicted) as usize);
        for run in self.runs.drain(..end) {
            self.bytes -= run.cost();
            out.push(run);
        }
        self.evicted += end as u64;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(main: i64, sub: u32) -> Run {
        let payload = vec![b'x'; 100].into();
        Run::One(Row {
            revision: Revision { main, sub },
            previous: None,
            tombstone: false,
            payload,
            stamp: Default::default(),
        })
    }

    fn recent(bound_bytes: usize) -> RecentRows {
        let mut recent = RecentRows::new(2, bound_bytes);
        recent.append(&[row(2, 0), row(3, 0), row(3, 1), row(3, 2)]);
        recent.append(&[row(4, 0)]);
        recent
    }

    #[test]
    fn rows_are_found_by_revision_before_and_after_evictions() {
        let mut recent = recent(0);
        for durable in 1..=4 {
            recent.evict(durable, 1);
            for (main, sub) in [(2, 0), (3, 0), (3, 1), (3, 2), (4, 0)] {
                let found = recent.get(Revision { main, sub }).is_some();
                assert_eq!(
                    found,
                    main > durable,
                    "{main}.{sub} after {durable} was durable"
                );
            }
            assert!(recent.get(Revision { main: 3, sub: 3 }).is_none());
            assert!(recent.get(Revision { main: 5, sub: 0 }).is_none());
        }
        assert_eq!(recent.bytes, 0);
    }

    #[test]
    fn rows_that_are_not_durable_are_never_evicted() {
        let mut recent = recent(0);
        assert!(recent.evict(1, 9).is_empty());
        assert_eq!(recent.evict(2, 9).len(), 1);
        assert_eq!(recent.first(), 3);
    }

    #[test]
    fn durable_rows_stay_while_the_size_limit_allows() {
        let mut recent = recent(1 << 20);
        assert!(recent.evict(4, 9).is_empty());
        assert_eq!(recent.from(Revision::new(3, 0)).count(), 4);
        assert_eq!(recent.from(Revision::new(0, 0)).count(), 5);
        assert_eq!(recent.from(Revision::new(9, 0)).count(), 0);
    }
}
