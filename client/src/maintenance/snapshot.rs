//! Downloads a snapshot of a member's database, which `keystead` and `etcdutl` can restore.

use std::io::{self, Write};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use keystead_atomic_file::{Draft, PRIVATE, Staged};
use keystead_proto::etcdserverpb::{SnapshotRequest, SnapshotResponse};
use sha2::{Digest, Sha256};
use tokio::sync::mpsc;
use tokio::task::spawn_blocking;
use tonic::Code;

use super::without_leader;
use crate::client::Client;
use crate::engine::channel::{Receiver, rpc};
use crate::types::error::{Error, Kind, Result};

/// A snapshot ends with the SHA-256 of the preceding data.
const DIGEST_BYTES: usize = 32;
/// The most parts queued for writing. Parts from the server have up to 4 MB, so they need at most
/// about 20 MB.
const MAX_QUEUED_PARTS: usize = 4;
/// The file is synced after this many bytes. A sync delays all others on its disk, including those
/// of a member's log.
const SYNC_BYTES: usize = 2 << 20;

/// The progress of a snapshot.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[expect(clippy::exhaustive_structs)]
pub struct SnapshotProgress {
    /// The bytes received so far.
    pub received_bytes: u64,
    /// The remaining bytes, as estimated by the server.
    pub remaining_bytes: u64,
}

/// A snapshot that was saved to a file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[expect(clippy::exhaustive_structs)]
pub struct SavedSnapshot {
    /// The file's size, including the digest.
    pub size_bytes: u64,
    /// The SHA-256 of the data, which is also at the end of the file. It was verified.
    pub digest: [u8; DIGEST_BYTES],
    /// The version of the storage format; empty when the server does not report it.
    pub version: String,
}

/// A snapshot that arrives in parts. Flow control stops the server while parts are not read.
/// Dropping it cancels the snapshot.
#[must_use = "dropping it cancels the download"]
pub struct Snapshot {
    client: Client,
    parts: Receiver<SnapshotResponse>,
    progress: SnapshotProgress,
    version: String,
}

debug_fields!(Snapshot, |it| progress: it.progress);

impl Snapshot {
    /// The next part; `None` after the last one. The last 32 bytes of the snapshot are the SHA-256
    /// of the rest.
    ///
    /// # Errors
    /// The snapshot was interrupted and must be started again. `DeadlineExceeded`: no data arrived
    /// within the deadline of a call.
    pub async fn next(&mut self) -> Result<Option<Bytes>> {
        let limit = self.client.call_options().deadline;
        let part = self.parts.next_within(limit).await;
        let part = part.unwrap_or_else(|| {
            let text = format!("no part of the snapshot within {limit:?}");
            Err(Error::local(
                Kind::DeadlineExceeded,
                Code::DeadlineExceeded,
                text,
            ))
        })?;
        let Some(part) = part else { return Ok(None) };
        self.progress.received_bytes += part.blob.len() as u64;
        self.progress.remaining_bytes = part.remaining_bytes;
        if !part.version.is_empty() {
            self.version = part.version;
        }
        Ok(Some(part.blob))
    }

    /// How much has been received.
    pub fn progress(&self) -> SnapshotProgress {
        self.progress
    }

    /// The version of the storage format. Empty before the first part, or when the server does not
    /// report it.
    pub fn version(&self) -> &str {
        &self.version
    }
}

impl Client {
    /// Starts a snapshot of the connected member.
    ///
    /// # Errors
    /// No connection could be established in time.
    pub async fn snapshot(&self) -> Result<Snapshot> {
        self.snapshot_from(&rpc::SNAPSHOT).await
    }

    pub(crate) async fn snapshot_from(
        &self,
        method: &rpc::Rpc<SnapshotRequest, SnapshotResponse>,
    ) -> Result<Snapshot> {
        let options = without_leader(self);
        let channel = self.channel();
        let (mut sender, parts) = channel.open(method, &options).await?;
        sender.send(&SnapshotRequest {});
        sender.finish();
        Ok(Snapshot {
            client: self.clone(),
            parts,
            progress: SnapshotProgress::default(),
            version: String::new(),
        })
    }

    /// Saves a snapshot of the connected member to `path`, and calls `progress` after each part.
    /// The file appears at `path` only when it is complete, verified and synced to disk. After an
    /// error there is no file. Only its owner may read it, because it holds all values and password
    /// hashes. On Windows it has the permissions of its directory.
    ///
    /// # Errors
    /// `File`: the file cannot be written. `Corrupt`: the data does not match its digest. See
    /// [`Snapshot::next`] for the rest.
    pub async fn save_snapshot(
        &self,
        path: impl AsRef<Path>,
        progress: impl FnMut(SnapshotProgress),
    ) -> Result<SavedSnapshot> {
        let path = path.as_ref().to_owned();
        self.snapshot().await?.save(path, progress).await
    }
}

impl Snapshot {
    pub(crate) async fn save(
        mut self,
        path: PathBuf,
        mut progress: impl FnMut(SnapshotProgress),
    ) -> Result<SavedSnapshot> {
        let (parts, waiting) = mpsc::channel(MAX_QUEUED_PARTS);
        let writing = spawn_blocking(move || write(&path, waiting));
        let mut failed = None;
        loop {
            match self.next().await {
                Ok(Some(part)) => {
                    progress(self.progress());
                    if parts.send(Part::More(part)).await.is_err() {
                        break;
                    }
                }
                Ok(None) => {
                    // If the writer has failed, its own error is returned below.
                    let _ = parts.send(Part::End).await;
                    break;
                }
                Err(error) => {
                    failed = Some(error);
                    break;
                }
            }
        }
        drop(parts);
        let written = writing.await;
        if let Some(error) = failed {
            return Err(error);
        }
        let (size_bytes, digest) = written
            .map_err(|error| Error::local(Kind::Internal, Code::Internal, error.to_string()))??;
        Ok(SavedSnapshot {
            size_bytes,
            digest,
            version: self.version,
        })
    }
}

enum Part {
    More(Bytes),
    /// All parts have been sent.
    End,
}

/// Writes the parts to a temporary file alongside `path`, and renames it when it is complete.
fn write(path: &Path, mut parts: mpsc::Receiver<Part>) -> Result<(u64, [u8; DIGEST_BYTES])> {
    let file_error = |error: io::Error| {
        let text = format!("{}: {error}", path.display());
        Error::local(Kind::File, Code::Unknown, text)
    };
    let mut name = path.as_os_str().to_owned();
    name.push(".part");
    let draft = Draft::at(name.as_ref(), path, PRIVATE).map_err(file_error)?;
    let mut unsynced_bytes = 0;
    let mut digest = TrailingDigest::default();
    loop {
        match parts.blocking_recv() {
            Some(Part::More(part)) => {
                digest.push(&part);
                draft.file().write_all(&part).map_err(file_error)?;
                unsynced_bytes += part.len();
                if unsynced_bytes >= SYNC_BYTES {
                    unsynced_bytes = 0;
                    draft.file().sync_data().map_err(file_error)?;
                }
            }
            Some(Part::End) => break,
            None => {
                let text = "the snapshot was cancelled";
                return Err(Error::local(Kind::Cancelled, Code::Cancelled, text));
            }
        }
    }
    let size_bytes = digest.size_bytes;
    let digest = digest.finish()?;
    draft.sync().and_then(Staged::commit).map_err(file_error)?;
    Ok((size_bytes, digest))
}

/// Verifies a snapshot while it arrives. It hashes everything except the last 32 bytes, which hold the
/// expected digest.
#[derive(Default)]
pub struct TrailingDigest {
    hash: Sha256,
    tail: Vec<u8>,
    size_bytes: u64,
}

debug_fields!(TrailingDigest, |it| size_bytes: it.size_bytes);

impl TrailingDigest {
    /// Adds the next part.
    pub fn push(&mut self, part: &[u8]) {
        self.size_bytes += part.len() as u64;
        self.tail.extend_from_slice(part);
        let hashable = self.tail.len().saturating_sub(DIGEST_BYTES);
        self.hash.update(&self.tail[..hashable]);
        self.tail.drain(..hashable);
    }

    /// Returns the digest after the last part.
    ///
    /// # Errors
    /// `Corrupt`: the data does not match it.
    pub fn finish(self) -> Result<[u8; DIGEST_BYTES]> {
        let digest: [u8; DIGEST_BYTES] = self.hash.finalize().into();
        if self.tail == digest {
            return Ok(digest);
        }
        let text = "the snapshot does not match its SHA-256 digest";
        Err(Error::local(Kind::Corrupt, Code::DataLoss, text))
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn pushed(data: &[u8], size: usize) -> Result<[u8; DIGEST_BYTES]> {
        let mut digest = TrailingDigest::default();
        data.chunks(size).for_each(|part| digest.push(part));
        digest.finish()
    }

    #[test]
    fn a_digest_is_verified_for_parts_of_any_size() {
        let mut data = vec![7; 1000];
        data.extend_from_slice(&Sha256::digest(&data));
        for size in [1, 31, 32, 33, 500, 1001, 1032] {
            assert!(pushed(&data, size).is_ok(), "parts of {size}");
            let mut damaged = data.clone();
            damaged[size / 2] ^= 1;
            assert_eq!(
                pushed(&damaged, size).expect_err("damaged").kind,
                Kind::Corrupt
            );
            let short = &data[..data.len() - 1];
            assert_eq!(pushed(short, size).expect_err("cut").kind, Kind::Corrupt);
        }
        assert!(pushed(b"", 1).is_err());
    }

    #[test]
    #[cfg(unix)]
    fn only_the_owner_may_read_a_snapshot_whatever_files_were_there() {
        use std::os::unix::fs::PermissionsExt as _;
        let directory = tempfile::tempdir().expect("a temporary directory");
        let path = directory.path().join("snapshot.db");
        for old in [&path, &path.with_extension("db.part")] {
            fs::write(old, "old").expect("written");
            fs::set_permissions(old, fs::Permissions::from_mode(0o644)).expect("set");
        }
        let (parts, waiting) = mpsc::channel(2);
        for part in [Part::More(Sha256::digest([]).to_vec().into()), Part::End] {
            parts.try_send(part).expect("there is room");
        }
        write(&path, waiting).expect("saved");
        let mode = fs::metadata(&path).expect("a file").permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
    }

    #[test]
    fn an_interrupted_snapshot_leaves_no_file() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let path = directory.path().join("snapshot.db");
        let (parts, waiting) = mpsc::channel(2);
        parts
            .try_send(Part::More("half".into()))
            .expect("there is room");
        drop(parts);
        assert_eq!(
            write(&path, waiting).expect_err("half").kind,
            Kind::Cancelled
        );
        let left = fs::read_dir(directory.path())
            .expect("the cache is up to date")
            .count();
        assert_eq!(left, 0);
    }
}
