//! Determines whether a snapshot continues an earlier history. For Keystead, its timelines record
//! this. For a source without them, it is inferred from the revisions and from the rows at the
//! earlier cursor.

use std::path::Path;

use keystead_proto::internal::{Cursor, Timeline};
use keystead_server::snapshot::rows_at;

use crate::error::{FeedError, GapReason};
use crate::history::has_rows;
use crate::source::Snapshot;
use crate::task::Task;

/// How a snapshot relates to an earlier history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ancestry {
    /// It has the same timeline, or one that descends from it.
    Continues,
    /// Nothing contradicts that it continues, but a compaction or a purge has removed the proof.
    Unknown,
    /// It is of another cluster, or of one that has started again from a snapshot file or without
    /// data.
    Other,
}

/// The last state that a consumer has received.
#[derive(Clone, Debug)]
pub struct EarlierHistory {
    /// The consumer's position in the change stream.
    pub cursor: Cursor,
    /// A revision that it has reached.
    pub revision: i64,
    /// Absent if the source had none.
    pub timeline: Option<Timeline>,
    /// Why a feed does not continue at the cursor. Absent if one does.
    pub gap: Option<GapReason>,
}

impl Ancestry {
    /// Classifies the snapshot that was saved in `file`. It may read all rows of the file.
    ///
    /// # Errors
    /// [`FeedError::File`].
    pub async fn of(
        snapshot: &Snapshot,
        file: &Path,
        earlier: &EarlierHistory,
    ) -> Result<Ancestry, FeedError> {
        let is_continued = match (&snapshot.timeline, &earlier.timeline) {
            (Some(new), Some(old)) if new.id == old.id => Some(true),
            (Some(new), old) if descends(new, old.as_ref()) => Some(true),
            (_, Some(_)) => Some(false),
            _ if earlier.gap.is_none() => Some(true),
            _ if earlier.gap == Some(GapReason::Restored) => Some(false),
            _ if snapshot.revision < earlier.revision => Some(false),
            _ if earlier.cursor.by_revision => {
                let (file, revision) = (file.to_owned(), earlier.cursor.position as i64);
                let mut rows = Task::spawn_blocking(move || rows_at(&file, revision));
                let rows = rows.result().await?;
                rows.and_then(|rows| has_rows(earlier.cursor, &rows))
            }
            _ => None,
        };
        Ok(match is_continued {
            Some(true) => Ancestry::Continues,
            Some(false) => Ancestry::Other,
            None => Ancestry::Unknown,
        })
    }
}

/// Whether promotions or restores have led from `ancestor` to `timeline`. `None` stands for any
/// source without a timeline.
pub fn descends(timeline: &Timeline, ancestor: Option<&Timeline>) -> bool {
    let id = match ancestor {
        // A restored cluster gets its id from its first feed.
        Some(ancestor) if ancestor.id == 0 => return false,
        Some(ancestor) => ancestor.id,
        None => 0,
    };
    timeline.ancestors.iter().any(|it| it.id == id)
}
