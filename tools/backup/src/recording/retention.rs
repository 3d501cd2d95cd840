//! Removes the objects that no restore within the retention period needs. The decision depends only
//! on the storage contents and treats all chains alike, so any number of backup agents may do this
//! concurrently. Ages are [run times](RunTime).

use std::convert::Infallible;
use std::time::Duration;

use tokio::time::sleep;

use super::Backup;
use super::queue::Queue;
use crate::error::{Error, Problem};
use crate::layout::{self, Chain, Role, StoredSnapshot, dirs};
use crate::storage::Storage;
use crate::time::{RunTime, Time};

/// The bounds of the time between two passes, which is a quarter of the retention.
const INTERVAL_MIN: Duration = Duration::from_secs(1);
const INTERVAL_MAX: Duration = Duration::from_secs(3600);
/// Another backup agent may still be uploading an unfinished snapshot that is younger than this. It
/// has no run time yet, so this is by the wall clock. If that is wrong, the other backup agent
/// misses the parts and takes a new snapshot.
const UPLOAD_GRACE: Duration = Duration::from_secs(24 * 3600);

pub(super) async fn apply(backup: &Backup, queue: &Queue) -> Infallible {
    let retention = backup.options.retention;
    loop {
        let now = queue.run_time();
        if let Err(error) = (Pass { backup, now }).run(queue).await {
            backup.report("apply the retention policy", &error);
        }
        sleep((retention / 4).clamp(INTERVAL_MIN, INTERVAL_MAX)).await;
    }
}

struct Pass<'a> {
    backup: &'a Backup,
    now: RunTime,
}

impl Pass<'_> {
    async fn run(&self, own: &Queue) -> Result<(), Error> {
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
        self.now.since(time) >= self.backup.options.retention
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

    async fn trim(&self, chain: &Chain) -> Result<(), Error> {
        // An unfinished snapshot that precedes a finished one cannot be this agent's current
        // upload.
        let overtaken = chain
            .snapshots
            .iter()
            .rev()
            .skip_while(|it| it.is_unfinished());
        let abandoned = overtaken.filter(|it| it.is_unfinished() && is_abandoned(it.name.received));
        let heads = chain.heads.iter().rev().skip(1);
        let heads = heads.filter(|it| self.is_expired(**it));
        let names = abandoned.flat_map(|it| object_names(chain, it));
        let names = names.chain(heads.map(|it| chain.dir.head(*it)));
        let removed = self.backup.storage.delete(names.collect()).await;
        if let Some(base) = self.base(chain).await? {
            remove_before(self.backup, chain, base).await?;
        }
        removed
    }
}

fn is_abandoned(time: Time) -> bool {
    Time::now().since(time) > UPLOAD_GRACE
}

async fn remove_before(backup: &Backup, chain: &Chain, base: &StoredSnapshot) -> Result<(), Error> {
    let snapshots = chain.snapshots.iter().take_while(|it| it.name != base.name);
    let chunks = &chain.chunks[..chain.chunks.len() - chain.chunks_after(&base.name.mark).len()];
    let names = snapshots.flat_map(|it| object_names(chain, it));
    let names = Vec::from_iter(names.chain(chunks.iter().map(|it| chain.dir.chunk(it))));
    if names.is_empty() || base.has(Role::Oldest) {
        return backup.storage.delete(names).await;
    }
    let revision = base.name.mark.revision;
    tracing::info!(chain = %chain.dir.chain, revision, "removing the objects older than a snapshot");
    let marker = chain.dir.snapshot(&base.name, Role::Oldest);
    let mark = || layout::write_marker(&backup.storage, &marker, &chain.label);
    // A full disk has room for the marker only afterwards. Until then, readers report what is
    // removed as missing.
    let is_marked = mark().await.is_ok();
    backup.storage.delete(names).await?;
    if !is_marked {
        mark().await?;
    }
    Ok(())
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
