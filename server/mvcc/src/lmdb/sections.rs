//! Sections: short runs of consecutive rows, each with its [`Tally`] in the manifest.
//!
//! ```text
//! rows       2.0  3.0  3.1  …  30.0 │ 31.0  32.0  …  58.2 │ 58.3  …
//! sections   2.0: 32 rows, sum      │ 31.0: 32 rows, sum  │ 58.3: …
//! ```
//! A section reaches up to the next one. A walk reads the whole sections at its ends, so the same
//! comparison covers a watcher's few rows and a complete export.

use heed::RoTxn;

use super::env::Environment;
use super::manifest::{Manifest, Tally};
use crate::row::{REVISION_BYTES, StoredRow, revision_key, revision_of};
use crate::{Revision, StorageError};

/// Begins the key of a section. It sorts before the keys of the records.
const PREFIX: u8 = b'#';
/// The most rows of a section, and the most bytes of one with several rows. A walk reads up to twice
/// that for nothing, and each section takes about 80 bytes of the file and a write. Values of 16 KB,
/// the size of a Kubernetes pod, should share one.
const MAX_ROWS: u64 = 32;
const MAX_BYTES: u64 = 64 << 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Section {
    pub first: Revision,
    /// Where the next section begins.
    pub end: Option<Revision>,
    pub tally: Tally,
    /// If not, only the count of its tally is known, and it may be of any size.
    pub is_counted: bool,
}

impl Section {
    /// The whole history of a store without a manifest.
    pub(super) const UNCOUNTED: Self = Self {
        is_counted: false,
        ..Self::empty(Revision::new(0, 0))
    };

    pub(super) const fn empty(first: Revision) -> Self {
        Self {
            first,
            end: None,
            tally: Tally { count: 0, sum: 0 },
            is_counted: true,
        }
    }

    /// The section that contains `revision`. An empty one precedes the first that is stored.
    pub(super) fn at(
        env: &Environment,
        txn: &RoTxn,
        manifest: &Manifest,
        revision: Revision,
    ) -> Result<Self, StorageError> {
        let key = Self::key(revision);
        let own = decode(env, env.meta.get_lower_than_or_equal_to(txn, &key))?;
        let next = decode(env, env.meta.get_greater_than(txn, &key))?;
        let (first, tally) = own.unwrap_or_default();
        let section = Self {
            first,
            end: next.map(|(end, _)| end),
            tally,
            is_counted: manifest.uncounted != Some(first),
        };
        match section.contains(revision) {
            true => Ok(section),
            false => Err(env.damaged_page("the sections are out of order")),
        }
    }

    pub(super) fn key(first: Revision) -> [u8; 1 + REVISION_BYTES] {
        let mut key = [PREFIX; 1 + REVISION_BYTES];
        key[1..].copy_from_slice(&revision_key(first));
        key
    }

    pub(crate) fn contains(&self, revision: Revision) -> bool {
        self.first <= revision && self.end.is_none_or(|end| revision < end)
    }

    /// Whether one more row may be added, with which the rows have `size_bytes`.
    pub(super) fn has_room(&self, size_bytes: u64) -> bool {
        self.is_counted && (1..MAX_ROWS).contains(&self.tally.count) && size_bytes <= MAX_BYTES
    }
}

/// Divides consecutive rows into sections.
#[derive(Default)]
pub(crate) struct SectionBuilder {
    pub sections: Vec<Section>,
    last_bytes: u64,
}

impl SectionBuilder {
    pub(crate) fn add(&mut self, row: &StoredRow<'_>) {
        self.last_bytes += row.size_bytes as u64;
        let last = self.sections.pop_if(|it| it.has_room(self.last_bytes));
        let mut section = last.unwrap_or_else(|| {
            self.last_bytes = row.size_bytes as u64;
            Section::empty(row.revision)
        });
        section.tally.add_row(row.revision, row.checksum);
        self.sections.push(section);
    }
}

/// `None` unless the entry that was found is a section.
fn decode(
    env: &Environment,
    found: heed::Result<Option<(&[u8], &[u8])>>,
) -> Result<Option<(Revision, Tally)>, StorageError> {
    let Some(([PREFIX, first @ ..], tally)) = found.map_err(|error| env.error(error))? else {
        return Ok(None);
    };
    match (first.try_into(), tally.try_into()) {
        (Ok(first), Ok(tally)) => Ok(Some((revision_of(first), Tally::decode(tally)))),
        _ => Err(env.damaged_page("a section is malformed")),
    }
}
