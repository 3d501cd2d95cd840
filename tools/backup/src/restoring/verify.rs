//! Verifies a backup: `keystead backup verify`. It reads every object, replays every span, and
//! compares the result with each later snapshot, which the source produced independently.
//!
//! The listing is the checklist: each snapshot and chunk in it must be read, and each span must be
//! replayed to its end. An object may be missing only if a second listing shows why.

use std::collections::HashSet;
use std::path::{Path, PathBuf};

use futures::{StreamExt, stream};
use keystead_checklist::{Checklist, Outcome};

use super::on_thread;
use super::removals::Removals;
use super::replayer::{Limit, READS_AT_ONCE, Reading, Replayer, replay_error};
use crate::error::{Error, Problem};
use crate::keys::Identities;
use crate::layout::{self, Chain, Role, Run, Snapshot};
use crate::listing::{Listing, inventory};
use crate::storage::Storage;

/// How often a backup is listed and read, if its agent removes all of it meanwhile. That takes a
/// retention period that is shorter than the verification.
const ATTEMPTS: usize = 3;

/// What a verification has found.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Verified {
    /// The spans, and all problems.
    pub listing: Listing,
    /// The objects and spans of the listing. If all are confirmed and there is no problem, every
    /// state of the spans can be restored.
    pub checklist: Checklist<String>,
    /// The number of intact snapshots.
    pub snapshots: usize,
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
    on_thread(move || async move {
        let mut verified = verify_chains(&storage, &identities, &scratch).await?;
        for _ in 1..ATTEMPTS {
            if !verified.listing.problems.is_empty() || verified.checklist.verdict().is_ok() {
                break;
            }
            verified = verify_chains(&storage, &identities, &scratch).await?;
        }
        Ok(verified)
    })
    .await
}

async fn verify_chains(
    storage: &Storage,
    identities: &Identities,
    scratch: &Path,
) -> Result<Verified, Error> {
    let inventory = inventory(storage).await?;
    let chains = &inventory.chains;
    let mut verified = Verified {
        listing: Listing::of_all(&inventory),
        checklist: Checklist::of(chains.iter().flat_map(items)),
        snapshots: 0,
        chunks: 0,
    };
    for (index, chain) in chains.iter().enumerate() {
        let mut reading = Reading::new(storage, identities, chain, scratch);
        for run in chain.runs() {
            replay(&mut reading, &run, &mut verified).await?;
        }
        read_the_rest(&mut reading).await?;
        let is_newest = index + 1 == chains.len();
        account_for_removals(&mut reading, is_newest, &mut verified.checklist).await?;
        for chunk in &reading.intact {
            let name = chain.dir.chunk(chunk);
            verified.checklist.record(name, Outcome::Confirmed);
        }
        verified.chunks += reading.intact.len();
        verified.listing.problems.append(&mut reading.problems);
    }
    Ok(verified)
}

/// The names of a chain's chunks, snapshots and spans.
fn items(chain: &Chain) -> Vec<String> {
    let mut items = Vec::from_iter(chain.kept_chunks().iter().map(|it| chain.dir.chunk(it)));
    for run in chain.runs().iter().filter(|it| !it.snapshots.is_empty()) {
        items.extend(run.snapshots.iter().map(|it| snapshot_item(chain, it)));
        items.push(span_item(chain, run));
    }
    items
}

fn snapshot_item(chain: &Chain, snapshot: &Snapshot) -> String {
    format!("{}/{snapshot}", chain.dir.snapshots())
}

fn span_item(chain: &Chain, run: &Run) -> String {
    let (id, revision) = (chain.dir.chain, run.revision);
    format!("the replay of chain {id} up to revision {revision}")
}

async fn replay(
    reading: &mut Reading<'_>,
    run: &Run,
    verified: &mut Verified,
) -> Result<(), Error> {
    let (chain, mut replaying) = (reading.chain, None);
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
            let compared = compare(chain, snapshot, &mut replayed, &mut loaded);
            reading.note(compared)?;
        }
        let item = snapshot_item(chain, snapshot);
        verified.checklist.record(item, Outcome::Confirmed);
        verified.snapshots += 1;
        replaying = Some(loaded);
    }
    let replayed = replay_to(reading, replaying, Limit::NONE).await?;
    if replayed.is_some_and(|it| it.mark.position >= run.to.position) {
        let item = span_item(chain, run);
        verified.checklist.record(item, Outcome::Confirmed);
    }
    Ok(())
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

/// Excuses the missing objects that a running backup agent has removed since the listing. All
/// others stay problems.
async fn account_for_removals(
    reading: &mut Reading<'_>,
    is_newest: bool,
    checklist: &mut Checklist<String>,
) -> Result<(), Error> {
    let is_missing = |it: &Problem| matches!(it, Problem::Missing(_));
    if !reading.problems.iter().any(is_missing) {
        return Ok(());
    }
    let (storage, identities, chain) = (reading.storage, reading.identities, reading.chain);
    let removals = Removals::since(storage, chain).await?;
    let expired = || Outcome::Excused("it expired during the verification".to_owned());
    let mut removed = HashSet::new();

    for run in chain.runs().iter().filter(|it| !it.snapshots.is_empty()) {
        for snapshot in run.snapshots.iter().filter(|it| removals.has_expired(it)) {
            let parts = (1..=snapshot.parts).map(Role::Part);
            removed.extend(parts.map(|part| chain.dir.snapshot(snapshot, part)));
            checklist.record(snapshot_item(chain, snapshot), expired());
        }
        // The newest state is the one that a restore takes, so nothing excuses it.
        if !is_newest && run.snapshots.iter().all(|it| removals.has_expired(it)) {
            checklist.record(span_item(chain, run), expired());
        }
    }
    let mut unread = chain.kept_chunks().to_vec();
    unread.retain(|chunk| !reading.intact.contains(chunk));
    for chunk in unread {
        let name = chain.dir.chunk(&chunk);
        if removals.has_expired_chunk(&chunk) {
            checklist.record(name.clone(), expired());
        } else if let Some(merged) = removals.merged_into(&chunk) {
            if !reading.intact.contains(&merged) {
                let read = layout::read_chunk(storage, identities, &chain.dir.chunk(&merged)).await;
                if reading.note(read)?.is_none() {
                    continue;
                }
                reading.intact.insert(merged);
            }
            checklist.record(name.clone(), Outcome::Confirmed);
        } else {
            continue;
        }
        removed.insert(name);
    }

    let is_explained =
        |it: &Problem| matches!(it, Problem::Missing(name) if removed.contains(name));
    reading.problems.retain(|it| !is_explained(it));
    Ok(())
}
