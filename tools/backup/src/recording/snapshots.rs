//! Stores a chain's snapshots: its first one, one at each interval, and one after pieces have gone missing. The changes are
//! recorded meanwhile.

use std::convert::Infallible;
use std::fs::{File, Permissions};
use std::os::unix::fs::{FileExt, PermissionsExt};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt, stream};
use keystead_feed::{Feed, Source};
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::Backup;
use super::queue::{Queue, State};
use crate::error::Error;
use crate::layout::{self, Chain, Head, Mark, Role, Snapshot};
use crate::time::Time;

/// The size of a part. It passes within the storage's time limit for a request at 300 kB a second.
const PART_BYTES: u64 = 8 << 20;
const PARTS_AT_ONCE: usize = 3;
/// How often the chain is listed, to notice missing pieces.
const CHECK_INTERVAL: Duration = Duration::from_secs(3600);
/// The least time between two attempts, unless the interval is shorter. Each one costs the source a pass over its data.
pub(super) const ATTEMPT_INTERVAL: Duration = Duration::from_secs(60);

/// A snapshot in a temporary file without a name.
pub(super) struct SnapshotFile {
    pub cluster: u64,
    /// The end of a chain that has only this snapshot.
    pub head: Head,
    name: Snapshot,
    file: Arc<File>,
    size_bytes: u64,
}

impl SnapshotFile {
    /// Also returns the feed that continues after the snapshot.
    pub(super) async fn take(source: &Source) -> Result<(SnapshotFile, Feed), Error> {
        let mut dir = tempfile::Builder::new();
        dir.prefix("keystead-backup-")
            .permissions(Permissions::from_mode(0o700));
        let dir = dir.tempdir().map_err(Error::Temporary)?;
        let path = dir.path().join("snapshot");
        let time = Time::now();
        let (snapshot, feed) = source.snapshot(&path).await?;
        let file = File::open(&path).map_err(Error::Temporary)?;
        let size_bytes = file.metadata().map_err(Error::Temporary)?.len();
        let mark = Mark {
            by_revision: snapshot.cursor.by_revision,
            position: snapshot.cursor.position,
            revision: snapshot.revision,
            time,
        };
        let taken = SnapshotFile {
            cluster: snapshot.cluster_id,
            head: Head {
                mark,
                cursor: snapshot.cursor,
                current: time,
            },
            name: Snapshot {
                mark,
                received: Time::now().max(time),
                parts: size_bytes.div_ceil(PART_BYTES) as u32,
            },
            file: Arc::new(file),
            size_bytes,
        };
        Ok((taken, feed))
    }

    async fn part(&self, number: u32) -> Result<Bytes, Error> {
        let at = u64::from(number - 1) * PART_BYTES;
        let mut bytes = vec![0; (self.size_bytes - at).min(PART_BYTES) as usize];
        let file = self.file.clone();
        let read = spawn_blocking(move || file.read_exact_at(&mut bytes, at).map(|()| bytes));
        let read = read.await.expect("reading a file does not panic");
        Ok(read.map_err(Error::Temporary)?.into())
    }
}

/// `first` is the snapshot with which a new chain begins.
pub(super) async fn keep(
    backup: &Backup,
    queue: &Queue,
    first: Option<SnapshotFile>,
) -> Infallible {
    if let Some(file) = first {
        store_parts(backup, queue, &file).await;
        // A chain with a finished snapshot has a head, so a missing one can be reported.
        let head = queue.read(|state| state.stored);
        let write = || layout::write_head(&backup.storage, queue.folder, &head);
        backup.write("store the chain's head", write).await;
        finish(backup, queue, &file).await;
        queue.set_has_snapshot();
    }
    let interval = backup.options.snapshot_interval;
    loop {
        let pause = match take_if_due(backup, queue).await {
            Ok(Some(left)) => left.min(CHECK_INTERVAL),
            Ok(None) => interval.min(ATTEMPT_INTERVAL),
            Err(error) => {
                backup.failed("take a snapshot", &error).await;
                interval.min(ATTEMPT_INTERVAL)
            }
        };
        // Of two recorders, the later one then usually finds the other's snapshot.
        sleep(pause.mul_f64(1.0 + fastrand::f64() / 10.0)).await;
    }
}

/// Returns the time until the next snapshot is due, or `None` if it was.
async fn take_if_due(backup: &Backup, queue: &Queue) -> Result<Option<Duration>, Error> {
    let chain = Chain::list(&backup.storage, queue.folder).await?;
    let run = chain.runs().pop();
    match run.as_ref().and_then(|run| run.snapshots.last()) {
        Some(newest) => {
            backup.metrics.set_snapshot(newest.received);
            let age = Time::now().since(newest.received);
            if age < backup.options.snapshot_interval {
                return Ok(Some(backup.options.snapshot_interval - age));
            }
        }
        None => {
            for problem in chain.problems() {
                tracing::warn!(%problem, "the chain needs a new snapshot");
            }
        }
    }
    drop(chain);
    let (file, _) = SnapshotFile::take(&backup.source).await?;
    let (cursor, own) = (file.head.cursor, queue.read(State::received).cursor);
    let is_own = (cursor.origin, cursor.by_revision) == (own.origin, own.by_revision);
    if !is_own || run.is_some_and(|run| cursor.position < run.from.position) {
        tracing::warn!("left out a snapshot of a member that is not in step with the chain");
        return Ok(None);
    }
    // The snapshot is of this history only if the source still continues the chain after it was taken.
    let is_confirmed = |state: &State| {
        state.stored.current > file.name.received && state.stored.mark.position >= cursor.position
    };
    queue.wait_until(is_confirmed).await;
    store_parts(backup, queue, &file).await;
    finish(backup, queue, &file).await;
    Ok(None)
}

async fn store_parts(backup: &Backup, queue: &Queue, file: &SnapshotFile) {
    let store = async |number| {
        let name = queue.folder.snapshot(&file.name, Role::Part(number));
        let write = || async {
            let content = [file.part(number).await?];
            layout::write(&backup.storage, &name, &content).await
        };
        backup.write("store a snapshot", write).await;
    };
    let numbers = stream::iter(1..=file.name.parts);
    numbers.for_each_concurrent(PARTS_AT_ONCE, store).await;
}

async fn finish(backup: &Backup, queue: &Queue, file: &SnapshotFile) {
    let name = queue.folder.snapshot(&file.name, Role::Stored);
    let write = || layout::write(&backup.storage, &name, &[]);
    backup.write("store a snapshot", write).await;
    backup.metrics.set_snapshot(file.name.received);
    let (revision, bytes) = (file.name.mark.revision, file.size_bytes);
    tracing::info!(chain = %queue.folder.chain, revision, bytes, "stored a snapshot");
}
