//! Lists the objects of a chain.

use std::collections::HashMap;

use super::names::{ChainId, Folder, Mark, Piece, Role, Snapshot};
use super::objects::{Head, read_head};
use crate::error::{Error, Problem};
use crate::storage::Storage;
use crate::time::Time;

/// What the storage has of a chain.
pub(crate) struct Chain {
    pub folder: Folder,
    pub head: Result<Head, Problem>,
    /// In the order of their ends.
    pub pieces: Vec<Piece>,
    /// In the order of their marks.
    pub snapshots: Vec<StoredSnapshot>,
    /// The size of all pieces and snapshots.
    pub size_bytes: u64,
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

    pub(crate) fn missing_parts(&self) -> impl Iterator<Item = Role> {
        let parts = (1..=self.name.parts).map(Role::Part);
        parts.filter(|part| !self.has(*part))
    }

    pub(crate) fn is_complete(&self) -> bool {
        self.missing_parts().next().is_none()
    }

    /// Whether its upload is running, or was interrupted.
    pub(crate) fn is_unfinished(&self) -> bool {
        !self.has(Role::Stored) && !self.has(Role::Oldest) && !self.is_complete()
    }
}

impl Chain {
    /// Lists a chain. The head comes first and the markers of the retention last, so that a running recorder makes nothing
    /// seem to be missing.
    ///
    /// # Errors
    /// [`Error::Storage`], and [`Problem::Newer`] for the head: the chain may then have objects that this release overlooks.
    pub(crate) async fn list(storage: &Storage, folder: Folder) -> Result<Chain, Error> {
        let head = match read_head(storage, folder).await {
            Err(newer @ Error::Problem(Problem::Newer { .. })) => return Err(newer),
            Err(error) => Err(error.into_problem()?),
            Ok(head) => Ok(head),
        };
        let (mut pieces, mut size_bytes) = (Vec::new(), 0);
        let add = |name: &str, bytes| {
            pieces.extend(Piece::parse(name));
            size_bytes += bytes;
        };
        storage.list(&folder.changes(), None, add).await?;
        let mut objects = HashMap::<Snapshot, Vec<Role>>::new();
        let add = |name: &str, bytes| {
            if let Some((snapshot, role)) = Snapshot::parse(name) {
                objects.entry(snapshot).or_default().push(role);
                size_bytes += bytes;
            }
        };
        storage.list(&folder.snapshots(), None, add).await?;
        let snapshots = objects.into_iter();
        let mut snapshots =
            Vec::from_iter(snapshots.map(|(name, objects)| StoredSnapshot { name, objects }));
        snapshots.sort_by_key(|it| (it.name.mark.order(), it.name.received));
        pieces.sort_by_key(|it| (it.end.order(), it.end.time, it.after.order()));
        Ok(Chain {
            folder,
            head,
            pieces,
            snapshots,
            size_bytes,
        })
    }

    /// The mark from which the retention keeps the chain, if it has removed anything.
    pub(crate) fn oldest(&self) -> Option<Mark> {
        let oldest = self.snapshots.iter().rfind(|it| it.has(Role::Oldest));
        oldest.map(|it| it.name.mark)
    }

    /// The snapshots that the retention keeps.
    pub(crate) fn kept_snapshots(&self) -> &[StoredSnapshot] {
        let oldest = self.snapshots.iter().rposition(|it| it.has(Role::Oldest));
        &self.snapshots[oldest.unwrap_or(0)..]
    }

    /// The pieces that end after `mark`.
    pub(crate) fn pieces_after(&self, mark: &Mark) -> &[Piece] {
        let is_before = |piece: &Piece| piece.end.order() <= mark.order();
        &self.pieces[self.pieces.partition_point(is_before)..]
    }

    /// The pieces that the retention keeps.
    pub(crate) fn kept_pieces(&self) -> &[Piece] {
        match self.oldest() {
            Some(oldest) => self.pieces_after(&oldest),
            None => &self.pieces,
        }
    }

    /// Whether the chain's first snapshot was ever stored.
    pub(crate) fn has_begun(&self) -> bool {
        !matches!(self.head, Err(Problem::Missing(_)))
            || self.snapshots.iter().any(|it| !it.is_unfinished())
    }

    /// When a recorder last added to the chain.
    pub(crate) fn last_time(&self) -> Time {
        let head = self.head.iter().map(|it| it.current);
        let pieces = self.pieces.iter().map(|it| it.end.time);
        let snapshots = self.snapshots.iter().map(|it| it.name.received);
        head.chain(pieces)
            .chain(snapshots)
            .max()
            .unwrap_or_default()
    }
}

/// The clusters that have a folder in the storage.
pub(crate) async fn clusters(storage: &Storage) -> Result<Vec<u64>, Error> {
    let names = storage.folders("").await?;
    let parse = |name: &String| {
        let id = u64::from_str_radix(name, 16).ok();
        id.filter(|id| format!("{id:016x}") == *name)
    };
    Ok(names.iter().filter_map(parse).collect())
}

/// The folders of a cluster's chains.
pub(crate) async fn folders(storage: &Storage, cluster: u64) -> Result<Vec<Folder>, Error> {
    let names = storage.folders(&format!("{cluster:016x}")).await?;
    let chains = names.iter().filter_map(|it| it.parse::<ChainId>().ok());
    Ok(chains.map(|chain| Folder { cluster, chain }).collect())
}
