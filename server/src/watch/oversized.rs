//! Encodes one watcher's events of a revision whose rows are too many to hold, such as a large
//! deletion. The rows are read in parts, so only the encoded events take memory.
//!
//! The read needs nothing of the hub, and runs on a reader thread.

use std::sync::Arc;

use bytes::Bytes;
use keystead_mvcc::{ReadError, Row};

use super::event::{encode, encoded_len, key_of};
use super::history::{History, PREVIOUS_AHEAD, parts_of, previous};
use super::shared_events::{Block, Filter, Selected, Selection, SharedEvents};

/// What to encode.
pub(super) struct OversizedRead {
    pub(super) revision: i64,
    pub(super) filter: Filter,
    pub(super) with_previous: bool,
    /// The memory that the caller holds. The read takes more while the budget has it free. None for
    /// no limit.
    pub(super) allowed_bytes: Option<usize>,
    /// The limit for previous versions. The last one may exceed it.
    pub(super) previous_bytes: usize,
    pub(super) shared: SharedEvents,
}

/// The result of a read.
pub(super) enum Encoded {
    Block(Arc<Block>),
    /// The events need this much memory.
    Lacking(usize),
    /// Their previous versions exceed the limit.
    TooLarge,
}

impl OversizedRead {
    pub(super) fn run(&self, history: &dyn History) -> Result<Encoded, ReadError> {
        let selection = Selection {
            revision: self.revision,
            with_previous: self.with_previous,
            events: Selected::Matching(self.filter.clone()),
        };
        if let Some(block) = self.shared.find(&selection) {
            return Ok(Encoded::Block(block));
        }

        let (mut encoded, mut sizes) = (Vec::new(), Vec::new());
        let (mut needed_bytes, mut previous_bytes) = (0, 0);
        let mut allowed_bytes = self.allowed_bytes.unwrap_or(usize::MAX);
        let (mut further_memory, mut fits) = (Vec::new(), true);
        for rows in parts_of(history, self.revision) {
            let mut rows = rows?;
            rows.retain(|row| self.wants(row));
            for (at, row) in rows.iter().enumerate() {
                if previous_bytes > self.previous_bytes {
                    return Ok(Encoded::TooLarge);
                }
                let version = self.previous_of_first(history, &rows[at..], at)?;
                previous_bytes += version.as_ref().map_or(0, Bytes::len);
                let size = encoded_len(row, version.as_ref());
                needed_bytes += size + size_of::<usize>();

                if fits && needed_bytes > allowed_bytes {
                    let more_bytes = needed_bytes + needed_bytes / 4 - allowed_bytes;
                    let more = self.shared.pool().try_take(more_bytes);
                    (fits, allowed_bytes) = (more.is_some(), allowed_bytes + more_bytes);
                    further_memory.extend(more);
                }
                // Without the memory, the rest is only measured.
                if fits {
                    encode(&mut encoded, row, version.as_ref());
                    sizes.push(size);
                }
            }
        }
        if !fits {
            return Ok(Encoded::Lacking(needed_bytes));
        }

        let memory = self.shared.pool().charge(needed_bytes);
        let block = self.shared.add(selection, encoded, sizes, memory);
        Ok(Encoded::Block(block))
    }

    fn wants(&self, row: &Row) -> bool {
        let is_filtered = match row.tombstone {
            true => self.filter.no_delete,
            false => self.filter.no_put,
        };
        !is_filtered && self.filter.range.contains(key_of(row))
    }

    /// The previous version of the first of `rows`, if the watcher needs it. `done` rows of the same
    /// part precede them.
    fn previous_of_first(
        &self,
        history: &dyn History,
        rows: &[Row],
        done: usize,
    ) -> Result<Option<Bytes>, ReadError> {
        if !self.with_previous {
            return Ok(None);
        }
        if done.is_multiple_of(PREVIOUS_AHEAD) {
            let next = rows.iter().take(PREVIOUS_AHEAD);
            history.read_ahead(&Vec::from_iter(next.filter_map(|row| row.previous)));
        }
        previous(history, &rows[0])
    }
}
