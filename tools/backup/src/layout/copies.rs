//! What lets rsync or tar copy a backup while its agent runs.
//!
//! Such a tool lists a directory, and reads its files later. So an object stays for a grace period
//! after another one has superseded it: either the listing has the new object, or the old one
//! outlasts the copy. The tool also lists the directories at different times, so a copy may have
//! heads that are up to a grace period newer than its chunks.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use super::chain::Chain;
use super::head::read_head;
use super::names::Chunk;
use crate::error::Error;
use crate::storage::Storage;
use crate::time::RunTime;

/// How long a copy may take. With a write in every second, it keeps up to 2,300 further objects.
pub(crate) const GRACE: Duration = Duration::from_secs(15 * 60);

impl Chain {
    /// The heads whose successor is at least `grace` older than the newest one. So a chain that has
    /// ended keeps the heads that [explain](Self::allow_for_copy) its end.
    pub(crate) fn superseded_heads(&self, grace: Duration) -> &[RunTime] {
        let newest = self.heads.last().copied().unwrap_or_default();
        let old = self.heads.partition_point(|it| newest.since(*it) >= grace);
        &self.heads[..old.saturating_sub(1)]
    }

    /// Each merged chunk whose originals still exist, with those in order. They lead exactly to its
    /// end, unlike the chunks of another agent.
    pub(crate) fn merges(&self) -> Vec<(Chunk, Vec<Chunk>)> {
        let mut by_end = HashMap::<_, Vec<_>>::new();
        for chunk in self.kept_chunks() {
            by_end.entry(chunk.end).or_default().push(*chunk);
        }
        let with_originals = |merged: &Chunk| {
            let is_original = |it: &&Chunk| {
                *it != merged
                    && (it.after == merged.after || it.after.order() > merged.after.order())
            };
            let (mut found, mut ends) = (HashSet::new(), vec![merged.end]);
            while let Some(end) = ends.pop() {
                let originals = by_end.get(&end).into_iter().flatten().filter(is_original);
                ends.extend(originals.filter(|it| found.insert(**it)).map(|it| it.after));
            }
            let mut originals = Vec::from_iter(found);
            originals.sort_by_key(|it| it.end.order());
            (!originals.is_empty()).then_some((*merged, originals))
        };
        self.kept_chunks()
            .iter()
            .filter_map(with_originals)
            .collect()
    }

    /// Lets the chain end with its last chunk, if a copy explains why the head is beyond it: the
    /// agent was running, and all changes from before the grace period are there.
    pub(crate) async fn allow_for_copy(&mut self, storage: &Storage) -> Result<(), Error> {
        let (Ok(head), Some(&newest)) = (self.head.clone(), self.heads.last()) else {
            return Ok(());
        };
        let runs = self.runs();
        let [.., copied, last] = &runs[..] else {
            return Ok(());
        };
        if (last.from, last.to) != (head.mark, head.mark) || !last.snapshots.is_empty() {
            return Ok(());
        }

        let read = async |at| match read_head(storage, &self.dir.head(at)).await {
            Ok(object) => Ok(Some(object)),
            Err(error) => error.into_problem().map(|_| None),
        };
        let earlier = self.heads[self.superseded_heads(GRACE).len()];
        if let (Some(earlier), Some(newest)) = (read(earlier).await?, read(newest).await?)
            && newest.is_running
            && earlier.head.mark.order() <= copied.to.order()
        {
            self.uncopied = Some(self.missing_changes(copied.to, head.mark));
            self.head = Ok(earlier.head);
        }
        Ok(())
    }
}
