//! Compares the rows that a walk of the history finds with the sections of the manifest.

use std::mem::take;

use heed::RoTxn;

use super::durable_state::DurableState;
use super::env::Environment;
use super::manifest::{Manifest, Tally};
use super::records::Records;
use super::sections::Section;
use crate::row::{StoredRow, stored_checksum};
use crate::{DamagedRow, ReadError, Revision, StorageError};

/// The comparison of one walk.
pub(super) struct Audit<'a> {
    env: &'a Environment,
    txn: &'a RoTxn<'a>,
    manifest: Option<Manifest>,
    durable: DurableState,
    /// The section that the walk has reached, and what it has found there.
    pub section: Section,
    found: Tally,
    /// The last row that was found.
    last: Option<Revision>,
    /// The start of the first section that differs from its tally.
    mismatch: Option<Revision>,
    /// A revision that was left out in or next to the section, although no compaction has reached it.
    gap: Option<Revision>,
    /// A row of the section that has a wrong checksum.
    damaged: Option<Revision>,
    /// The first gap or damaged row that explains a mismatch.
    lost: Option<Revision>,
}

impl<'a> Audit<'a> {
    /// Begins at the section that contains `from`.
    pub(super) fn begin(
        env: &'a Environment,
        txn: &'a RoTxn<'a>,
        records: Records,
        from: Revision,
    ) -> Result<Self, StorageError> {
        let section = match &records.manifest {
            Some(manifest) => Section::at(env, txn, manifest, from)?,
            None => Section::UNCOUNTED,
        };
        Ok(Self {
            env,
            txn,
            manifest: records.manifest,
            durable: records.durable.unwrap_or_else(DurableState::empty),
            section,
            found: Tally::default(),
            last: None,
            mismatch: None,
            gap: None,
            damaged: None,
            lost: None,
        })
    }

    /// Notes that the next row has this revision, and compares the sections before it.
    pub(super) fn reach(&mut self, revision: Revision) -> Result<(), StorageError> {
        let gap = self.gap_before(revision);
        self.gap = self.gap.or(gap);
        while let (Some(end), Some(manifest)) = (self.section.end, &self.manifest)
            && end <= revision
        {
            let next = Section::at(self.env, self.txn, manifest, end)?;
            self.compare();
            (self.section, self.gap) = (next, gap);
        }
        Ok(())
    }

    /// Notes that there are no further rows.
    pub(super) fn reach_end(&mut self) -> Result<(), StorageError> {
        self.reach(Revision::new(self.durable.revision + 1, 0))?;
        self.compare();
        Ok(())
    }

    /// Adds the row that was reached.
    pub(super) fn add(&mut self, row: &StoredRow<'_>) {
        self.found.add_row(row.revision, row.checksum);
        self.last = Some(row.revision);
    }

    /// Adds a damaged row that the walk only passes. The walk does not fail because of it, unless it
    /// may be a wanted row under a wrong key. So it counts only if it is the first sign of damage.
    pub(super) fn add_damaged(&mut self, revision: Revision, value: &[u8]) {
        if self.env.damaged_reads() == 0 {
            self.env.count_damage(DamagedRow { revision });
        }
        self.found.add_row(revision, stored_checksum(value));
        self.damaged.get_or_insert(revision);
    }

    pub(super) fn has_mismatch(&self) -> bool {
        self.mismatch.is_some()
    }

    /// A mismatch alone could be a mistake in the manifest, and a gap in the revisions alone is
    /// normal on a standby that loads. Together they prove that rows are lost.
    pub(super) fn verdict(self) -> Result<(), ReadError> {
        match (self.mismatch, self.lost) {
            (None, _) => Ok(()),
            (Some(_), Some(revision)) => Err(self.env.count_damage(DamagedRow { revision }).into()),
            (Some(first), None) => {
                let part = format!("the rows from revision {first} on");
                Err(self.env.note_mismatch(part).into())
            }
        }
    }

    fn gap_before(&self, revision: Revision) -> Option<Revision> {
        // Revision 1 has no rows.
        let uncompacted = Revision::new(self.durable.compacted.max(1) + 1, 0);
        let expected = match self.last {
            Some(last) if revision == last.next() => return None,
            Some(last) => Revision::new(last.main + 1, 0),
            None => self.section.first,
        };
        let expected = expected.max(uncompacted);
        (revision > expected).then_some(expected)
    }

    fn compare(&mut self) {
        let (found, damaged) = (take(&mut self.found), self.damaged.take());
        let expected = self.section.tally;
        if self.section.is_counted && found != expected {
            self.mismatch.get_or_insert(self.section.first);
            let gap = self.gap.filter(|_| found.count < expected.count);
            self.lost = self.lost.or(damaged).or(gap);
        }
    }
}
