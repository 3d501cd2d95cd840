//! Writes a snapshot file with a past state of the source: `keystead backup restore`.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use keystead_atomic_file::{Draft, PRIVATE};
use keystead_server::snapshot::{Origin, Replay, ReplayError};

use super::on_thread;
use super::replayer::{Ended, Limit, Reading, Replayer};
use super::target::{Choice, Target};
use crate::error::{Error, Problem};
use crate::keys::Identities;
use crate::layout::{Chain, ChainId};
use crate::listing::{Listing, Span, chains, inventory};
use crate::storage::Storage;
use crate::time::Time;

/// A state counts as that at a time if the source is known to have had it at most this much earlier.
const TIME_TOLERANCE: Duration = Duration::from_secs(5);
/// An agent that has not seen its source for this long adds nothing. An idle one writes a head
/// every minute.
const AGENT_SILENCE: Duration = Duration::from_secs(120);

/// What to restore, and where.
#[derive(Clone)]
pub struct Request {
    /// The state.
    pub target: Target,
    /// The only chain to look at.
    pub chain: Option<ChainId>,
    /// The keys for an encrypted backup.
    pub identities: Identities,
    /// The snapshot file to write. It appears when it is complete, and only its owner can read it.
    pub file: PathBuf,
    /// A private directory with free space for twice the data size.
    pub scratch: PathBuf,
}

/// The state in a restored file.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Restored {
    /// Its revision.
    pub revision: i64,
    /// The number of its keys.
    pub keys: u64,
    /// The latest time, up to the requested one, at which the source is known to have had this
    /// state.
    pub time: Time,
    /// The chain that had it.
    pub chain: ChainId,
    /// Whether it is the last revision of a chain that an agent is recording. Its leases and users
    /// may then still change.
    pub may_change: bool,
    /// If the newest state was wanted, the last span with a higher revision, as after a
    /// point-in-time recovery.
    pub higher: Option<Span>,
    /// What is missing or damaged in the chain, as far as the restore has seen. None of it was
    /// needed for the keys.
    pub problems: Vec<Problem>,
    /// As in [`Listing::uncopied`].
    pub uncopied: Option<Problem>,
}

/// Replays a backup up to a state, and writes that as a snapshot file.
///
/// # Errors
/// [`Error::Unavailable`] lists the missing or damaged chunks, and the nearest state that can be
/// restored. After every error there is no file.
pub async fn restore(storage: &Storage, request: Request) -> Result<Restored, Error> {
    let storage = storage.clone();
    on_thread(move || async move { write_file(&storage, &request).await }).await
}

async fn write_file(storage: &Storage, request: &Request) -> Result<Restored, Error> {
    let (target, path) = (request.target, &request.file);
    let unwritable = |error| Error::Output(path.clone(), error);
    // Fails before the long work.
    draft(path).map_err(unwritable)?;
    let inventory = inventory(storage).await?;
    let chains = inventory.chains;
    if let (Target::Newest, None, Some(lost), Some(usable)) = (
        target,
        request.chain,
        inventory.lost_newest.first(),
        chains.last(),
    ) {
        let usable = usable.dir.chain;
        return Err(target.unavailable(format!(
            "{lost}; --chain {usable} restores the state before those changes"
        )));
    }
    let ends = Listing::of(&chains)
        .spans
        .into_iter()
        .map(|it| it.last.revision);
    let highest_revision = ends.max().unwrap_or(0);
    let chains = select(chains, target, request.chain)?;
    let choice = target.choose(&chains)?;
    let mut reading = Reading::new(storage, &request.identities, choice.chain, &request.scratch);
    let replayer = replay(&mut reading, &choice, target).await?;
    let time = replayer.current;
    let origin = Origin {
        timeline: choice.chain.timeline(),
        revision: replayer.replay.revision(),
        // A chunk that was merged meanwhile may lead further than the listing.
        highest_revision: highest_revision.max(replayer.replay.revision()),
    };
    let saved = save(replayer.replay, origin, path).map_err(unwritable)?;
    let mut problems = choice.chain.problems();
    problems.append(&mut reading.problems);
    let others = if target == Target::Newest {
        &chains[..]
    } else {
        &[]
    };
    let spans = Listing::of(others).spans;
    let higher = spans.iter().rfind(|it| it.last.revision > saved.revision);
    let is_recorded =
        choice.chain.is_running && Time::now().since(choice.span.last.time) < AGENT_SILENCE;
    Ok(Restored {
        revision: saved.revision,
        keys: saved.keys,
        time,
        chain: choice.span.chain,
        may_change: is_recorded && saved.revision >= choice.span.last.revision,
        higher: higher.copied(),
        problems,
        uncopied: choice.chain.uncopied.clone(),
    })
}

/// All chains, or the only one that is wanted.
pub(super) async fn chains_for(
    storage: &Storage,
    target: Target,
    only: Option<ChainId>,
) -> Result<Vec<Chain>, Error> {
    select(chains(storage).await?, target, only)
}

fn select(
    mut chains: Vec<Chain>,
    target: Target,
    only: Option<ChainId>,
) -> Result<Vec<Chain>, Error> {
    if let Some(id) = only {
        chains.retain(|chain| chain.dir.chain == id);
        if chains.is_empty() {
            return Err(target.unavailable(format!("the backup has no chain {id}")));
        }
    }
    Ok(chains)
}

pub(super) async fn replay(
    reading: &mut Reading<'_>,
    choice: &Choice<'_>,
    target: Target,
) -> Result<Replayer, Error> {
    let unavailable = |reading: &Reading, last: String| {
        let problems = reading.problems.iter().map(ToString::to_string);
        target.unavailable(Vec::from_iter(problems.chain([last])).join("; "))
    };
    let mut loaded = None;
    let snapshots = choice.run.snapshots.iter().rev();
    for snapshot in snapshots.filter(|it| target.allows(it)) {
        let replayer = reading.load(snapshot).await;
        loaded = reading.note(replayer)?;
        if loaded.is_some() {
            break;
        }
    }
    let no_snapshot = || unavailable(reading, "there is no earlier snapshot".to_owned());
    let mut replayer = loaded.ok_or_else(no_snapshot)?;
    let mut limit = Limit::NONE;
    match target {
        Target::Newest => {}
        Target::Revision(revision) => limit.revision = revision,
        Target::Time(time) => limit.time = time,
    }
    let ended = reading.replay(&mut replayer, limit).await?;
    let has_all = ended == Ended::AtLastChunk && replayer.mark.order() >= choice.run.to.order();
    if has_all {
        replayer.current = replayer.current.max(choice.run.until.min(limit.time));
    }
    let is_reached = match target {
        Target::Revision(revision) => replayer.replay.revision() == revision,
        Target::Time(time) if time <= replayer.point().time => true,
        Target::Newest | Target::Time(_) => ended == Ended::AtLimit || has_all,
    };
    if !is_reached {
        let last = format!("the last state before that is {}", replayer.point());
        return Err(unavailable(reading, last));
    }
    // Changes that were made while no agent was running carry the time at which they were read.
    if let Target::Time(time) = target
        && time.since(replayer.current) > TIME_TOLERANCE
    {
        let (revision, known) = (replayer.replay.revision(), replayer.current);
        return Err(target.unavailable(format!(
            "the backup agent was behind the cluster then, so the times of the changes after {known} are unknown; \
             specify revision {revision} for the state before them, or a later revision"
        )));
    }
    Ok(replayer)
}

/// A private file beside `path`, which must not exist.
fn draft(path: &Path) -> io::Result<Draft> {
    if path.symlink_metadata().is_ok() {
        return Err(io::Error::new(io::ErrorKind::AlreadyExists, "it exists"));
    }
    Draft::new(path, PRIVATE)
}

fn save(
    replay: Replay,
    origin: Origin,
    path: &Path,
) -> io::Result<keystead_server::snapshot::Restored> {
    let draft = draft(path)?;
    let saved = replay
        .save(origin, &mut draft.file())
        .map_err(|error| match error {
            ReplayError::Io(error) => error,
            other => io::Error::other(other),
        })?;
    draft.sync()?.commit_new()?;
    Ok(saved)
}
