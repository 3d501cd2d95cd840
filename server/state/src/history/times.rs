//! Finds the revision that the store had at a time, by a binary search over the stamps of its revisions.
//!
//! Times follow the leader's clock. If that was set back, a time has several revisions, and the search finds one of them.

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
    // Revisions without a time are the oldest ones. The search ends with the first revision after the time.
    let (mut after, mut end) = (oldest, newest.saturating_add(1));
    while after < end {
        let middle = after + (end - after) / 2;
        match author(store, middle)? {
            Some(author) if author.time_ms > time_ms => end = middle,
            _ => after = middle + 1,
        }
    }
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

fn author(store: &Store, revision: i64) -> Result<Option<Author>, Refusal> {
    let row = store.row(Revision::new(revision, 0))?;
    Ok(row.and_then(|row| stamp::author(&row.stamp)))
}
