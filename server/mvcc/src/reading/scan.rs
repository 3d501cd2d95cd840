//! Reads a range of any size part by part, for callers that must not hold all of it or need no
//! values.
//!
//! No callback runs under the store's lock, so a callback may read again.

use super::read_view::ReadView;
use crate::index::{Cursor, KeyRange};
use crate::lmdb::page_cache::may_wait;
use crate::query::meta_of;
use crate::{Meta, Options, ReadError, Revision, Row};

/// The keys of a scan's first step. Most scans with a limit end within it.
const FIRST_STEP_KEYS: usize = 8;
/// Within [`without_waiting`](crate::without_waiting), a scan visits about this many keys, which
/// takes a millisecond.
const QUICK_KEYS: usize = 4096;

/// A range at one revision. Each method fails with [`ReadError::Compacted`] once a compaction has
/// passed that revision.
pub struct Scan<'a> {
    pub(crate) view: ReadView<'a>,
    pub(crate) range: KeyRange<'a>,
    pub(crate) revision: i64,
}

impl Scan<'_> {
    /// Calls `each` in order for the keys with a mod revision of at least `since`, until it returns
    /// false. Subtrees of older keys are not visited. The metadata come from the index; only a key
    /// that has changed since the scan's revision needs its row.
    ///
    /// # Errors
    /// Those of `each`, and every kind of [`ReadError`] but `Future`.
    pub fn metas(
        &self,
        since: i64,
        mut each: impl FnMut(&[u8], &Meta) -> Result<bool, ReadError>,
    ) -> Result<(), ReadError> {
        let (mut cursor, mut visited) = (Cursor::since(since), 0);
        let mut step = self.options().chunk_size(FIRST_STEP_KEYS);
        while !cursor.is_done() {
            if visited >= QUICK_KEYS {
                may_wait()?;
            }
            let (mut found, mut replaced) = (Vec::new(), Vec::new());
            let state = self.view.lock_at(self.revision)?;
            let note = |key: &[u8], revision: Revision, meta: Option<Meta>| {
                if revision.main >= since {
                    replaced.extend(meta.is_none().then_some(revision));
                    found.push((key.to_vec(), meta));
                }
            };
            let index = &state.index;
            index.scan_metas(self.range, self.revision, &mut cursor, step, note);
            let mut of_rows = Vec::with_capacity(replaced.len());
            self.view.fetch_each(state, &replaced, &mut |row| {
                of_rows.push(meta_of(&row)?);
                Ok(true)
            })?;
            let mut of_rows = of_rows.into_iter();
            for (key, meta) in found {
                let meta = meta.or_else(|| of_rows.next());
                if !each(&key, &meta.expect("each replaced version was read"))? {
                    return Ok(());
                }
            }
            visited += step;
            step = (step * 4).min(self.view.shared.keys_per_lock());
        }
        Ok(())
    }

    /// Calls `each` with the revisions of the first `limit` keys (0 for all), some at a time, until
    /// it returns false.
    ///
    /// # Errors
    /// Those of `each`, and [`ReadError::Compacted`].
    pub fn revisions(
        &self,
        limit: usize,
        mut each: impl FnMut(&[Revision]) -> Result<bool, ReadError>,
    ) -> Result<(), ReadError> {
        let mut missing = if limit == 0 { usize::MAX } else { limit };
        let (mut cursor, mut found) = (Cursor::new(), Vec::new());
        while missing > 0 && !cursor.is_done() {
            found.clear();
            let note = |_: &[u8], revision| {
                found.push(revision);
                found.len() < missing
            };
            let state = self.view.lock_at(self.revision)?;
            let (index, step) = (&state.index, self.view.shared.keys_per_lock());
            index.scan(self.range, self.revision, &mut cursor, step, note);
            drop(state);
            missing -= found.len();
            if !each(&found)? {
                break;
            }
        }
        Ok(())
    }

    /// Calls `each` for the rows of `revisions`, which this scan has found, one at a time. Returns
    /// false if `each` did.
    ///
    /// # Errors
    /// As [`metas`](Self::metas).
    pub fn rows(
        &self,
        revisions: &[Revision],
        mut each: impl FnMut(Row) -> Result<bool, ReadError>,
    ) -> Result<bool, ReadError> {
        for some in revisions.chunks(self.view.shared.keys_per_lock()) {
            let state = self.view.lock_at(self.revision)?;
            if !self.view.fetch_each(state, some, &mut each)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// The size of the rows of `revisions`: that of their payloads, and of the headers of those
    /// that are only in LMDB. It reads no value.
    ///
    /// # Errors
    /// [`ReadError::Compacted`], [`ReadError::Corrupt`] and [`ReadError::Storage`].
    pub fn size_bytes(&self, revisions: &[Revision]) -> Result<usize, ReadError> {
        let mut bytes = 0;
        for some in revisions.chunks(self.view.shared.keys_per_lock()) {
            let state = self.view.lock_at(self.revision)?;
            let mut stored = Vec::new();
            for revision in some {
                match self.view.recent(&state, *revision) {
                    Some(row) => bytes += row.payload.len(),
                    None => stored.push(*revision),
                }
            }
            if stored.is_empty() {
                continue;
            }
            may_wait()?;
            let snapshot = state.env.snapshot()?;
            drop(state);
            for revision in stored {
                bytes += snapshot.row_bytes(revision)?;
            }
        }
        Ok(bytes)
    }

    /// The options of the store.
    pub fn options(&self) -> &Options {
        &self.view.shared.options
    }
}
