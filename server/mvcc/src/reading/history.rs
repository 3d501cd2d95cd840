//! The whole history at one moment, for a hash: the durable rows in a
//! [long read](crate::lmdb::long_read), and the newer ones from memory. Later writes and
//! compactions do not change it.

use std::borrow::Cow;

use crate::lmdb::long_read::LongRead;
use crate::pacing::read_cost;
use crate::row::Header;
use crate::shared::Shared;
use crate::{ReadError, Revision, Row};

/// How many small rows one step reads. A read that is ended keeps its pages until the end of its
/// step.
const ROWS_PER_STEP: usize = 4096;

/// The rows up to a revision.
pub(crate) struct History {
    /// The last revision.
    pub upto: i64,
    /// The compaction revision at that moment. Some rows up to it may have been removed already.
    pub compacted: i64,
    read: LongRead,
    /// The last revision that is read from LMDB.
    durable: i64,
    /// The rows after it. They share their payloads with the store.
    recent: Vec<Row>,
    step_rows: usize,
}

impl History {
    /// The history up to `revision`, 0 for the current one.
    ///
    /// # Errors
    /// [`ReadError::Compacted`], [`ReadError::Future`] and [`ReadError::Storage`].
    pub(crate) fn of(shared: &Shared, revision: i64) -> Result<Self, ReadError> {
        loop {
            let state = shared.state.read();
            let upto = match revision {
                0 => state.published,
                _ if revision > state.published => return Err(ReadError::Future),
                _ if revision < state.compacted => return Err(ReadError::Compacted),
                _ => revision,
            };
            let read = shared.long_reads.begin(&state.env)?;
            let (compacted, durable) = (state.compacted, state.durable);
            drop(state);
            // If a flush has taken these rows meanwhile, the next transaction has them.
            if let Some(recent) = recent_rows(shared, durable + 1, upto) {
                return Ok(Self {
                    upto,
                    compacted,
                    read,
                    durable,
                    recent,
                    step_rows: shared.options.chunk_size(ROWS_PER_STEP),
                });
            }
        }
    }

    /// The revision up to which all superseded rows are gone.
    pub(crate) fn physically_compacted(&mut self) -> Result<i64, ReadError> {
        let durable = self.read.step(|snapshot| Ok(snapshot.durable()?))?;
        Ok(durable.map_or(-1, |durable| durable.physically_compacted))
    }

    /// Calls `each` for the rows of the revisions `from..=upto`, in order.
    ///
    /// # Errors
    /// Those of [`LongRead::step`], [`ReadError::Corrupt`] and [`ReadError::Storage`].
    pub(crate) fn each_row(
        &mut self,
        from: i64,
        upto: i64,
        mut each: impl FnMut(Revision, Header, &[u8]),
    ) -> Result<(), ReadError> {
        let (mut next, mut left) = (Revision::new(from, 0), 0);
        while left == 0 {
            left = self.step_rows;
            self.read.step(|snapshot| {
                snapshot.walk(next, upto.min(self.durable), |revision, header, payload| {
                    each(revision, header, payload);
                    next = revision.next();
                    left = left.saturating_sub(read_cost(payload));
                    Ok(left > 0)
                })
            })?;
        }
        let is_wanted = |row: &&Row| (from..=upto).contains(&row.revision.main);
        for row in self.recent.iter().filter(is_wanted) {
            let header = Header {
                previous: row.previous,
                tombstone: row.tombstone,
                stamp: &row.stamp,
            };
            each(row.revision, header, &row.payload);
        }
        Ok(())
    }
}

/// The rows of the revisions `from..=upto`. `None` if some have left the memory.
fn recent_rows(shared: &Shared, from: i64, upto: i64) -> Option<Vec<Row>> {
    let (mut rows, mut next) = (Vec::new(), Revision::new(from, 0));
    while next.main <= upto {
        let state = shared.state.read();
        if next.main < state.recent_rows.first() {
            return None;
        }
        let some = state.recent_rows.from(next).take(shared.keys_per_lock());
        let before = rows.len();
        rows.extend(
            some.take_while(|row| row.revision.main <= upto)
                .map(Cow::into_owned),
        );
        match rows.last() {
            Some(last) if rows.len() == before + shared.keys_per_lock() => {
                next = last.revision.next()
            }
            _ => break,
        }
    }
    Some(rows)
}
