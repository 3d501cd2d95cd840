//! Periodically checks that everything the backup agent has stored can still be restored. The
//! reported lag is valid only while that holds.
//!
//! The check lists object names and reads no data, so it detects only missing objects. Corruption
//! is detected by `verify` and when the retention policy is applied.

use std::convert::Infallible;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::Backup;
use super::queue::{Coverage, Queue};
use crate::error::Error;
use crate::layout::{Chain, ChainDir, Head, dirs};
use crate::storage::Storage;
use crate::time::Time;

/// The least pause between two inspections. Each costs a bucket four requests, and one for each
/// thousand chunks.
const PAUSE_OF_DIRECTORY: Duration = Duration::from_secs(2);
const PAUSE_OF_BUCKET: Duration = Duration::from_secs(10);
/// The pause is this many times as long as the inspection has taken, up to the longest one.
const PAUSE_FACTOR: u32 = 20;
const LONGEST_PAUSE: Duration = Duration::from_secs(60);
/// Added to the pause while the agent saves requests and the backup is restorable.
const IDLE_PAUSE: Duration = Duration::from_secs(170);

/// Inspects the chain periodically. Returns once a restore would no longer use it, so that the
/// agent starts over.
pub(super) async fn watch(backup: &Backup, queue: &Queue) {
    tokio::select! {
        () = queue.wait_until(|state| state.has_snapshot) => {}
        never = watch_earlier(backup) => match never {},
    }
    let mut older = Vec::new();
    loop {
        let began = Instant::now();
        match inspect(backup, queue, &mut older).await {
            Ok(Some(coverage)) => queue.set_coverage(Some(coverage)),
            Ok(None) => return backup.metrics.set_unrestorable(),
            Err(error) => {
                queue.set_coverage(None);
                backup.report("inspect the backup", &error);
            }
        }
        let due = async {
            sleep(pause(backup, began.elapsed())).await;
            let is_needed =
                queue.wait_until(|it| !backup.saves_requests(it) || !is_restorable(it.coverage));
            let _ = timeout(IDLE_PAUSE, is_needed).await;
        };
        tokio::select! {
            () = due => {}
            () = queue.new_snapshot.notified() => {}
        }
    }
}

/// Until a chain with a snapshot is recorded, the lag counts from the end of an earlier one, which
/// may be lost meanwhile.
pub(super) async fn watch_earlier(backup: &Backup) -> Infallible {
    loop {
        let began = Instant::now();
        if let Err(error) = inspect_earlier(backup).await {
            backup.report("inspect the backup", &error);
        }
        sleep(pause(backup, began.elapsed())).await;
    }
}

async fn inspect_earlier(backup: &Backup) -> Result<(), Error> {
    let (storage, metrics) = (&backup.storage, &backup.metrics);
    let Some((dir, head)) = metrics.promised() else {
        return Ok(());
    };
    let chains = begun_chains(storage).await?;
    let newest = chains.iter().max_by_key(|it| it.rank());
    // A restore takes the newest chain. If that is another backup agent's, it may have another
    // history.
    if newest.is_some_and(|it| it.dir != dir) {
        metrics.is_withheld.set(true);
    } else if is_restorable(confirmed_coverage(storage, dir, head).await?) {
        metrics.is_withheld.set(false);
    } else if !metrics.is_withheld.replace(true) {
        report_loss(backup, dir);
    }
    Ok(())
}

/// The outlines of the chains whose first snapshot was stored.
pub(super) async fn begun_chains(storage: &Storage) -> Result<Vec<Chain>, Error> {
    let mut chains = Vec::new();
    for dir in dirs(storage).await? {
        chains.extend(Some(Chain::outline(storage, dir).await?).filter(Chain::has_begun));
    }
    Ok(chains)
}

fn pause(backup: &Backup, last_inspection: Duration) -> Duration {
    let shortest = match backup.storage.is_directory() {
        true => PAUSE_OF_DIRECTORY,
        false => PAUSE_OF_BUCKET,
    };
    (last_inspection * PAUSE_FACTOR).clamp(shortest, LONGEST_PAUSE)
}

/// `None` if the chain has no snapshot left, or if another backup agent has begun a later one.
/// `older` has the chains that are known to be earlier.
async fn inspect(
    backup: &Backup,
    queue: &Queue,
    older: &mut Vec<ChainDir>,
) -> Result<Option<Coverage>, Error> {
    let (storage, own) = (&backup.storage, queue.dir);
    let mut others = dirs(storage).await?;
    older.retain(|it| others.contains(it));
    others.retain(|it| *it != own && !older.contains(it));
    for dir in others {
        let chain = Chain::outline(storage, dir).await?;
        if chain.rank() > (queue.label.generation, Time::default(), own.chain) {
            tracing::info!(chain = %dir.chain, "another backup agent has started a later chain");
            return Ok(None);
        }
        older.extend(chain.has_begun().then_some(dir));
    }
    let (head, known) = queue.read(|state| (state.stored.head, state.coverage));
    let found = confirmed_coverage(storage, own, head).await?;
    if !is_restorable(found) {
        if failpoint!(TrustVanishedBackup) {
            return Ok(known);
        }
        // The lag becomes infinite before the loss is counted, so that no scrape shows the loss
        // beside a healthy lag.
        backup.metrics.set_unrestorable();
        report_loss(backup, own);
    }
    Ok(found)
}

fn report_loss(backup: &Backup, dir: ChainDir) {
    let error = Error::Vanished(dir.to_string());
    backup.report("restore the newest state", &error);
}

pub(super) fn is_restorable(coverage: Option<Coverage>) -> bool {
    coverage.is_some_and(|it| it.snapshot.is_some())
}

/// Fails unless a listing shows the objects that a restore of the state at `head` needs.
pub(super) async fn require_restorable(
    storage: &Storage,
    dir: ChainDir,
    head: Head,
) -> Result<(), Error> {
    match is_restorable(confirmed_coverage(storage, dir, head).await?) {
        true => Ok(()),
        false => Err(Error::Vanished(dir.to_string())),
    }
}

/// Confirms a loss with a second listing, because another agent may have removed expired objects
/// during the first.
async fn confirmed_coverage(
    storage: &Storage,
    dir: ChainDir,
    head: Head,
) -> Result<Option<Coverage>, Error> {
    match coverage(storage, dir, head).await? {
        found if is_restorable(found) => Ok(found),
        _ => coverage(storage, dir, head).await,
    }
}

/// How the state at `head` would be restored. `None` if the chain has no complete snapshot.
pub(super) async fn coverage(
    storage: &Storage,
    dir: ChainDir,
    head: Head,
) -> Result<Option<Coverage>, Error> {
    let chain = Chain::leading_to(storage, dir, head).await?;
    let run = chain.runs().pop().filter(|_| chain.has_snapshot());
    Ok(run.map(|run| {
        let last = run.snapshots.last();
        let last = chain.snapshots.iter().find(|it| Some(&it.name) == last);
        Coverage {
            from: run.from.position,
            snapshot: last.map(|it| (it.name.received, it.stored_at())),
        }
    }))
}
