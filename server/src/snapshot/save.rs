//! Writes a snapshot file from an export of the store, as a stream: it needs no room on the
//! member's disk.
//!
//! The file begins with pages that depend on all later ones. So the rows are read twice: first to
//! find these pages and the file's length, then to write the file. Stamps have a bucket of their
//! own, which doubles the reads. Everything here blocks.

use std::cell::RefCell;
use std::io::{self, Write};

use keystead_mvcc::{Export, ReadError, Revision, Row, StorageError};
use keystead_state::SnapshotTables;
use sha2::{Digest, Sha256};

use super::bolt::Head;
use super::buckets::{self, Facts, Origin};

/// How many bytes to read from the store at a time.
const READ_BYTES: usize = 1 << 20;

/// The state of a store, ready to be written as a file.
pub(crate) struct Snapshot {
    rows: Rows,
    facts: Facts,
    head: Head,
}

/// Whether a file has the times and authors of its revisions. Without them it has only what etcd
/// writes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stamps {
    With,
    Without,
}

/// The rows of a file.
struct Rows {
    export: RefCell<Export>,
    last: i64,
    stamps: Stamps,
}

/// The tables of `export` as a file stores them, without lease checkpoints. Unless its feature gate
/// is on, etcd never clears a checkpoint, and would renew the lease only for that time.
pub(super) fn file_tables(export: &Export) -> io::Result<SnapshotTables> {
    let mut tables = SnapshotTables::read(export.tables()).map_err(io::Error::other)?;
    for (_, lease) in &mut tables.leases {
        lease.remaining_secs = None;
    }
    Ok(tables)
}

impl Snapshot {
    /// Takes everything that `export` has, and reads it once. To include all applied entries, flush
    /// first. `term` is the current one, and `version` the etcd version of the file,
    /// such as `3.6.0`. Revisions above `last` are left out.
    ///
    /// # Errors
    /// An error of reading the store, or that `is_wanted` has returned false.
    pub(crate) fn take(
        export: impl FnOnce() -> Result<Export, ReadError>,
        term: u64,
        last: i64,
        version: &str,
        stamps: Stamps,
        origin: Option<Origin>,
        is_wanted: impl Fn() -> bool,
    ) -> io::Result<Self> {
        let export = export().map_err(unreadable)?;
        let cut = export.cut();
        let facts = Facts {
            applied: (cut.position, term),
            scheduled_compaction: (cut.compacted > 0).then_some(cut.compacted),
            finished_compaction: (cut.physically_compacted > 0).then_some(cut.physically_compacted),
            tables: file_tables(&export)?,
            version: version.to_owned(),
            origin,
        };
        let rows = Rows {
            export: RefCell::new(export),
            last,
            stamps,
        };
        let head = rows.write(io::sink(), &facts, is_wanted)?;
        Ok(Self { rows, facts, head })
    }

    /// The length of the file without its digest, a multiple of 4096.
    pub(crate) fn file_bytes(&self) -> u64 {
        self.head.file_bytes()
    }

    /// Writes the file to `out` in small chunks, followed by its SHA-256.
    ///
    /// # Errors
    /// An error of reading the store or of writing.
    pub(crate) fn write(self, out: impl Write) -> io::Result<()> {
        let mut file = Digesting(out, Sha256::new());
        file.write_all(&self.head.encode())?;
        let head = self.rows.write(&mut file, &self.facts, || true)?;
        if head != self.head {
            return Err(io::Error::other(
                "the store's file has changed under a read",
            ));
        }
        let Digesting(mut out, digest) = file;
        out.write_all(&digest.finalize())?;
        out.flush()
    }
}

impl Rows {
    fn write(
        &self,
        out: impl Write,
        facts: &Facts,
        is_wanted: impl Fn() -> bool,
    ) -> io::Result<Head> {
        let wanted = |row: io::Result<Row>| match is_wanted() {
            true => row,
            false => Err(io::ErrorKind::BrokenPipe.into()),
        };
        let stamped = (self.stamps == Stamps::With).then(|| self.all().map(&wanted));
        let stamped = stamped.into_iter().flatten();
        buckets::write(out, facts, self.all().map(&wanted), stamped)
    }

    /// Iterates over all rows. An error ends the iteration.
    fn all(&self) -> impl Iterator<Item = io::Result<Row>> {
        let mut batch = Vec::new().into_iter();
        let mut next = Some(Revision::new(0, 0));
        std::iter::from_fn(move || {
            if let Some(row) = batch.next() {
                return Some(Ok(row));
            }
            let mut export = self.export.borrow_mut();
            export.resume_at(next.take()?);
            match export.rows(READ_BYTES) {
                Ok(rows) => {
                    let last = rows.last().map(|row| row.revision);
                    next = last.map(|last| Revision::new(last.main, last.sub + 1));
                    batch = rows.into_iter();
                    batch.next().map(Ok)
                }
                Err(error) => Some(Err(unreadable(error))),
            }
        })
        .take_while(|row| !row.as_ref().is_ok_and(|row| row.revision.main > self.last))
    }
}

fn unreadable(error: ReadError) -> io::Error {
    match error {
        ReadError::Compacted => io::Error::other(
            "the snapshot was aborted, because it was read so slowly that writes needed its disk space, or because \
             the member has replaced its store: take it again",
        ),
        ReadError::Storage(StorageError::Mismatch(_)) => io::Error::other(format!(
            "{error}. To save what is there, run `keystead snapshot save --allow-damaged`"
        )),
        other => io::Error::other(other),
    }
}

/// Computes the SHA-256 of what it passes on.
struct Digesting<W>(W, Sha256);

impl<W: Write> Write for Digesting<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.0.write(bytes)?;
        self.1.update(&bytes[..written]);
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}
