//! Finds the evidence that a backup agent has removed an object on purpose. That an object is no
//! longer listed is no such evidence: a disk that was unmounted lists nothing either.

use crate::error::Error;
use crate::layout::{Chain, Chunk, Snapshot};
use crate::listing::chains;
use crate::storage::Storage;

/// What has become of a chain since it was listed.
pub(super) enum Removals {
    /// The chain is gone, and a later one exists. The retention removes only such chains.
    WholeChain,
    /// The chain as it is listed now.
    Within(Box<Chain>),
}

impl Removals {
    /// Lists the chain again.
    ///
    /// # Errors
    /// [`Error::Empty`] if the whole backup has vanished, and [`Error::Storage`].
    pub(super) async fn since(storage: &Storage, earlier: &Chain) -> Result<Removals, Error> {
        let now = Chain::list(storage, earlier.dir).await?;
        if !now.has_begun() {
            let others = chains(storage).await?;
            if others.iter().any(|it| it.rank() > earlier.rank()) {
                return Ok(Removals::WholeChain);
            }
        }
        Ok(Removals::Within(Box::new(now)))
    }

    /// Whether the retention has marked a later snapshot as the oldest one.
    pub(super) fn has_expired(&self, snapshot: &Snapshot) -> bool {
        let Removals::Within(now) = self else {
            return true;
        };
        let order = |it: &Snapshot| (it.mark.order(), it.received);
        let oldest = now.oldest().and(now.kept_snapshots().first());
        oldest.is_some_and(|it| order(snapshot) < order(&it.name))
    }

    /// Whether all changes of the chunk precede the snapshot that is marked as the oldest one.
    pub(super) fn has_expired_chunk(&self, chunk: &Chunk) -> bool {
        let Removals::Within(now) = self else {
            return true;
        };
        let oldest = now.oldest();
        oldest.is_some_and(|it| chunk.end.order() <= it.order())
    }

    /// The chunk that has all changes of `original`, if that is no longer listed.
    pub(super) fn merged_into(&self, original: &Chunk) -> Option<Chunk> {
        let Removals::Within(now) = self else {
            return None;
        };
        let later = now.chunks_after(&original.after);
        let covers = |it: &&Chunk| {
            it.after.order() <= original.after.order() && it.end.order() >= original.end.order()
        };
        let merged = later.iter().find(covers).copied();
        merged.filter(|_| !later.contains(original))
    }
}
