//! Reads keys and ranges: finds revisions in the index, then fetches the rows from memory or LMDB.
//!
//! `Store`, `View` and `Txn` all read through a [`ReadView`], which says what they can see. A read
//! releases the lock every few hundred keys. It continues at the same revision, and each time it
//! takes the lock it checks that no compaction has passed that revision.

use std::borrow::Cow;

use parking_lot::RwLockReadGuard;

use crate::index::{Cursor, KeyRange};
use crate::query::meta_of;
use crate::row_run::Run;
use crate::shared::{Shared, StoreState};
use crate::{Meta, Page, Query, ReadError, Revision, Row};

/// What a reader can see.
pub(crate) struct ReadView<'a> {
    pub shared: &'a Shared,
    /// The latest visible revision. `None` for the published one.
    pub latest: Option<i64>,
    /// The rows of the entry that is being applied, which only the writer sees.
    pub unpublished: &'a [Run],
    /// The compaction revision that the writer has set but not published. -1 for other readers.
    pub compacted: i64,
}

type Guard<'a> = RwLockReadGuard<'a, StoreState>;

impl<'a> ReadView<'a> {
    pub(crate) fn current(&self) -> i64 {
        self.latest
            .unwrap_or_else(|| self.shared.state.read().published)
    }

    pub(crate) fn compacted(&self) -> i64 {
        self.compacted.max(self.shared.state.read().compacted)
    }

    /// Reads the latest revision again if a compaction passed it meanwhile. This ends, because each
    /// retry needs a newer compaction.
    pub(crate) fn read(&self, query: &Query<'_>) -> Result<Page, ReadError> {
        loop {
            match self.attempt(query) {
                Err(ReadError::Compacted) if query.revision <= 0 && self.latest.is_none() => {}
                response => return response,
            }
        }
    }

    fn attempt(&self, query: &Query<'_>) -> Result<Page, ReadError> {
        let state = self.shared.state.read();
        let current = self.latest.unwrap_or(state.published);
        let revision = if query.revision <= 0 {
            current
        } else {
            query.revision
        };
        if revision > current {
            return Err(ReadError::Future);
        }
        self.refuse_compacted(&state, revision)?;
        let mut page = Page {
            rows: Vec::new(),
            count: 0,
            more: false,
            revision,
            current,
        };
        let range = KeyRange::new(query.key, query.end);
        if range.is_single() {
            let found = state.index.at(query.key, revision);
            page.count = found.is_some().into();
            let found = found.filter(|_| !query.count_only);
            self.fetch(state, found.as_slice(), &mut page.rows)?;
            return Ok(page);
        }
        let state = match state.index.count(range, revision) {
            Some(count) => {
                page.count = count;
                state
            }
            None => {
                let (state, count) = self.count_by_walk(state, range, revision)?;
                page.count = count;
                state
            }
        };
        if !query.count_only && page.count > 0 {
            let limit = if query.limit == 0 {
                usize::MAX
            } else {
                query.limit
            };
            page.rows = self.rows(state, range, revision, limit.min(page.count as usize))?;
            page.more = page.count > page.rows.len() as u64;
        }
        Ok(page)
    }

    /// Counts the keys by visiting them, for revisions that are too old for the index's own count.
    fn count_by_walk(
        &self,
        mut state: Guard<'a>,
        range: KeyRange<'_>,
        revision: i64,
    ) -> Result<(Guard<'a>, u64), ReadError> {
        let mut count = 0;
        let mut cursor = Cursor::new();
        loop {
            count +=
                state
                    .index
                    .count_chunk(range, revision, &mut cursor, self.shared.keys_per_lock());
            if cursor.is_done() {
                return Ok((state, count));
            }
            drop(state);
            state = self.lock_at(revision)?;
        }
    }

    fn rows(
        &self,
        mut state: Guard<'a>,
        range: KeyRange<'_>,
        revision: i64,
        limit: usize,
    ) -> Result<Vec<Row>, ReadError> {
        let mut rows = Vec::with_capacity(limit);
        let mut cursor = Cursor::new();
        let mut found = Vec::with_capacity(limit.min(self.shared.keys_per_lock()));
        loop {
            found.clear();
            let missing = limit - rows.len();
            state.index.scan(
                range,
                revision,
                &mut cursor,
                self.shared.keys_per_lock(),
                |_, revision| {
                    found.push(revision);
                    found.len() < missing
                },
            );
            self.fetch(state, &found, &mut rows)?;
            if rows.len() >= limit || cursor.is_done() {
                return Ok(rows);
            }
            state = self.lock_at(revision)?;
        }
    }

    /// Appends the rows of `revisions` to `rows`. Releases the lock before it reads from LMDB.
    fn fetch(
        &self,
        state: Guard<'a>,
        revisions: &[Revision],
        rows: &mut Vec<Row>,
    ) -> Result<(), ReadError> {
        let start = rows.len();
        let recent = |revision: &Revision| self.recent(&state, *revision).map(Cow::into_owned);
        rows.extend(revisions.iter().map_while(recent));
        let revisions = &revisions[rows.len() - start..];
        let mut push = |row| {
            rows.push(row);
            Ok(true)
        };
        self.fetch_each(state, revisions, &mut push).map(drop)
    }

    /// Releases the lock and calls `each` for the rows of `revisions`. Returns false if `each` did.
    pub(crate) fn fetch_each(
        &self,
        state: Guard<'a>,
        revisions: &[Revision],
        each: &mut dyn FnMut(Row) -> Result<bool, ReadError>,
    ) -> Result<bool, ReadError> {
        let recent = |revision: &Revision| self.recent(&state, *revision).map(Cow::into_owned);
        let recent: Vec<_> = revisions.iter().map(recent).collect();
        let mut file = match recent.iter().filter(|row| row.is_none()).count() {
            0 => None,
            stored => Some((self.shared.page_cache.begin(stored)?, state.env.snapshot()?)),
        };
        drop(state);
        for (at, mut row) in recent.into_iter().enumerate() {
            if let (None, Some((reader, snapshot))) = (&row, &mut file) {
                let stored = reader.row(snapshot, revisions[at], &revisions[at + 1..]);
                // The index has the row, so its absence is more than a mismatch.
                let stored = stored.or_else(|error| error.unless_mismatch().map(|()| None))?;
                row = Some(stored.ok_or_else(|| snapshot.damaged(revisions[at]))?);
            }
            if !each(row.expect("a row is recent or stored"))? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Takes the lock for a read at `revision`.
    pub(crate) fn lock_at(&self, revision: i64) -> Result<Guard<'a>, ReadError> {
        let state = self.shared.state.read();
        self.refuse_compacted(&state, revision)?;
        Ok(state)
    }

    pub(crate) fn recent<'s>(
        &'s self,
        state: &'s StoreState,
        revision: Revision,
    ) -> Option<Cow<'s, Row>> {
        if revision.main <= state.published {
            return state.recent_rows.get(revision);
        }
        Run::find(self.unpublished, revision)
    }

    fn refuse_compacted(&self, state: &StoreState, revision: i64) -> Result<(), ReadError> {
        if revision < self.compacted.max(state.compacted) {
            Err(ReadError::Compacted)
        } else {
            Ok(())
        }
    }

    pub(crate) fn meta(&self, key: &[u8]) -> Result<Option<Meta>, ReadError> {
        let state = self.shared.state.read();
        let latest = self.latest.unwrap_or(state.published);
        self.refuse_compacted(&state, latest)?;
        match state.index.meta(key) {
            Some(meta) if meta.mod_revision.main <= latest => return Ok(Some(meta)),
            None if latest >= state.index.newest() => return Ok(None),
            _ => {}
        }
        let Some(revision) = state.index.at(key, latest) else {
            return Ok(None);
        };
        let mut rows = Vec::with_capacity(1);
        self.fetch(state, &[revision], &mut rows)?;
        rows.first().map(|row| Ok(meta_of(row)?)).transpose()
    }
}
