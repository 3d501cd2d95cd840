//! Stores a chain's snapshots: its first one, one at each interval, and one after chunks have gone
//! missing. The changes are recorded meanwhile.

use std::convert::Infallible;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt, stream};
use keystead_feed::{Feed, Source};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, timeout};

use super::queue::{Coverage, Queue, UploadState};
use super::{Backup, uploader};
use crate::error::Error;
use crate::layout::{self, Head, Mark, Role, Snapshot};
use crate::scratch::Scratch;
use crate::time::Time;

/// The size of a part before it is compressed. A part is held in memory, and repeated as a whole.
const PART_BYTES: u64 = 8 << 20;
const PARTS_AT_ONCE: usize = 3;
/// The least time between two attempts, unless the interval is shorter. Each one costs the source a
/// pass over its data.
pub(super) const ATTEMPT_INTERVAL: Duration = Duration::from_secs(60);
const FILE_NAME: &str = "snapshot";

/// A snapshot in a temporary file.
pub(super) struct SnapshotFile {
    pub snapshot: keystead_feed::Snapshot,
    name: Snapshot,
    file: Arc<File>,
    size_bytes: u64,
    dir: Scratch,
}

impl SnapshotFile {
    /// Also returns the feed that continues after the snapshot.
    pub(super) async fn take(source: &Source) -> Result<(SnapshotFile, Feed), Error> {
        SnapshotFile::saved_by(async |path| Ok(source.snapshot(path).await?)).await
    }

    /// Lets `save` write the file, and passes on its second result.
    pub(super) async fn saved_by<T>(
        save: impl AsyncFnOnce(&Path) -> Result<(keystead_feed::Snapshot, T), Error>,
    ) -> Result<(SnapshotFile, T), Error> {
        let dir = Scratch::new()?;
        let path = dir.path().join(FILE_NAME);
        let (time, began) = (Time::now(), Instant::now());
        let (snapshot, rest) = save(&path).await?;
        let file = File::open(&path).map_err(Error::Temporary)?;
        let size_bytes = file.metadata().map_err(Error::Temporary)?.len();
        let name = Snapshot {
            mark: Mark {
                by_revision: snapshot.cursor.by_revision,
                position: snapshot.cursor.position,
                revision: snapshot.revision,
                time,
            },
            received: Time(time.0 + began.elapsed().as_millis() as i64 + 1),
            parts: size_bytes.div_ceil(PART_BYTES) as u32,
        };
        let taken = SnapshotFile {
            snapshot,
            name,
            file: Arc::new(file),
            size_bytes,
            dir,
        };
        Ok((taken, rest))
    }

    pub(super) fn path(&self) -> PathBuf {
        self.dir.path().join(FILE_NAME)
    }

    /// The end of a chain that has only this snapshot.
    pub(super) fn head(&self) -> Head {
        Head {
            mark: self.name.mark,
            cursor: self.snapshot.cursor,
            current: self.name.mark.time,
        }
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
    take: impl AsyncFn() -> Result<SnapshotFile, Error>,
) -> Infallible {
    if let Some(file) = first {
        store_parts(backup, queue, &file).await;
        // A chain with a finished snapshot has a head, so a missing one can be reported.
        uploader::write_head(backup, queue).await;
        finish(backup, queue, &file).await;
        queue.set_has_snapshot();
    }
    loop {
        let coverage = until_due(backup, queue).await;
        if let Err(error) = add(backup, queue, &take, coverage).await {
            backup.failed("take a snapshot", &error).await;
        }
        sleep(backup.options.snapshot_interval.min(ATTEMPT_INTERVAL)).await;
    }
}

/// Waits until the last snapshot is old, or until a restore has none that leads to the newest
/// state.
async fn until_due(backup: &Backup, queue: &Queue) -> Coverage {
    // The jitter usually keeps two agents from both taking a snapshot.
    let interval = backup.options.snapshot_interval;
    let interval = interval.mul_f64(1.0 + fastrand::f64() / 10.0);
    loop {
        let known = queue.read(|state| state.coverage);
        let changed = queue.wait_until(|state| state.coverage != known);
        let Some(coverage) = known else {
            changed.await;
            continue;
        };
        let Some((received, stored_at)) = coverage.snapshot else {
            return coverage;
        };
        // The wall clock also counts the time in which no backup agent ran.
        let run = stored_at.map(|it| queue.run_time().since(it));
        let age = Time::now().since(received).max(run.unwrap_or_default());
        if timeout(interval.saturating_sub(age), changed)
            .await
            .is_err()
        {
            return coverage;
        }
    }
}

/// The snapshot gets its times from the chain, where they never go back.
async fn add(
    backup: &Backup,
    queue: &Queue,
    take: impl AsyncFn() -> Result<SnapshotFile, Error>,
    coverage: Coverage,
) -> Result<(), Error> {
    let before = queue.read(UploadState::received).head;
    let mut file = take().await?;
    let (arrived, cursor, own) = (Instant::now(), file.snapshot.cursor, before.cursor);
    let is_own = (cursor.origin, cursor.by_revision) == (own.origin, own.by_revision);
    if !is_own || cursor.position < coverage.from {
        tracing::warn!("skipped a snapshot from a member that is out of sync with the chain");
        return Ok(());
    }
    // The snapshot is of this history only if the source still continues the chain after it was
    // taken.
    let is_confirmed = |UploadState { stored, .. }: &UploadState| {
        stored.confirmed > Some(arrived) && stored.head.mark.position >= cursor.position
    };
    queue.wait_until(is_confirmed).await;
    let unused = coverage.snapshot.map(|(last, _)| Time(last.0 + 1));
    let now = queue.read(|state| state.stored.head.time());
    (file.name.mark.time, file.name.received) = (before.time(), now.max(unused.unwrap_or(now)));
    store_parts(backup, queue, &file).await;
    finish(backup, queue, &file).await;
    queue.new_snapshot.notify_one();
    Ok(())
}

async fn store_parts(backup: &Backup, queue: &Queue, file: &SnapshotFile) {
    let (storage, recipients) = (&backup.storage, &backup.options.recipients);
    let store = async |number| {
        let name = queue.dir.snapshot(&file.name, Role::Part(number));
        let write = || async {
            let content = vec![file.part(number).await?];
            layout::write(storage, recipients, &name, content, None).await
        };
        backup.write("store a snapshot", write).await;
    };
    let numbers = stream::iter(1..=file.name.parts);
    numbers.for_each_concurrent(PARTS_AT_ONCE, store).await;
}

async fn finish(backup: &Backup, queue: &Queue, file: &SnapshotFile) {
    let role = Role::Stored(queue.run_time());
    let name = queue.dir.snapshot(&file.name, role);
    let write = || layout::write_marker(&backup.storage, &name, &queue.label);
    backup.write("store a snapshot", write).await;
    let (revision, bytes) = (file.name.mark.revision, file.size_bytes);
    tracing::info!(chain = %queue.dir.chain, revision, bytes, "stored a snapshot");
}
