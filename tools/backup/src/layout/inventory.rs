//! Finds the chains that a backup must have, but that readers cannot use. Generations show that one
//! is missing between two others, and chunks without a snapshot show that one is incomplete.

use std::time::Duration;

use super::chain::{Chain, StoredSnapshot};
use super::period::{DEFAULT_PERIOD, StoredPeriod};
use crate::error::{Error, Problem};
use crate::storage::Storage;

/// The generation of a backup's first chain. Each further one has the next. Lower ones belong to
/// format 1.
pub(crate) const FIRST_GENERATION: u64 = 2;

/// All chains of a backup.
pub(crate) struct Inventory {
    /// Those whose first snapshot was stored, in the order in which they began. There is at least
    /// one.
    pub chains: Vec<Chain>,
    /// The chains that are incomplete although they have the newest changes.
    pub lost_newest: Vec<Problem>,
    /// The earlier chains that are missing or incomplete.
    pub lost_earlier: Vec<Problem>,
}

impl Inventory {
    /// # Errors
    /// [`Error::Empty`] and [`Error::Storage`].
    pub(crate) async fn of(storage: &Storage, all: Vec<Chain>) -> Result<Inventory, Error> {
        let (mut chains, mut unusable): (Vec<_>, Vec<_>) =
            all.into_iter().partition(Chain::has_begun);
        chains.sort_by_cached_key(Chain::rank);
        unusable.retain(|it| !it.chunks.is_empty());
        let Some((oldest, newest)) = chains.first().zip(chains.last()) else {
            return Err(Error::Empty(storage.to_string()));
        };
        let mut gaps = Vec::from_iter(chains.windows(2).filter(|pair| {
            pair[1].label.generation > (pair[0].label.generation + 1).max(FIRST_GENERATION)
        }));
        let (mut lost_newest, mut lost_earlier) = (Vec::new(), Vec::new());

        if !gaps.is_empty() || !unusable.is_empty() {
            // The retention removes only the chains before one that covers the whole period, in any
            // order, and their chunks last.
            let stored = StoredPeriod::read(storage).await?;
            let period = stored.map_or(DEFAULT_PERIOD, |it| it.period);
            let covering = last_covering(&chains, period);
            gaps.retain(|pair| covering.is_none_or(|it| it.rank() < pair[1].rank()));
            let may_expire = covering.is_some();

            for chain in &unusable {
                let problem = Problem::IncompleteChain {
                    name: chain.dir.to_string(),
                    last: last_revision(chain),
                };
                let is_later = chain.last_time() > newest.last_time();
                let goes_further = last_revision(chain) > last_revision(newest);
                if is_later || (goes_further && !may_expire) {
                    lost_newest.push(problem);
                } else if oldest.label.generation > FIRST_GENERATION && !may_expire {
                    lost_earlier.push(problem);
                }
                // Otherwise its agent has stopped during the first snapshot, and the next chain has
                // taken its generation.
            }
        }
        lost_earlier.extend(gaps.iter().map(|pair| Problem::MissingChain {
            after: pair[0].dir.to_string(),
            before: pair[1].dir.to_string(),
        }));
        Ok(Inventory {
            chains,
            lost_newest,
            lost_earlier,
        })
    }
}

/// The last chain with a snapshot from before the retention period.
fn last_covering(chains: &[Chain], period: Duration) -> Option<&Chain> {
    let now = chains.iter().map(Chain::last_run_time).max()?;
    let is_old = |it: &StoredSnapshot| it.stored_at().is_some_and(|at| now.since(at) >= period);
    chains.iter().rfind(|it| it.snapshots.iter().any(is_old))
}

fn last_revision(chain: &Chain) -> i64 {
    chain.runs().last().map_or(0, |it| it.revision)
}
