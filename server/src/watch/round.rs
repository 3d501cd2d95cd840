//! The read of one round of catch-up: consecutive revisions, and the previous versions that
//! watchers need of them.
//!
//! The read needs nothing of the hub, so it can run on a reader thread.

use bytes::Bytes;
use futures::future::LocalBoxFuture;
use keystead_mvcc::{ReadError, Row};

use super::event::key_of;
use super::history::{History, PREVIOUS_AHEAD, PreviousVersions, previous};
use super::oversized::{Encoded, OversizedRead};
use super::registry::Registry;
use crate::budget::Share;

/// The most bytes of rows that a round reads, about what a send buffer holds. The last revision may
/// exceed it.
const ROUND_BYTES: usize = 256 << 10;

/// What a round reads.
pub(super) struct RoundRead {
    pub(super) from: i64,
    pub(super) upto: i64,
    /// The keys whose previous versions are needed.
    pub(super) with_previous: Registry,
    /// The round ends with the revision at which these keys' events have this many bytes. More
    /// could not be sent, and would be read again.
    pub(super) send_buffer_bytes: usize,
    /// The rows never take more than this, even within a revision.
    pub(super) rows_bytes: usize,
    /// The memory limit for previous versions. The last one that is read may exceed it.
    pub(super) previous_bytes: usize,
}

/// The result of a stream's read.
pub(super) enum Read {
    Round(Round),
    Oversized(OversizedRead, Result<Encoded, ReadError>),
}

/// What a round has read.
pub(super) struct Round {
    pub(super) from: i64,
    pub(super) upto: i64,
    /// Whole revisions. They may end before `upto`. None if the first one takes too much memory.
    pub(super) rows: Result<Option<Vec<Row>>, ReadError>,
    pub(super) previous: PreviousVersions,
    /// If the first revision lacks previous versions because they take too much memory: about how
    /// much they all take.
    pub(super) missing_bytes: usize,
}

/// A watcher that waits for the memory to read its next revision.
pub(super) struct Stuck {
    pub(super) slot: u32,
    pub(super) revision: i64,
    pub(super) allowed_bytes: usize,
    pub(super) is_oversized: bool,
    pub(super) memory: LocalBoxFuture<'static, Option<Share>>,
}

/// The memory of a round for a stuck watcher.
pub(super) struct RoundMemory {
    pub(super) slot: u32,
    pub(super) allowed_bytes: usize,
    pub(super) is_oversized: bool,
    pub(super) _memory: Share,
}

impl RoundRead {
    pub(super) fn run(&self, history: &dyn History) -> Round {
        let mut rows = history.events(self.from, self.upto, ROUND_BYTES, self.rows_bytes);
        let read = match &mut rows {
            Ok(Some(rows)) if !self.with_previous.is_empty() => {
                self.previous_versions(history, rows)
            }
            _ => Ok((PreviousVersions::new(), 0)),
        };
        let (previous, missing_bytes) = read.unwrap_or_else(|error| {
            rows = Err(error);
            (PreviousVersions::new(), 0)
        });

        Round {
            from: self.from,
            upto: self.upto,
            rows,
            previous,
            missing_bytes,
        }
    }

    /// Reads the previous versions, and drops the revisions of `rows` for which there is no room.
    /// Also returns [`Round::missing_bytes`].
    fn previous_versions(
        &self,
        history: &dyn History,
        rows: &mut Vec<Row>,
    ) -> Result<(PreviousVersions, usize), ReadError> {
        let needs_previous = |row: &&Row| {
            let mut is_watched = false;
            self.with_previous
                .stab(key_of(row), &mut |_| is_watched = true);
            is_watched
        };
        let needing: Vec<&Row> = rows.iter().filter(needs_previous).collect();

        let (mut versions, mut bytes) = (PreviousVersions::new(), 0);
        let (mut last, mut previous_bytes, mut missing_bytes) = (i64::MAX, 0, 0);
        for (at, row) in needing.iter().enumerate() {
            if row.revision.main > last {
                break;
            }

            // A revision is sent whole, so an incomplete one is left to the next round. If it is
            // the first, this round estimates the memory that it needs.
            if previous_bytes > self.previous_bytes {
                last = row.revision.main;
                if rows[0].revision.main < last {
                    last -= 1;
                } else {
                    let all = needing.partition_point(|row| row.revision.main == last);
                    missing_bytes = (previous_bytes / at).saturating_mul(all);
                }
                break;
            }

            if at % PREVIOUS_AHEAD == 0 {
                let next = needing[at..].iter().take(PREVIOUS_AHEAD);
                history.read_ahead(&next.filter_map(|row| row.previous).collect::<Vec<_>>());
            }
            let version = previous(history, row)?;
            let version_bytes = version.as_ref().map_or(0, Bytes::len);
            previous_bytes += version_bytes;
            bytes += row.payload.len() + version_bytes;
            versions.insert(row.revision, version);
            if bytes >= self.send_buffer_bytes {
                last = row.revision.main;
            }
        }

        rows.retain(|row| row.revision.main <= last);
        Ok((versions, missing_bytes))
    }
}
