//! Lists a chain while backup agents change it.
//!
//! A listing is not a snapshot: it is certain to show only the objects that exist throughout. So it
//! may overlook a new chunk and show a later one, or show neither a merged chunk nor its originals.
//! Further listings therefore fill the holes of the first. They add nothing beyond the last hole,
//! where they would have holes of their own.

use super::chain::Chain;
use super::head::Head;
use super::names::{ChainDir, Mark};
use crate::error::Error;
use crate::storage::Storage;

/// The changes of a hole were stored before the first of these listings began. If that misses them
/// because of a merge, the merged chunk exists throughout the second.
const FURTHER_LISTINGS: usize = 2;

impl Chain {
    /// Lists a chain, at least as far as it reached when the call began.
    ///
    /// # Errors
    /// See [`Chain::list_once`].
    pub(crate) async fn list(storage: &Storage, dir: ChainDir) -> Result<Chain, Error> {
        let mut chain = Chain::list_once(storage, dir).await?;
        chain.fill_holes(storage, None).await?;
        Ok(chain)
    }

    /// Lists only what a restore of the state at `head` needs.
    pub(crate) async fn leading_to(
        storage: &Storage,
        dir: ChainDir,
        head: Head,
    ) -> Result<Chain, Error> {
        let mut chain = Chain::list_end_once(storage, dir, head).await?;
        chain.fill_holes(storage, chain.last_snapshot()).await?;
        Ok(chain)
    }

    async fn fill_holes(&mut self, storage: &Storage, since: Option<Mark>) -> Result<(), Error> {
        for _ in 0..FURTHER_LISTINGS {
            let mut holes = self.holes();
            holes.retain(|(_, to)| since.is_none_or(|it| it.order() < to.order()));
            let Some((&(from, _), &(_, to))) = holes.first().zip(holes.last()) else {
                break;
            };
            self.add_chunks(storage, Some((from, to))).await?;
        }
        Ok(())
    }
}
