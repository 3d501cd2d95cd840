//! The read of one round of catch-up: consecutive revisions, and the previous versions that watchers need of them.
//!
//! The read needs nothing of the hub, so it can run on a reader thread.

use bytes::Bytes;
use keystead_mvcc::{ReadError, Row};

use super::event::key_of;
use super::history::{History, PreviousVersions, previous};
use super::registry::Registry;

/// The most bytes of rows that a round reads, about what a send buffer holds. The last revision may
/// exceed it.
const ROUND_BYTES: usize = 256 << 10;
/// How many previous versions are asked of the disk together.
const PREVIOUS_AHEAD: usize = 64;

/// What a round reads.
pub(super) struct RoundRead {
    pub(super) from: i64,
    pub(super) upto: i64,
    /// The keys whose previous versions are needed.
    pub(super) with_previous: Registry,
    /// The round ends with the revision at which these keys' events have this many bytes. More
    /// could not be sent, and would be read again.
    pub(super) send_buffer_bytes: usize,
}

/// What a round has read.
pub(super) struct Round {
    pub(super) from: i64,
    pub(super) upto: i64,
    /// Whole revisions. They may end before `upto`.
    pub(super) rows: Result<Vec<Row>, ReadError>,
    pub(super) previous: PreviousVersions,
}

impl RoundRead {
    pub(super) fn run(&self, history: &dyn History) -> Round {
        let mut rows = history.events(self.from, self.upto, ROUND_BYTES);
        let previous = match &mut rows {
            Ok(rows) if !self.with_previous.is_empty() => self.previous_versions(history, rows),
            _ => PreviousVersions::new(),
        };
        Round {
            from: self.from,
            upto: self.upto,
            rows,
            previous,
        }
    }

    /// Reads the previous versions, and drops the revisions of `rows` for which there is no room.
    fn previous_versions(&self, history: &dyn History, rows: &mut Vec<Row>) -> PreviousVersions {
        let needs_previous = |row: &&Row| {
            let mut is_watched = false;
            self.with_previous
                .stab(key_of(row), &mut |_| is_watched = true);
            is_watched
        };
        let needing: Vec<&Row> = rows.iter().filter(needs_previous).collect();
        let (mut versions, mut bytes) = (PreviousVersions::new(), 0);
        let mut last = i64::MAX;
        for (at, row) in needing.iter().enumerate() {
            if row.revision.main > last {
                break;
            }
            if at % PREVIOUS_AHEAD == 0 {
                let next = needing[at..].iter().take(PREVIOUS_AHEAD);
                history.read_ahead(&next.filter_map(|row| row.previous).collect::<Vec<_>>());
            }
            let version = previous(history, row);
            bytes += row.payload.len() + version.as_ref().map_or(0, Bytes::len);
            versions.insert(row.revision, version);
            if bytes >= self.send_buffer_bytes {
                last = row.revision.main;
            }
        }
        rows.retain(|row| row.revision.main <= last);
        versions
    }
}
