//! Finds the revision that the store had at a time, by a binary search over the stamps of its
//! revisions.
//!
//! Times follow the leader's clock. If that was set back, a time has several revisions, and the
//! search finds one of them.

use std::ops::Range;
use std::time::Duration;

use keystead_mvcc::{Read, Revision, Store};
use keystead_proto::history::{Author, Cause, RevisionAtResponse};

use crate::stamp;
use crate::{Format, Reader, Refusal};

/// The revision of a store to which no key was written yet.
const EMPTY: i64 = 1;

/// The last revision that was made at `time_ms` or before. It may wait for the disk.
///
/// # Errors
/// A row is damaged or cannot be read.
pub fn revision_at(reader: &Reader, time_ms: i64) -> Result<RevisionAtResponse, Refusal> {
    let store = reader.store();
    let (oldest, newest) = (store.compacted().max(EMPTY), store.current());
    let after = first_after(store, oldest..newest.saturating_add(1), time_ms)?;
    let (found, next) = (after - 1, author(store, after)?);
    let is_known = match found {
        _ if found < oldest => false,
        // What a standby has loaded is older than its time says.
        EMPTY => next.as_ref().is_none_or(|it| it.cause() != Cause::Load),
        _ => author(store, found)?.is_some(),
    };
    Ok(RevisionAtResponse {
        revision: if is_known { found } else { 0 },
        known_from_ms: next.filter(|_| !is_known).map_or(0, |it| it.time_ms),
        enabled: reader.format() >= Format::AUTHORS,
    })
}

/// A revision that was made at least `span` before `revision`. None if no such revision has a time
/// and is newer than the last compaction. It may wait for the disk.
///
/// A pause between two revisions counts as at most `max_pause`, because it may be a jump of the
/// clock or a stop of the cluster. Each `max_pause` in `span` takes one search.
///
/// # Errors
/// A row is damaged or cannot be read.
pub fn revision_before(
    reader: &Reader,
    mut revision: i64,
    mut span: Duration,
    max_pause: Duration,
) -> Result<Option<i64>, Refusal> {
    let store = reader.store();
    let oldest = store.compacted().max(EMPTY).saturating_add(1);
    while revision >= oldest
        && let Some(author) = author(store, revision)?
    {
        if span.is_zero() {
            return Ok(Some(revision));
        }
        let step = span.min(max_pause);
        let step_ms = i64::try_from(step.as_millis()).unwrap_or(i64::MAX);
        revision = first_after(store, oldest..revision, author.time_ms - step_ms)? - 1;
        span -= step;
    }
    Ok(None)
}

/// The first of `revisions` that was made after `time_ms`, or their end. Revisions without a time
/// are the oldest ones.
fn first_after(store: &Store, revisions: Range<i64>, time_ms: i64) -> Result<i64, Refusal> {
    let (mut after, mut end) = (revisions.start, revisions.end);
    while after < end {
        let middle = after + (end - after) / 2;
        match author(store, middle)? {
            Some(author) if author.time_ms > time_ms => end = middle,
            _ => after = middle + 1,
        }
    }
    Ok(after)
}

fn author(store: &Store, revision: i64) -> Result<Option<Author>, Refusal> {
    let row = store.row(Revision::new(revision, 0))?;
    Ok(row.and_then(|row| stamp::author(&row.stamp)))
}
