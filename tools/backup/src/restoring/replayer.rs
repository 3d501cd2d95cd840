//! Loads a snapshot of a chain and applies the chunks after it. It checks every object, and
//! compares the revision with the source's wherever a batch includes it. A chunk that cannot be
//! used is replaced by one from another backup agent, if there is one. So is a chunk that a running
//! agent has merged since the listing.

use std::collections::{HashMap, HashSet};
use std::io::Write;
use std::path::Path;

use futures::{StreamExt, stream};
use keystead_proto::replication::Batch;
use keystead_server::snapshot::{Replay, ReplayError, RestoreError};
use tempfile::NamedTempFile;

use crate::error::{Error, Problem};
use crate::keys::Identities;
use crate::layout::{self, Chain, Chunk, Entry, Mark, Role, Snapshot};
use crate::listing::Point;
use crate::storage::Storage;
use crate::time::Time;

/// How many objects are read ahead. Most chunks are small, so the storage's latency limits a
/// replay. Each object has about 8 MiB at most.
pub(super) const READS_AT_ONCE: usize = 16;

/// What a command has found while it read one chain.
pub(super) struct Reading<'a> {
    pub storage: &'a Storage,
    pub identities: &'a Identities,
    pub chain: &'a Chain,
    pub scratch: &'a Path,
    pub problems: Vec<Problem>,
    /// The chunks that were intact, and those that were not.
    pub intact: HashSet<Chunk>,
    pub unusable: HashSet<Chunk>,
}

/// Nothing beyond any of these is applied.
#[derive(Clone, Copy)]
pub(super) struct Limit {
    pub revision: i64,
    pub time: Time,
    /// A position in a log.
    pub position: u64,
}

impl Limit {
    pub(super) const NONE: Limit = Limit {
        revision: i64::MAX,
        time: Time(i64::MAX),
        position: u64::MAX,
    };
}

/// Why a replay has stopped.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Ended {
    AtLimit,
    /// No usable chunk continues.
    AtLastChunk,
}

pub(super) struct Replayer {
    pub replay: Replay,
    /// The end of the last chunk that was applied completely.
    pub mark: Mark,
    /// The position in the source's changes. The digest is 0 if it is not known.
    pub position: u64,
    digest: u64,
    /// The last time at which the source is known to have had this state.
    pub current: Time,
    snapshot: Snapshot,
}

impl<'a> Reading<'a> {
    pub(super) fn new(
        storage: &'a Storage,
        identities: &'a Identities,
        chain: &'a Chain,
        scratch: &'a Path,
    ) -> Self {
        Reading {
            storage,
            identities,
            chain,
            scratch,
            problems: Vec::new(),
            intact: HashSet::new(),
            unusable: HashSet::new(),
        }
    }

    /// Notes a problem of the backup, and returns `None` for it. Other errors pass.
    pub(super) fn note<T>(&mut self, result: Result<T, Error>) -> Result<Option<T>, Error> {
        match result {
            Ok(value) => return Ok(Some(value)),
            Err(error) => self.problems.push(error.into_problem()?),
        }
        Ok(None)
    }

    pub(super) async fn load(&self, snapshot: &Snapshot) -> Result<Replayer, Error> {
        let name = |number| self.chain.dir.snapshot(snapshot, Role::Part(number));
        let read = async |number| layout::read(self.storage, self.identities, &name(number)).await;
        let mut parts = stream::iter(1..=snapshot.parts)
            .map(read)
            .buffered(READS_AT_ONCE);
        let mut file = NamedTempFile::new_in(self.scratch).map_err(Error::Temporary)?;
        while let Some(part) = parts.next().await {
            file.write_all(&part?).map_err(Error::Temporary)?;
        }
        let replay = Replay::open(file.path(), self.scratch);
        let replayer = Replayer {
            replay: replay.map_err(|error| replay_error(name(1), error))?,
            mark: snapshot.mark,
            position: snapshot.mark.position,
            digest: 0,
            current: snapshot.mark.time,
            snapshot: *snapshot,
        };
        let checked = replayer.check_revision(snapshot.mark.revision);
        checked.map_err(|fault| fault.of(name(1)))?;
        Ok(replayer)
    }

    /// Applies chunks up to the limit. After an error the replayer must be dropped.
    pub(super) async fn replay(
        &mut self,
        replayer: &mut Replayer,
        limit: Limit,
    ) -> Result<Ended, Error> {
        let (storage, identities, dir) = (self.storage, self.identities, self.chain.dir);
        let (mut replacement, mut missing) = (None::<Chunk>, HashSet::new());
        'path: loop {
            let read = async |chunk| {
                (
                    chunk,
                    layout::read_chunk(storage, identities, &dir.chunk(&chunk)).await,
                )
            };
            let path = match replacement.take() {
                Some(chunk) => [vec![chunk], self.path(chunk.end)].concat(),
                None => self.path(replayer.mark),
            };
            let mut chunks = stream::iter(path).map(read).buffered(READS_AT_ONCE);
            loop {
                if replayer.mark.time >= limit.time || replayer.position >= limit.position {
                    return Ok(Ended::AtLimit);
                }
                let Some((chunk, entries)) = chunks.next().await else {
                    return Ok(Ended::AtLastChunk);
                };
                if let Err(Error::Problem(Problem::Missing(_))) = entries {
                    missing.insert(chunk);
                    replacement = self.replacement(replayer.mark, &missing).await?;
                    if replacement.is_some() {
                        continue 'path;
                    }
                }
                let Some(entries) = self.note(entries)? else {
                    self.unusable.insert(chunk);
                    continue 'path;
                };
                self.intact.insert(chunk);
                for entry in &entries {
                    let applied = replayer.apply(entry, limit);
                    if !applied.map_err(|fault| fault.of(dir.chunk(&chunk)))? {
                        return Ok(Ended::AtLimit);
                    }
                }
                replayer.mark = chunk.end;
            }
        }
    }

    /// The chunk that now leads furthest from `mark`. A merged chunk is stored before its originals
    /// are deleted, so a listing that begins after one was `missing` shows it.
    async fn replacement(
        &self,
        mark: Mark,
        missing: &HashSet<Chunk>,
    ) -> Result<Option<Chunk>, Error> {
        let listed = layout::list_chunks(self.storage, self.chain.dir, Some(mark)).await?;
        let chunks = listed.into_iter().map(|(chunk, _)| chunk);
        let usable = chunks.filter(|it| !missing.contains(it) && !self.unusable.contains(it));
        let continuing = usable.filter(|it| it.continues(&mark));
        Ok(continuing.max_by_key(|it| it.end.order()))
    }

    /// The usable chunks that continue after a mark without a hole. It stays with one backup agent
    /// for as long as it can, because a backup agent reports an etcd's leases only when they differ
    /// from its own last report.
    fn path(&self, mut mark: Mark) -> Vec<Chunk> {
        let is_usable = |chunk: &&Chunk| !self.unusable.contains(chunk);
        let later = |mark: &Mark| self.chain.chunks_after(mark).iter().filter(is_usable);
        let successors: HashMap<_, _> = later(&mark).map(|chunk| (chunk.after, chunk)).collect();
        let mut path = Vec::new();
        loop {
            let overlapping = || later(&mark).find(|chunk| chunk.continues(&mark));
            let Some(chunk) = successors.get(&mark).copied().or_else(overlapping) else {
                return path;
            };
            path.push(*chunk);
            mark = chunk.end;
        }
    }
}

/// Why an intact object cannot be applied.
enum Fault {
    Replay(ReplayError),
    Diverged(String),
}

impl Fault {
    fn of(self, name: String) -> Error {
        match self {
            Fault::Replay(error) => replay_error(name, error),
            Fault::Diverged(reason) => Problem::Diverged { name, reason }.into(),
        }
    }
}

impl Replayer {
    /// The state that was reached, with a time that restores it.
    pub(super) fn point(&self) -> Point {
        Point {
            revision: self.replay.revision(),
            time: self.mark.time.max(self.snapshot.received),
        }
    }

    /// Applies what the entry has after the replayer's position. Returns false at the limit.
    fn apply(&mut self, entry: &Entry, limit: Limit) -> Result<bool, Fault> {
        let (batch, received) = (&entry.batch, Time(entry.received_ms));
        let (after, end) = (batch.after.unwrap_or_default(), keystead_feed::end(batch));
        let place = Mark {
            position: end.position,
            time: received,
            ..self.mark
        };
        self.check_digest(after.position, after.digest)?;
        if place.order() <= self.snapshot.mark.order() {
            return Ok(true);
        }
        if after.position > self.position {
            let (found, own) = (after.position, self.position);
            let reason = format!("it continues at position {found}, and not at {own}");
            return Err(Fault::Diverged(reason));
        }
        if after.position == self.position {
            self.current = self.current.max(Time(entry.not_before_ms).min(limit.time));
        }
        if received > limit.time || !self.apply_changes(batch, limit)? {
            return Ok(false);
        }
        if end.position < self.position {
            // Another backup agent's chunk has led further.
            return Ok(true);
        }
        if self.mark.by_revision {
            self.check_revision(end.position.cast_signed())?;
        } else if end.position == batch.source_position {
            self.check_revision(batch.source_revision)?;
        }
        if end.position >= batch.source_position {
            self.current = self.current.max(received);
        }
        Ok(true)
    }

    fn apply_changes(&mut self, batch: &Batch, limit: Limit) -> Result<bool, Fault> {
        for change in &batch.changes {
            // An etcd's changes may be applied again, and those of its leases keep the position.
            if change.position <= self.position && !self.mark.by_revision {
                self.check_digest(change.position, change.digest)?;
                continue;
            }
            if change.position > limit.position {
                return Ok(false);
            }
            let applied = self
                .replay
                .apply(&change.records, change.format, limit.revision);
            let is_complete = applied.map_err(Fault::Replay)?;
            if self.mark.by_revision {
                self.position = self.replay.revision().cast_unsigned();
            } else if is_complete {
                (self.position, self.digest) = (change.position, change.digest);
            }
            if !is_complete {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn check_digest(&self, position: u64, digest: u64) -> Result<(), Fault> {
        let is_known = position == self.position && digest != 0 && self.digest != 0;
        if is_known && digest != self.digest {
            let reason = format!("its history diverges at position {position}");
            return Err(Fault::Diverged(reason));
        }
        Ok(())
    }

    fn check_revision(&self, expected: i64) -> Result<(), Fault> {
        match self.replay.revision() {
            found if found == expected => Ok(()),
            found => Err(Fault::Diverged(format!(
                "it produces revision {found}, where the source had {expected}"
            ))),
        }
    }
}

/// Distinguishes a damaged backup from a local error, such as a full disk.
pub(super) fn replay_error(name: String, error: ReplayError) -> Error {
    let reason = error.to_string();
    match error {
        ReplayError::Io(error) => Error::Temporary(error),
        ReplayError::Load(RestoreError::File(file)) => {
            let reason = format!("the snapshot file {}", file.problem);
            Problem::Damaged { name, reason }.into()
        }
        ReplayError::Load(error) => Error::Temporary(std::io::Error::other(error)),
        ReplayError::Newer(_) => Problem::Newer { name, reason }.into(),
        ReplayError::Record(_) | ReplayError::Undecodable(_) => {
            Problem::Damaged { name, reason }.into()
        }
        ReplayError::Refused(_) => Problem::Diverged { name, reason }.into(),
    }
}
