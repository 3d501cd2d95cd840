//! Verifies a backup: `keystead backup verify`. It reads every object, replays every span, and
//! compares the result with each later snapshot, which the source produced independently.

use std::path::{Path, PathBuf};

use futures::{StreamExt, stream};

use super::on_thread;
use super::replayer::{Limit, READS_AT_ONCE, Reading, Replayer, replay_error};
use crate::error::{Error, Problem};
use crate::keys::Identities;
use crate::layout::{self, Chain, Role, Run, Snapshot};
use crate::listing::{Listing, chains};
use crate::storage::Storage;

/// What a verification has found.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Verified {
    /// The spans, and all problems. Without a problem, every state of the spans can be restored.
    pub listing: Listing,
    /// The number of intact chunks.
    pub chunks: usize,
}

/// Reads and replays a whole backup. `scratch` is a private directory with free space for three
/// times the data size.
///
/// # Errors
/// [`Error::Empty`], [`Error::NoIdentity`], [`Error::Storage`] and [`Error::Temporary`]. Problems
/// of the backup are in the result.
pub async fn verify(
    storage: &Storage,
    identities: Identities,
    scratch: PathBuf,
) -> Result<Verified, Error> {
    let storage = storage.clone();
    on_thread(move || async move { verify_chains(&storage, &identities, &scratch).await }).await
}

async fn verify_chains(
    storage: &Storage,
    identities: &Identities,
    scratch: &Path,
) -> Result<Verified, Error> {
    let chains = chains(storage).await?;
    let (mut listing, mut chunks) = (Listing::of(&chains), 0);
    for chain in &chains {
        let mut reading = Reading::new(storage, identities, chain, scratch);
        for run in chain.runs() {
            replay(&mut reading, &run).await?;
        }
        read_the_rest(&mut reading).await?;
        forget_what_has_expired(&mut reading).await?;
        chunks += reading.intact.len();
        listing.problems.append(&mut reading.problems);
    }
    Ok(Verified { listing, chunks })
}

async fn replay(reading: &mut Reading<'_>, run: &Run) -> Result<(), Error> {
    let mut replaying = None;
    for snapshot in &run.snapshots {
        let mut limit = Limit::NONE;
        match snapshot.mark.by_revision {
            true => limit.revision = snapshot.mark.revision,
            false => limit.position = snapshot.mark.position,
        }
        replaying = replay_to(reading, replaying, limit).await?;
        let loaded = reading.load(snapshot).await;
        let Some(mut loaded) = reading.note(loaded)? else {
            continue;
        };
        if let Some(mut replayed) = replaying.filter(|it| it.position >= snapshot.mark.position) {
            let compared = compare(reading.chain, snapshot, &mut replayed, &mut loaded);
            reading.note(compared)?;
        }
        replaying = Some(loaded);
    }
    replay_to(reading, replaying, Limit::NONE).await.map(drop)
}

/// Returns the replayer, unless it has failed.
async fn replay_to(
    reading: &mut Reading<'_>,
    replayer: Option<Replayer>,
    limit: Limit,
) -> Result<Option<Replayer>, Error> {
    let Some(mut replayer) = replayer else {
        return Ok(None);
    };
    let ended = reading.replay(&mut replayer, limit).await;
    Ok(reading.note(ended)?.map(|_| replayer))
}

fn compare(
    chain: &Chain,
    snapshot: &Snapshot,
    replayed: &mut Replayer,
    loaded: &mut Replayer,
) -> Result<(), Error> {
    let name = chain.dir.snapshot(snapshot, Role::Part(1));
    let [ours, theirs] = [replayed, loaded].map(|replayer| {
        let contents = replayer.replay.contents();
        contents.map_err(|error| replay_error(name.clone(), error))
    });
    let (ours, theirs) = (ours?, theirs?);
    // An etcd's leases and compactions are polled, so they have no exact place among its revisions.
    let is_exact = !snapshot.mark.by_revision;
    let is_comparable = is_exact || ours.hash.compact_revision == theirs.hash.compact_revision;
    let reason = if is_comparable && ours.hash != theirs.hash {
        format!(
            "it has {:?}, but replaying the changes produces {:?}",
            theirs.hash, ours.hash
        )
    } else if is_exact && ours.tables != theirs.tables {
        "its leases, users, roles or alarms differ".to_owned()
    } else {
        return Ok(());
    };
    Err(Problem::Diverged { name, reason }.into())
}

/// Checks the chunks that no replay has needed.
async fn read_the_rest(reading: &mut Reading<'_>) -> Result<(), Error> {
    let (storage, identities, dir) = (reading.storage, reading.identities, reading.chain.dir);
    let mut rest = reading.chain.kept_chunks().to_vec();
    rest.retain(|chunk| !reading.intact.contains(chunk) && !reading.unusable.contains(chunk));
    let read = async |chunk| {
        (
            chunk,
            layout::read_chunk(storage, identities, &dir.chunk(&chunk)).await,
        )
    };
    let mut rest = stream::iter(rest).map(read).buffered(READS_AT_ONCE);
    while let Some((chunk, entries)) = rest.next().await {
        if reading.note(entries)?.is_some() {
            reading.intact.insert(chunk);
        }
    }
    Ok(())
}

/// A running backup agent may have removed an object since it was listed. A new listing shows what
/// is really missing.
async fn forget_what_has_expired(reading: &mut Reading<'_>) -> Result<(), Error> {
    let listed = reading.problems.len();
    reading
        .problems
        .retain(|it| !matches!(it, Problem::Missing(_)));
    if reading.problems.len() < listed {
        let known = reading.chain.problems();
        let now = Chain::list(reading.storage, reading.chain.dir).await?;
        let new = now.problems().into_iter().filter(|it| !known.contains(it));
        reading.problems.extend(new);
    }
    Ok(())
}
