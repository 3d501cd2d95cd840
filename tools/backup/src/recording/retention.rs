//! Removes the objects that no restore within the retention period needs, each after a grace period
//! for copies of the backup (`layout/copies.rs`). The decision depends only on listings and treats
//! all chains alike, so any number of backup agents may do this concurrently. Ages are
//! [run times](RunTime).

use std::collections::HashSet;
use std::convert::Infallible;
use std::time::Duration;

use tokio::time::sleep;

use super::queue::Queue;
use super::{Backup, period};
use crate::error::{Error, Problem};
use crate::layout::{self, Chain, Chunk, GRACE, Role, StoredSnapshot, dirs};
use crate::storage::Storage;
use crate::time::{RunTime, Time};

/// The grace period is at most a quarter of the retention period, but at least this.
const SHORTEST_GRACE: Duration = Duration::from_secs(1);
/// Another backup agent may still be uploading an unfinished snapshot that is younger than this. It
/// has no run time yet, so this is by the wall clock. If that is wrong, the other backup agent
/// misses the parts and takes a new snapshot.
const UPLOAD_GRACE: Duration = Duration::from_secs(24 * 3600);
/// A pass leaves the later merges alone after this many whose originals cannot be deleted. They come
/// in the order of their age, so a bucket that locks objects for a time would refuse all the rest.
const MAX_REFUSED_MERGES: usize = 4;

pub(super) async fn apply(backup: &Backup, queue: &Queue) -> Infallible {
    let mut merged = HashSet::new();
    loop {
        let refreshed = period::refresh(backup).await;
        let period = backup.period.get();
        let grace = (period / 4).clamp(SHORTEST_GRACE, GRACE);
        let mut pass = Pass {
            backup,
            now: queue.run_time(),
            period,
            grace,
            merged_earlier: merged,
            merged: HashSet::new(),
        };
        let applied = match refreshed {
            Ok(()) => pass.run(queue).await,
            unknown => unknown,
        };
        if let Err(error) = applied {
            backup.report("apply the retention policy", &error);
        }
        merged = pass.merged;
        sleep(grace).await;
    }
}

struct Pass<'a> {
    backup: &'a Backup,
    now: RunTime,
    period: Duration,
    /// It is also the pause between two passes.
    grace: Duration,
    /// The merged chunks that the previous pass has found beside their originals.
    merged_earlier: HashSet<Chunk>,
    /// The same for this pass.
    merged: HashSet<Chunk>,
}

impl Pass<'_> {
    async fn run(&mut self, own: &Queue) -> Result<(), Error> {
        let storage = &self.backup.storage;
        let mut chains = Vec::new();
        for dir in dirs(storage).await? {
            storage.remove_drafts(&dir.to_string()).await?;
            chains.push(Chain::list(storage, dir).await?);
        }
        // Keep an ended chain until a later one covers the whole retention period.
        let covers = |chain: &&Chain| chain.kept_snapshots().iter().any(|it| self.is_base(it));
        let covered = chains.iter().filter(covers).map(Chain::rank).max();
        let mut result = Ok(());
        for chain in &chains {
            let is_old = match chain.has_begun() {
                true => self.is_expired(chain.last_run_time()) && Some(chain.rank()) < covered,
                false => is_abandoned(chain.last_time()),
            };
            result = result.and(match is_old && chain.dir != own.dir {
                true => remove_chain(storage, chain).await,
                false => self.trim(chain).await,
            });
        }
        result
    }

    fn is_expired(&self, time: RunTime) -> bool {
        self.now.since(time) >= self.period
    }

    /// Whether all states within the retention come after the snapshot.
    fn is_base(&self, snapshot: &StoredSnapshot) -> bool {
        snapshot.is_complete() && snapshot.stored_at().is_some_and(|it| self.is_expired(it))
    }

    /// The newest snapshot from before the retention period. It is verified before earlier ones are
    /// deleted.
    async fn base<'a>(&self, chain: &'a Chain) -> Result<Option<&'a StoredSnapshot>, Error> {
        for (index, snapshot) in chain.kept_snapshots().iter().enumerate().rev() {
            if self.is_base(snapshot) && (index == 0 || self.is_intact(chain, snapshot).await?) {
                return Ok(Some(snapshot));
            }
        }
        Ok(None)
    }

    async fn is_intact(&self, chain: &Chain, snapshot: &StoredSnapshot) -> Result<bool, Error> {
        for number in 1..=snapshot.name.parts {
            let name = chain.dir.snapshot(&snapshot.name, Role::Part(number));
            match layout::check(&self.backup.storage, &name).await {
                Ok(()) => {}
                // Another agent has already removed it as expired.
                Err(Error::Problem(Problem::Missing(_))) => return Ok(false),
                Err(error @ Error::Problem(_)) => {
                    self.backup
                        .report("remove the objects older than a snapshot", &error);
                    return Ok(false);
                }
                Err(error) => return Err(error),
            }
        }
        Ok(true)
    }

    async fn trim(&mut self, chain: &Chain) -> Result<(), Error> {
        // An unfinished snapshot that precedes a finished one cannot be this agent's current
        // upload.
        let overtaken = chain
            .snapshots
            .iter()
            .rev()
            .skip_while(|it| it.is_unfinished());
        let abandoned = overtaken.filter(|it| it.is_unfinished() && is_abandoned(it.name.received));
        let names = abandoned.flat_map(|it| object_names(chain, it));
        let removed = self.backup.storage.delete(names.collect()).await;
        if let Err(error) = self.remove_superseded(chain).await {
            // A bucket may lock its objects for a time.
            tracing::debug!(%error, "cannot remove superseded objects");
        }
        let expired = self.remove_expired(chain).await;
        if let Some(base) = self.base(chain).await? {
            expire_before(self.backup, chain, base).await?;
        }
        removed.and(expired)
    }

    /// Removes old heads, and the originals of merged chunks.
    async fn remove_superseded(&mut self, chain: &Chain) -> Result<(), Error> {
        let (storage, dir, mut merges) = (&self.backup.storage, chain.dir, chain.merges());
        self.merged.extend(merges.iter().map(|it| it.0));
        merges.retain(|it| self.merged_earlier.contains(&it.0));

        let heads = chain.superseded_heads(self.grace);
        // No listing has the head of format 1.
        let unlisted = heads.first().map(|_| RunTime(0));
        let heads = heads.iter().chain(&unlisted).map(|it| dir.head(*it));
        let mut result = storage.delete(heads.collect()).await;

        let mut refused = 0;
        for (merged, originals) in merges {
            match layout::check(storage, &dir.chunk(&merged)).await {
                Ok(()) => {
                    let names = originals.iter().map(|it| dir.chunk(it));
                    let deleted = storage.delete(names.collect()).await;
                    refused += usize::from(deleted.is_err());
                    result = result.and(deleted);
                }
                // Another agent has removed it.
                Err(Error::Problem(Problem::Missing(_))) => {}
                Err(error) => self
                    .backup
                    .report("remove the originals of a merged chunk", &error),
            }
            if refused == MAX_REFUSED_MERGES {
                break;
            }
        }
        result
    }

    /// A snapshot is marked within one pause after it has expired, and the grace period follows.
    async fn remove_expired(&self, chain: &Chain) -> Result<(), Error> {
        let is_due = |stored: RunTime| self.is_expired(stored.after(2 * self.grace));
        let mut marked = chain.snapshots.iter().filter(|it| it.has(Role::Oldest));
        match marked.rfind(|it| it.stored_at().is_some_and(is_due)) {
            Some(base) => self.backup.storage.delete(names_before(chain, base)).await,
            None => Ok(()),
        }
    }
}

fn is_abandoned(time: Time) -> bool {
    Time::now().since(time) > UPLOAD_GRACE
}

/// Makes readers ignore the objects before `base`.
async fn expire_before(backup: &Backup, chain: &Chain, base: &StoredSnapshot) -> Result<(), Error> {
    let names = names_before(chain, base);
    if names.is_empty() || base.has(Role::Oldest) {
        return Ok(());
    }
    let revision = base.name.mark.revision;
    tracing::info!(chain = %chain.dir.chain, revision, "removing the objects older than a snapshot");
    let marker = chain.dir.snapshot(&base.name, Role::Oldest);
    let mark = || layout::write_marker(&backup.storage, &marker, &chain.label);
    // A full disk has room for the marker only afterwards. Until then, readers report what is
    // removed as missing.
    if mark().await.is_err() {
        backup.storage.delete(names).await?;
        mark().await?;
    }
    Ok(())
}

fn names_before(chain: &Chain, base: &StoredSnapshot) -> Vec<String> {
    let snapshots = chain.snapshots.iter().take_while(|it| it.name != base.name);
    let chunks = &chain.chunks[..chain.chunks.len() - chain.chunks_after(&base.name.mark).len()];
    let names = snapshots.flat_map(|it| object_names(chain, it));
    names
        .chain(chunks.iter().map(|it| chain.dir.chunk(it)))
        .collect()
}

/// Readers skip a chain without a head and a finished snapshot, so those go first.
async fn remove_chain(storage: &Storage, chain: &Chain) -> Result<(), Error> {
    tracing::info!(chain = %chain.dir.chain, "removing a chain that has ended");
    let snapshots = chain.snapshots.iter();
    let names = snapshots.flat_map(|it| object_names(chain, it));
    let heads = [RunTime(0)].into_iter().chain(chain.heads.iter().copied());
    let names = names.chain(heads.map(|it| chain.dir.head(it)));
    storage.delete(names.collect()).await?;
    let chunks = chain.chunks.iter().map(|chunk| chain.dir.chunk(chunk));
    storage.delete(chunks.collect()).await
}

fn object_names(chain: &Chain, snapshot: &StoredSnapshot) -> Vec<String> {
    let name = |role: &Role| chain.dir.snapshot(&snapshot.name, *role);
    snapshot.objects.iter().map(name).collect()
}
