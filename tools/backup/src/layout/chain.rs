//! Lists the objects of a chain.

use std::collections::{HashMap, HashSet};

use keystead_proto::internal::Timeline;

use super::head::{Head, Label, read_heads, read_label};
use super::names::{ChainDir, ChainId, Chunk, Mark, Role, Snapshot};
use crate::error::{Error, Problem};
use crate::storage::Storage;
use crate::time::{RunTime, Time};

/// The stored objects of a chain.
pub(crate) struct Chain {
    pub dir: ChainDir,
    /// The last one.
    pub head: Result<Head, Problem>,
    /// Whether the last head says that its agent continues.
    pub is_running: bool,
    /// When its heads were written, in order.
    pub heads: Vec<RunTime>,
    pub label: Label,
    /// Sorted by end position.
    pub chunks: Vec<Chunk>,
    /// In the order of their marks.
    pub snapshots: Vec<StoredSnapshot>,
    /// The size of all chunks and snapshots.
    pub size_bytes: u64,
    /// The missing last changes that [`Chain::allow_for_copy`] has accepted.
    pub uncopied: Option<Problem>,
}

/// The objects of a snapshot that exist.
pub(crate) struct StoredSnapshot {
    pub name: Snapshot,
    pub objects: Vec<Role>,
}

impl StoredSnapshot {
    pub(crate) fn has(&self, role: Role) -> bool {
        self.objects.contains(&role)
    }

    pub(crate) fn stored_at(&self) -> Option<RunTime> {
        self.objects.iter().find_map(|role| match role {
            Role::Stored(at) => Some(*at),
            _ => None,
        })
    }

    pub(crate) fn missing_parts(&self) -> impl Iterator<Item = Role> {
        let parts = (1..=self.name.parts).map(Role::Part);
        parts.filter(|part| !self.has(*part))
    }

    pub(crate) fn is_complete(&self) -> bool {
        self.missing_parts().next().is_none()
    }

    /// Whether its upload is running, or was interrupted.
    pub(crate) fn is_unfinished(&self) -> bool {
        self.stored_at().is_none() && !self.has(Role::Oldest) && !self.is_complete()
    }
}

impl Chain {
    /// Lists a chain once. It reads the head first and the retention markers last, so that expired
    /// objects do not look like missing ones. See also [`Chain::list`].
    ///
    /// # Errors
    /// [`Error::Storage`], and [`Problem::Newer`] for the head: the chain may then have objects
    /// that this release overlooks.
    pub(super) async fn list_once(storage: &Storage, dir: ChainDir) -> Result<Chain, Error> {
        let mut chain = Chain::of_heads(storage, dir).await?;
        chain.add_chunks(storage, None).await?;
        chain.add_snapshots(storage).await?;
        chain.recover_label(storage).await?;
        Ok(chain)
    }

    /// The timeline from which a cluster descends that is restored from this chain. For a source
    /// without timelines, such as etcd, it identifies the chain itself.
    pub(crate) fn timeline(&self) -> Timeline {
        let recorded = self.label.timeline.clone().filter(|it| it.id != 0);
        recorded.unwrap_or_else(|| Timeline {
            id: self.dir.cluster ^ u64::from(self.dir.chain.0),
            ..Timeline::default()
        })
    }

    /// Like [`Chain::list`], without the chunks.
    pub(crate) async fn outline(storage: &Storage, dir: ChainDir) -> Result<Chain, Error> {
        let mut chain = Chain::of_heads(storage, dir).await?;
        chain.add_snapshots(storage).await?;
        chain.recover_label(storage).await?;
        Ok(chain)
    }

    /// Lists the snapshots, and the chunks between the last one and `head`.
    pub(super) async fn list_end_once(
        storage: &Storage,
        dir: ChainDir,
        head: Head,
    ) -> Result<Chain, Error> {
        let mut chain = Chain::new(dir, Ok(head));
        chain.add_snapshots(storage).await?;
        if let Some(last) = chain.last_snapshot() {
            chain.add_chunks(storage, Some((last, head.mark))).await?;
        }
        Ok(chain)
    }

    fn new(dir: ChainDir, head: Result<Head, Problem>) -> Chain {
        Chain {
            dir,
            head,
            is_running: false,
            heads: Vec::new(),
            label: Label::default(),
            chunks: Vec::new(),
            snapshots: Vec::new(),
            size_bytes: 0,
            uncopied: None,
        }
    }

    async fn of_heads(storage: &Storage, dir: ChainDir) -> Result<Chain, Error> {
        let (heads, last) = read_heads(storage, dir).await?;
        let is_running = last.as_ref().is_ok_and(|it| it.is_running);
        let (head, label) = match last {
            Ok(last) => (Ok(last.head), last.label),
            Err(problem) => (Err(problem), Label::default()),
        };
        Ok(Chain {
            is_running,
            heads,
            label,
            ..Chain::new(dir, head)
        })
    }

    /// Adds the chunks that are not known yet: all, or those with changes between two marks.
    pub(super) async fn add_chunks(
        &mut self,
        storage: &Storage,
        between: Option<(Mark, Mark)>,
    ) -> Result<(), Error> {
        let (from, to) = between.unzip();
        let known: HashSet<_> = self.chunks.iter().copied().collect();
        for (chunk, bytes) in list_chunks(storage, self.dir, from).await? {
            if to.is_none_or(|it| chunk.after.order() < it.order()) && !known.contains(&chunk) {
                self.chunks.push(chunk);
                self.size_bytes += bytes;
            }
        }
        self.chunks
            .sort_by_key(|it| (it.end.order(), it.end.time, it.after.order()));
        Ok(())
    }

    async fn add_snapshots(&mut self, storage: &Storage) -> Result<(), Error> {
        let (snapshots, mut objects) = (self.dir.snapshots(), HashMap::<_, Vec<_>>::new());
        let add = |name: &str, bytes| {
            if let Some((snapshot, role)) = Snapshot::parse(name) {
                objects.entry(snapshot).or_default().push(role);
                self.size_bytes += bytes;
            }
        };
        storage.list(&snapshots, None, add).await?;
        let stored = |(name, objects)| StoredSnapshot { name, objects };
        self.snapshots = objects.into_iter().map(stored).collect();
        self.snapshots
            .sort_by_key(|it| (it.name.mark.order(), it.name.received));
        Ok(())
    }

    /// Each snapshot has a copy of the label, so that the loss of a head does not change the order
    /// of the chains.
    async fn recover_label(&mut self, storage: &Storage) -> Result<(), Error> {
        let markers = self.snapshots.iter().rev().filter_map(|it| {
            let role = Role::Stored(it.stored_at()?);
            Some(self.dir.snapshot(&it.name, role))
        });
        for name in Vec::from_iter(markers.take_while(|_| self.head.is_err())) {
            match read_label(storage, &name).await {
                Ok(label) => {
                    self.label = label;
                    break;
                }
                Err(error) => drop(error.into_problem()?),
            }
        }
        Ok(())
    }

    /// Sorts chains in the order in which they began. Chains of format 1 have no counter, so they
    /// sort by time.
    pub(crate) fn rank(&self) -> (u64, Time, ChainId) {
        match self.label.generation {
            0 => (0, self.last_time(), self.dir.chain),
            generation => (generation, Time::default(), self.dir.chain),
        }
    }

    /// When a backup agent last worked on the chain.
    pub(crate) fn last_run_time(&self) -> RunTime {
        let snapshots = self.snapshots.iter().filter_map(StoredSnapshot::stored_at);
        let all = snapshots.chain(self.heads.last().copied());
        all.max().unwrap_or_default()
    }

    /// The mark from which the retention keeps the chain, if it has removed anything.
    pub(crate) fn oldest(&self) -> Option<Mark> {
        let oldest = self.snapshots.iter().rfind(|it| it.has(Role::Oldest));
        oldest.map(|it| it.name.mark)
    }

    /// The mark of the last complete snapshot.
    pub(super) fn last_snapshot(&self) -> Option<Mark> {
        let last = self.snapshots.iter().rfind(|it| it.is_complete());
        last.map(|it| it.name.mark)
    }

    /// The snapshots that the retention keeps.
    pub(crate) fn kept_snapshots(&self) -> &[StoredSnapshot] {
        let oldest = self.snapshots.iter().rposition(|it| it.has(Role::Oldest));
        &self.snapshots[oldest.unwrap_or(0)..]
    }

    /// The chunks that end after `mark`.
    pub(crate) fn chunks_after(&self, mark: &Mark) -> &[Chunk] {
        let is_before = |chunk: &Chunk| chunk.end.order() <= mark.order();
        &self.chunks[self.chunks.partition_point(is_before)..]
    }

    /// The chunks that the retention keeps.
    pub(crate) fn kept_chunks(&self) -> &[Chunk] {
        match self.oldest() {
            Some(oldest) => self.chunks_after(&oldest),
            None => &self.chunks,
        }
    }

    pub(crate) fn has_snapshot(&self) -> bool {
        self.kept_snapshots()
            .iter()
            .any(StoredSnapshot::is_complete)
    }

    /// Whether the chain's first snapshot was ever stored.
    pub(crate) fn has_begun(&self) -> bool {
        !matches!(self.head, Err(Problem::Missing(_)))
            || self.snapshots.iter().any(|it| !it.is_unfinished())
    }

    /// Whether no head was written yet. The first one follows the parts of the first snapshot, and
    /// precedes its marker.
    pub(crate) fn awaits_first_head(&self) -> bool {
        let is_unmarked = |it: &StoredSnapshot| it.stored_at().is_none() && !it.has(Role::Oldest);
        self.heads.is_empty() && matches!(&self.snapshots[..], [first] if is_unmarked(first))
    }

    /// When a backup agent last added to the chain, by its wall clock.
    pub(crate) fn last_time(&self) -> Time {
        let head = self.head.iter().map(|it| it.current);
        let chunks = self.chunks.iter().map(|it| it.end.time);
        let snapshots = self.snapshots.iter().map(|it| it.name.received);
        head.chain(chunks)
            .chain(snapshots)
            .max()
            .unwrap_or_default()
    }
}

/// The chunks with their sizes, in any order. Those that end before `from` may be left out.
pub(crate) async fn list_chunks(
    storage: &Storage,
    dir: ChainDir,
    from: Option<Mark>,
) -> Result<Vec<(Chunk, u64)>, Error> {
    let (from, mut chunks) = (from.map(|it| it.to_string()), Vec::new());
    let add = |name: &str, bytes| chunks.extend(Chunk::parse(name).map(|it| (it, bytes)));
    storage.list(&dir.changes(), from.as_deref(), add).await?;
    Ok(chunks)
}

/// The directories of all chains, of whichever cluster id.
pub(crate) async fn dirs(storage: &Storage) -> Result<Vec<ChainDir>, Error> {
    let mut dirs = Vec::new();
    for name in storage.dirs("").await? {
        let id = u64::from_str_radix(&name, 16).ok();
        if let Some(cluster) = id.filter(|id| format!("{id:016x}") == name) {
            let names = storage.dirs(&name).await?;
            let chains = names.iter().filter_map(|it| it.parse::<ChainId>().ok());
            dirs.extend(chains.map(|chain| ChainDir { cluster, chain }));
        }
    }
    Ok(dirs)
}
