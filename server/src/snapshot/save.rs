//! Builds the file of the RPC Maintenance.Snapshot from a consistent view of the store. The service calls it on a thread of
//! its own.

use std::io::{self, BufWriter, Read, Seek, SeekFrom, Write};
use std::path::Path;

use bytes::Bytes;
use keystead_mvcc::{Export, Row, Store};
use keystead_proto::etcdserverpb::SnapshotResponse;
use keystead_state::SnapshotTables;
use sha2::{Digest, Sha256};
use tokio::sync::mpsc;

use super::buckets::{self, Facts};
use super::paced_file::PacedFile;
use super::unlinked_file::UnlinkedFile;

/// How many bytes to read at a time from the store and from the finished file.
const READ_BYTES: usize = 1 << 20;
/// How many bytes to write to the file at a time.
const WRITE_BYTES: usize = 1 << 20;

/// How many bytes one message carries, as in etcd.
const MESSAGE_BYTES: usize = 32 << 10;

/// A finished snapshot file. It is deleted when dropped.
pub(crate) struct Snapshot {
    /// The file, positioned at its start.
    pub(crate) file: UnlinkedFile,
    /// The length in bytes, a multiple of 4096.
    pub(crate) bytes: u64,
}

/// Builds the file in `dir` from everything that the store has flushed. To include all applied
/// entries, flush first. `term` is the current one, and `version` the etcd version of the file,
/// such as `3.6.0`.
///
/// # Errors
/// An error of reading the store or writing the file. No file is left behind.
pub(crate) fn build(store: &Store, term: u64, version: &str, dir: &Path) -> io::Result<Snapshot> {
    let mut export = store.export().map_err(io::Error::other)?;
    let cut = export.cut().clone();
    let facts = Facts {
        applied: (cut.position, term),
        scheduled_compaction: (cut.compacted > 0).then_some(cut.compacted),
        finished_compaction: (cut.physically_compacted > 0).then_some(cut.physically_compacted),
        tables: SnapshotTables::read(export.tables()).map_err(io::Error::other)?,
        version: version.to_owned(),
    };
    let file = UnlinkedFile::new(tempfile::tempfile_in(dir)?);
    let paced = PacedFile::new(&file, store.sizes().in_use_bytes);
    let bytes = buckets::write(
        BufWriter::with_capacity(WRITE_BYTES, paced),
        &facts,
        rows(&mut export),
    )?;
    (&*file).seek(SeekFrom::Start(0))?;
    Ok(Snapshot { file, bytes })
}

/// Iterates over the rows of an export. An error ends the iteration.
fn rows(export: &mut Export) -> impl Iterator<Item = io::Result<Row>> {
    let mut batch = Vec::new().into_iter();
    let mut ended = false;
    std::iter::from_fn(move || {
        if let Some(row) = batch.next() {
            return Some(Ok(row));
        }
        if ended {
            return None;
        }
        match export.rows(READ_BYTES) {
            Ok(rows) => {
                ended = rows.is_empty();
                batch = rows.into_iter();
                batch.next().map(Ok)
            }
            Err(error) => {
                ended = true;
                Some(Err(io::Error::other(error)))
            }
        }
    })
}

impl Snapshot {
    /// Copies the file to `out`, followed by its SHA-256.
    ///
    /// # Errors
    /// An error of reading the file or of writing.
    pub(super) fn write(mut self, out: &mut impl Write) -> io::Result<()> {
        let mut digest = Sha256::new();
        let mut chunk = vec![0; READ_BYTES];
        while self.bytes > 0 {
            let chunk = &mut chunk[..self.bytes.min(READ_BYTES as u64) as usize];
            (&*self.file).read_exact(chunk)?;
            digest.update(&*chunk);
            out.write_all(chunk)?;
            self.bytes -= chunk.len() as u64;
        }
        out.write_all(&digest.finalize())
    }

    /// Sends the file in messages as etcd does: first the data, then its SHA-256 in a message of
    /// its own. Blocks while `messages` is full, and stops early if the receiver is gone.
    ///
    /// # Errors
    /// An error of reading the file.
    pub(crate) fn send(
        self,
        version: &str,
        messages: &mpsc::Sender<SnapshotResponse>,
    ) -> io::Result<()> {
        let mut digest = Sha256::new();
        let mut remaining_bytes = self.bytes;
        let mut read = Bytes::new();
        let message = |remaining_bytes, blob| SnapshotResponse {
            header: None,
            remaining_bytes,
            blob,
            version: version.to_owned(),
        };
        while remaining_bytes > 0 {
            if read.is_empty() {
                let mut chunk = vec![0; remaining_bytes.min(READ_BYTES as u64) as usize];
                (&*self.file).read_exact(&mut chunk)?;
                digest.update(&chunk);
                read = chunk.into();
            }
            let blob = read.split_to(read.len().min(MESSAGE_BYTES));
            remaining_bytes -= blob.len() as u64;
            if messages
                .blocking_send(message(remaining_bytes, blob))
                .is_err()
            {
                return Ok(());
            }
        }
        let digest = message(0, Bytes::copy_from_slice(&digest.finalize()));
        // The client may have disconnected.
        messages.blocking_send(digest).ok();
        Ok(())
    }
}
