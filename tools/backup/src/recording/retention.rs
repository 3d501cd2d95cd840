//! Removes what no restore within the retention needs. It decides from the storage alone, and treats the chains of all
//! recorders alike, so any number of recorders may do it at once.

use std::convert::Infallible;
use std::time::Duration;

use tokio::time::sleep;

use super::Backup;
use crate::error::{Error, Problem};
use crate::layout::{self, Chain, Role, StoredSnapshot, folders};
use crate::storage::Storage;
use crate::time::Time;

/// The bounds of the time between two passes, which is a quarter of the retention.
const INTERVAL_MIN: Duration = Duration::from_secs(1);
const INTERVAL_MAX: Duration = Duration::from_secs(3600);
/// Another recorder may still be uploading an unfinished snapshot that is younger than this.
const UPLOAD_GRACE: Duration = Duration::from_secs(24 * 3600);

pub(super) async fn apply(backup: &Backup, cluster: u64) -> Infallible {
    let retention = backup.options.retention;
    loop {
        if let Err(error) = remove_old(backup, cluster).await {
            backup.failed("apply the retention", &error).await;
        }
        sleep((retention / 4).clamp(INTERVAL_MIN, INTERVAL_MAX)).await;
    }
}

async fn remove_old(backup: &Backup, cluster: u64) -> Result<(), Error> {
    let (storage, retention) = (&backup.storage, backup.options.retention);
    let now = Time::now();
    let (cutoff, abandoned) = (now.before(retention), now.before(UPLOAD_GRACE));
    let mut chains = Vec::new();
    for folder in folders(storage, cluster).await? {
        chains.push(Chain::list(storage, folder).await?);
    }
    // A chain that has ended is the last known state until a later one reaches back to the cutoff. So a backup that was
    // stopped for long, and starts again on an empty cluster, keeps the old data for a whole retention.
    let covers = |chain: &&Chain| chain.kept_snapshots().iter().any(|it| restores(it, cutoff));
    let covering = chains.iter().filter(covers);
    let covered = covering.map(Chain::last_time).max().unwrap_or_default();
    for chain in &chains {
        let ended = chain.last_time();
        let is_old = match chain.has_begun() {
            true => ended < cutoff.min(covered),
            false => ended < abandoned,
        };
        match is_old {
            true => remove_chain(storage, chain).await?,
            false => trim(backup, chain, cutoff, abandoned).await?,
        }
    }
    Ok(())
}

fn restores(snapshot: &StoredSnapshot, time: Time) -> bool {
    snapshot.name.received <= time && snapshot.is_complete()
}

/// The snapshot from which the state at `cutoff` is restored. It is read before earlier ones are given up for it.
async fn base<'a>(
    backup: &Backup,
    chain: &'a Chain,
    cutoff: Time,
) -> Result<Option<&'a StoredSnapshot>, Error> {
    for (index, snapshot) in chain.kept_snapshots().iter().enumerate().rev() {
        if restores(snapshot, cutoff) && (index == 0 || is_intact(backup, chain, snapshot).await?) {
            return Ok(Some(snapshot));
        }
    }
    Ok(None)
}

async fn is_intact(
    backup: &Backup,
    chain: &Chain,
    snapshot: &StoredSnapshot,
) -> Result<bool, Error> {
    for number in 1..=snapshot.name.parts {
        let name = chain.folder.snapshot(&snapshot.name, Role::Part(number));
        match layout::read(&backup.storage, &name).await {
            Ok(_) => {}
            // Another recorder's retention is further.
            Err(Error::Problem(Problem::Missing(_))) => return Ok(false),
            Err(error @ Error::Problem(_)) => {
                backup.report("remove what is before a snapshot", &error);
                return Ok(false);
            }
            Err(error) => return Err(error),
        }
    }
    Ok(true)
}

async fn trim(backup: &Backup, chain: &Chain, cutoff: Time, abandoned: Time) -> Result<(), Error> {
    let (mut snapshots, mut pieces) = (&chain.snapshots[..0], &chain.pieces[..0]);
    let storage = &backup.storage;
    let base = base(backup, chain, cutoff).await?;
    if let Some(base) = base {
        let before = chain.snapshots.iter().take_while(|it| it.name != base.name);
        snapshots = &chain.snapshots[..before.count()];
        pieces = &chain.pieces[..chain.pieces.len() - chain.pieces_after(&base.name.mark).len()];
    }
    let is_removing = !snapshots.is_empty() || !pieces.is_empty();
    if let Some(base) = base.filter(|base| is_removing && !base.has(Role::Oldest)) {
        let marker = chain.folder.snapshot(&base.name, Role::Oldest);
        layout::write(storage, &marker, &[]).await?;
        let revision = base.name.mark.revision;
        tracing::info!(chain = %chain.folder.chain, revision, "removing what is before a snapshot");
    }
    let later = chain.snapshots[snapshots.len()..].iter();
    let unfinished = later.filter(|it| it.is_unfinished() && it.name.received < abandoned);
    let snapshots = snapshots.iter().chain(unfinished);
    let pieces = pieces.iter().map(|piece| chain.folder.piece(piece));
    let names = snapshots.flat_map(|it| object_names(chain, it));
    storage.delete(names.chain(pieces).collect()).await
}

/// Readers skip a chain without a head and a finished snapshot, so those go first.
async fn remove_chain(storage: &Storage, chain: &Chain) -> Result<(), Error> {
    tracing::info!(chain = %chain.folder.chain, "removing a chain that has ended");
    let snapshots = chain
        .snapshots
        .iter()
        .flat_map(|it| object_names(chain, it));
    let names = snapshots.chain([chain.folder.head()]);
    storage.delete(names.collect()).await?;
    let pieces = chain.pieces.iter().map(|piece| chain.folder.piece(piece));
    storage.delete(pieces.collect()).await
}

fn object_names(chain: &Chain, snapshot: &StoredSnapshot) -> Vec<String> {
    let name = |role: &Role| chain.folder.snapshot(&snapshot.name, *role);
    snapshot.objects.iter().map(name).collect()
}
