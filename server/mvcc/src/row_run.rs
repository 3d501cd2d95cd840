//! How rows are kept in memory: one by one, or packed if they belong to a large deletion.
//!
//! The size of a request limits its puts, but not its tombstones: a range delete or the end of a
//! lease can make millions. A packed one takes 16 bytes beside its key, a [`Row`] seven times that.

use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;

use bytes::Bytes;

use crate::row::ROW_OVERHEAD_BYTES;
use crate::{Revision, Row, Stamp};

/// The longest payload of a row that is packed into a run. Longer ones would save little memory.
const PACKED_PAYLOAD_BYTES_MAX: usize = 4096;

/// Consecutive rows of one revision.
#[derive(Clone)]
pub(crate) enum Run {
    One(Row),
    Packed(Arc<Tombstones>),
}

pub(crate) struct Tombstones {
    first: Revision,
    stamp: Stamp,
    payloads: Bytes,
    rows: Box<[Tombstone]>,
}

struct Tombstone {
    previous_main: i64,
    previous_sub: u32,
    payload_end: u32,
}

impl Run {
    /// Whether `row` can be packed. Only the copy of a compacted history has tombstones without a
    /// previous version.
    pub(crate) fn can_pack(row: &Row) -> bool {
        row.tombstone && row.previous.is_some() && row.payload.len() <= PACKED_PAYLOAD_BYTES_MAX
    }

    /// Packs consecutive rows that [can be packed](Self::can_pack) and have the same stamp.
    pub(crate) fn pack(runs: &[Run]) -> Self {
        let (mut payloads, mut rows) = (Vec::new(), Vec::with_capacity(runs.len()));
        for row in runs.iter().flat_map(Run::rows) {
            let previous = row.previous.expect("it can be packed");
            payloads.extend_from_slice(&row.payload);
            rows.push(Tombstone {
                previous_main: previous.main,
                previous_sub: previous.sub,
                payload_end: payloads.len() as u32,
            });
        }
        let first = runs[0].row(0);
        Self::Packed(Arc::new(Tombstones {
            first: first.revision,
            stamp: first.stamp.clone(),
            payloads: payloads.into_boxed_slice().into(),
            rows: rows.into(),
        }))
    }

    pub(crate) fn first(&self) -> Revision {
        match self {
            Self::One(row) => row.revision,
            Self::Packed(packed) => packed.first,
        }
    }

    pub(crate) fn last(&self) -> Revision {
        let first = self.first();
        Revision::new(first.main, first.sub + self.len() - 1)
    }

    /// The row of `revision` among sorted runs.
    pub(crate) fn find(runs: &[Run], revision: Revision) -> Option<Cow<'_, Row>> {
        let at = runs.partition_point(|run| run.last() < revision);
        runs.get(at)?.get(revision)
    }

    /// The row of `revision`, if it is one of these.
    pub(crate) fn get(&self, revision: Revision) -> Option<Cow<'_, Row>> {
        let first = self.first();
        let is_here = (first..=self.last()).contains(&revision);
        is_here.then(|| self.row(revision.sub - first.sub))
    }

    pub(crate) fn rows(&self) -> impl Iterator<Item = Cow<'_, Row>> {
        self.rows_from(self.first())
    }

    /// The rows at or after `from`, which must not be after the last one.
    pub(crate) fn rows_from(&self, from: Revision) -> impl Iterator<Item = Cow<'_, Row>> {
        let first = self.first();
        (from.max(first).sub - first.sub..self.len()).map(|at| self.row(at))
    }

    pub(crate) fn payload_bytes(&self) -> usize {
        match self {
            Self::One(row) => row.payload.len(),
            Self::Packed(packed) => packed.payloads.len(),
        }
    }

    /// The [cost](Row::cost) of the rows. Packing does not lower it, because it also stands for the
    /// space that their flush needs.
    pub(crate) fn cost(&self) -> usize {
        match self {
            Self::One(row) => row.cost(),
            Self::Packed(packed) => {
                let overhead_bytes = packed.stamp.len() + ROW_OVERHEAD_BYTES;
                packed.payloads.len() + packed.rows.len() * overhead_bytes
            }
        }
    }

    pub(crate) fn len(&self) -> u32 {
        match self {
            Self::One(_) => 1,
            Self::Packed(packed) => packed.rows.len() as u32,
        }
    }

    fn row(&self, at: u32) -> Cow<'_, Row> {
        match self {
            Self::One(row) => Cow::Borrowed(row),
            Self::Packed(packed) => Cow::Owned(packed.row(at)),
        }
    }
}

impl Tombstones {
    fn row(&self, at: u32) -> Row {
        let end_of = |at: u32| self.rows[at as usize].payload_end as usize;
        let start = at.checked_sub(1).map_or(0, end_of);
        let row = &self.rows[at as usize];
        Row {
            revision: Revision::new(self.first.main, self.first.sub + at),
            previous: Some(Revision::new(row.previous_main, row.previous_sub)),
            tombstone: true,
            payload: self.payloads.slice(start..end_of(at)),
            stamp: self.stamp.clone(),
        }
    }
}

/// The changes of a log entry: whole revisions, in order. Cheap to clone.
#[derive(Clone)]
pub struct Rows(Kept);

#[derive(Clone)]
enum Kept {
    Plain(Arc<[Row]>),
    Packed(Arc<[Run]>),
}

impl Rows {
    pub(crate) fn of(runs: Vec<Run>) -> Self {
        if runs.iter().any(|run| matches!(run, Run::Packed(_))) {
            return Self(Kept::Packed(runs.into()));
        }
        let rows = runs.into_iter().map(|run| match run {
            Run::One(row) => row,
            Run::Packed(_) => unreachable!("no run is packed"),
        });
        Self(Kept::Plain(rows.collect()))
    }

    /// All rows. None after a large deletion, whose rows must not be collected: they may take many
    /// times their present memory.
    pub fn as_slice(&self) -> Option<&[Row]> {
        match &self.0 {
            Kept::Plain(rows) => Some(rows),
            Kept::Packed(_) => None,
        }
    }

    /// The rows, one at a time.
    pub fn iter(&self) -> impl Iterator<Item = Cow<'_, Row>> {
        let (plain, runs): (&[Row], &[Run]) = match &self.0 {
            Kept::Plain(rows) => (rows, &[]),
            Kept::Packed(runs) => (&[], runs),
        };
        let unpacked = runs.iter().flat_map(Run::rows);
        plain.iter().map(Cow::Borrowed).chain(unpacked)
    }

    /// The row of `revision`.
    pub fn get(&self, revision: Revision) -> Option<Cow<'_, Row>> {
        match &self.0 {
            Kept::Plain(rows) => {
                let at = rows.binary_search_by_key(&revision, |row| row.revision);
                at.ok().map(|at| Cow::Borrowed(&rows[at]))
            }
            Kept::Packed(runs) => Run::find(runs, revision),
        }
    }

    /// Whether the entry has changed no key.
    pub fn is_empty(&self) -> bool {
        self.as_slice().is_some_and(<[Row]>::is_empty)
    }

    /// The revisions of the first and the last row.
    pub fn revisions(&self) -> Option<(i64, i64)> {
        match &self.0 {
            Kept::Plain(rows) => Some((rows.first()?.revision.main, rows.last()?.revision.main)),
            Kept::Packed(runs) => Some((runs.first()?.first().main, runs.last()?.first().main)),
        }
    }
}

/// Packing makes no difference.
impl PartialEq for Rows {
    fn eq(&self, other: &Self) -> bool {
        self.iter().eq(other.iter())
    }
}

impl Eq for Rows {}

impl fmt::Debug for Rows {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_list().entries(self.iter()).finish()
    }
}

impl From<Vec<Row>> for Rows {
    fn from(rows: Vec<Row>) -> Self {
        Self(Kept::Plain(rows.into()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tombstone(sub: u32) -> Row {
        Row {
            revision: Revision::new(9, sub),
            previous: Some(Revision::new(2 + i64::from(sub), sub * 3)),
            tombstone: true,
            payload: vec![b'k'; sub as usize].into(),
            stamp: Stamp::new(b"ann"),
        }
    }

    #[test]
    fn packed_rows_read_and_cost_the_same_as_single_ones() {
        let rows = Vec::from_iter((2..6).map(tombstone));
        let packed = Run::pack(&Vec::from_iter(rows.iter().cloned().map(Run::One)));

        assert_eq!(Vec::from_iter(packed.rows().map(Cow::into_owned)), rows);
        let later = packed.rows_from(Revision::new(9, 4)).map(Cow::into_owned);
        assert_eq!(Vec::from_iter(later), rows[2..]);
        for sub in 0..8 {
            let expected = (2..6).contains(&sub).then(|| tombstone(sub));
            let found = packed.get(Revision::new(9, sub));
            assert_eq!(found.map(Cow::into_owned), expected);
        }
        assert_eq!(packed.cost(), rows.iter().map(Row::cost).sum::<usize>());
        assert_eq!(size_of::<Run>(), size_of::<Row>());
    }
}
