//! Exports everything that is durable, as one consistent snapshot: for a follower, and for
//! `Maintenance.Snapshot`.
//!
//! An export contains the state of the last flush. The small tables are copied when it begins, and
//! the rows are read in revision order in one [long read](crate::lmdb::long_read).

use bytes::Bytes;

use crate::lmdb::durable_state::DurableState;
use crate::lmdb::long_read::LongRead;
use crate::lmdb::snapshot::Snapshot;
use crate::{ReadError, Revision, Row, Store, Table};

/// The state that an export contains.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cut {
    /// The store's revision.
    pub revision: i64,
    /// Revisions below this one cannot be read.
    pub compacted: i64,
    /// Physical compaction has removed all superseded rows up to this revision.
    pub physically_compacted: i64,
    /// The log position of the last entry.
    pub position: u64,
    /// What the caller stored with that entry.
    pub applied: Option<Bytes>,
}

/// One entry of a small table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TableEntry {
    /// The table.
    pub table: Table,
    /// The key, without the table's number.
    pub key: Bytes,
    /// The value.
    pub value: Bytes,
}

/// A running export. The flusher aborts it if it pins too much disk space: see
/// [`Flusher::limit_long_reads`](crate::Flusher::limit_long_reads).
pub struct Export {
    read: LongRead,
    cut: Cut,
    tables: Vec<TableEntry>,
    next: Revision,
}

impl Store {
    /// Begins an export of the durable state. Flush first if it must contain every applied entry.
    ///
    /// # Errors
    /// [`ReadError::Storage`], also if the store [has a mismatch](Self::has_mismatch).
    /// [`ReadError::Compacted`] as for [`Export::rows`].
    pub fn export(&self) -> Result<Export, ReadError> {
        let state = self.0.state.read();
        state.env.check_fit_for_copy()?;
        let read = self.0.long_reads.begin(&state.env)?;
        drop(state);
        Export::begin(read)
    }

    /// Like [`export`](Self::export), but of whatever is there: rows and table entries may be missing
    /// or outdated. A wrong checksum is still an error.
    ///
    /// # Errors
    /// [`ReadError::Storage`], and [`ReadError::Compacted`] as for [`Export::rows`].
    pub fn salvage(&self) -> Result<Export, ReadError> {
        let (reads, prepare) = (&self.0.long_reads, Snapshot::without_comparison);
        let read = reads.begin_with(&self.0.state.read().env, prepare)?;
        Export::begin(read)
    }
}

impl Export {
    fn begin(mut read: LongRead) -> Result<Self, ReadError> {
        let mut tables = Vec::new();
        let durable = read.step(|snapshot| {
            snapshot.walk_tables(|key, value| {
                if let Some((table, key)) = key.split_first() {
                    tables.push(TableEntry {
                        table: Table(*table),
                        key: Bytes::copy_from_slice(key),
                        value: Bytes::copy_from_slice(value),
                    });
                }
                Ok(())
            })?;
            Ok(snapshot.durable()?)
        })?;
        let durable = durable.unwrap_or_else(DurableState::empty);
        let cut = Cut {
            revision: durable.revision,
            compacted: durable.compacted,
            physically_compacted: durable.physically_compacted,
            position: durable.position,
            applied: durable.applied,
        };
        Ok(Export {
            read,
            cut,
            tables,
            next: Revision::new(0, 0),
        })
    }

    /// The state that the export contains.
    pub fn cut(&self) -> &Cut {
        &self.cut
    }

    /// The entries of the small tables.
    pub fn tables(&self) -> &[TableEntry] {
        &self.tables
    }

    /// Continues at `revision`: after the rows that a receiver has already, or at an earlier row to
    /// read it again.
    pub fn resume_at(&mut self, revision: Revision) {
        self.next = revision;
    }

    /// The next rows in revision order: at least one, and as many as `max_bytes` of payload allow.
    /// Empty at the end.
    ///
    /// # Errors
    /// [`ReadError::Compacted`] when the export was aborted to free space, or the store was
    /// replaced: begin again. [`ReadError::Corrupt`] and [`ReadError::Storage`].
    pub fn rows(&mut self, max_bytes: usize) -> Result<Vec<Row>, ReadError> {
        let (mut rows, mut bytes) = (Vec::new(), 0);
        self.read.step(|snapshot| {
            snapshot.walk(self.next, self.cut.revision, |revision, header, payload| {
                rows.push(Row::new(revision, header, payload));
                bytes += payload.len();
                Ok(bytes < max_bytes)
            })
        })?;
        if let Some(last) = rows.last() {
            self.next = last.revision.next();
        }
        Ok(rows)
    }
}
