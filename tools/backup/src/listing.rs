//! Lists the states that a backup can restore, based only on the names of its objects:
//! `keystead backup list`.

use std::fmt;

use crate::error::{Error, Problem};
use crate::layout::{Chain, ChainId, Inventory, Run, dirs};
use crate::storage::Storage;
use crate::time::Time;

/// The maximum number of listings. A chain is listed until two in a row report the same problems,
/// because an agent may add or remove the objects of a snapshot meanwhile.
const LISTINGS: usize = 3;

/// What a backup can restore.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Listing {
    /// The spans, in the order in which their chains began. Spans written by two backup agents may
    /// overlap.
    pub spans: Vec<Span>,
    /// What is missing. Corruption is detected only when the objects are read.
    pub problems: Vec<Problem>,
    /// The missing last changes of a chain, if they may have been stored while it was copied.
    pub uncopied: Vec<Problem>,
    /// The size of all objects.
    pub size_bytes: u64,
}

/// A period in which every state can be restored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Span {
    /// The id of the source.
    pub cluster_id: u64,
    /// The chain that has the span.
    pub chain: ChainId,
    /// The id of the source's timeline. etcd has none.
    pub timeline: Option<u64>,
    /// Whether a restore needs a private key.
    pub is_encrypted: bool,
    /// The oldest state.
    pub first: Point,
    /// The newest state.
    pub last: Point,
    /// The number of snapshots.
    pub snapshots: usize,
    /// The end of the earlier spans, if this one begins later. Nothing between the two can be
    /// restored.
    pub gap_after: Option<Point>,
}

/// A state of the source.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Point {
    /// Its revision.
    pub revision: i64,
    /// When the source had it.
    pub time: Time,
}

impl fmt::Display for Point {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "revision {} at {}", self.revision, self.time)
    }
}

/// Lists a backup. It reads no chunks or snapshots.
///
/// # Errors
/// [`Error::Empty`], [`Error::Storage`], and [`Problem::Newer`].
pub async fn list(storage: &Storage) -> Result<Listing, Error> {
    Ok(Listing::of_all(&inventory(storage).await?))
}

/// The chains whose first snapshot was stored, in the order in which they began. There is at least
/// one.
pub(crate) async fn chains(storage: &Storage) -> Result<Vec<Chain>, Error> {
    Ok(inventory(storage).await?.chains)
}

/// Those chains, and the ones that are lost.
pub(crate) async fn inventory(storage: &Storage) -> Result<Inventory, Error> {
    let mut chains = Vec::new();
    for dir in dirs(storage).await? {
        let (mut chain, mut before) = (Chain::list(storage, dir).await?, Vec::new());
        for _ in 1..LISTINGS {
            let problems = chain.problems();
            if problems == before {
                break;
            }
            (chain, before) = (Chain::list(storage, dir).await?, problems);
        }
        chain.allow_for_copy(storage).await?;
        chains.push(chain);
    }
    Inventory::of(storage, chains).await
}

impl Listing {
    pub(crate) fn of_all(inventory: &Inventory) -> Listing {
        let mut listing = Listing::of(&inventory.chains);
        let lost = inventory.lost_earlier.iter().chain(&inventory.lost_newest);
        listing.problems.extend(lost.cloned());
        listing
    }

    pub(crate) fn of(chains: &[Chain]) -> Listing {
        let mut spans = Vec::new();
        for chain in chains {
            spans.extend(chain.runs().iter().filter_map(|run| Span::of(chain, run)));
        }
        let mut end: Option<Point> = None;
        for span in &mut spans {
            let (first, last) = (span.first, span.last);
            span.gap_after = end.filter(|it| it.time < first.time || it.revision < first.revision);
            let later = end.filter(|it| it.time > last.time && it.revision >= last.revision);
            end = later.or(Some(last));
        }
        Listing {
            spans,
            problems: chains.iter().flat_map(Chain::problems).collect(),
            uncopied: chains.iter().filter_map(|it| it.uncopied.clone()).collect(),
            size_bytes: chains.iter().map(|chain| chain.size_bytes).sum(),
        }
    }
}

impl Span {
    /// The part of a run that can be restored. `None` if it has no snapshot.
    pub(crate) fn of(chain: &Chain, run: &Run) -> Option<Span> {
        let first = run.snapshots.first()?;
        Some(Span {
            cluster_id: chain.dir.cluster,
            chain: chain.dir.chain,
            timeline: chain.label.timeline.as_ref().map(|it| it.id),
            is_encrypted: chain.label.recipients != 0,
            first: Point {
                revision: first.mark.revision,
                time: first.received,
            },
            last: Point {
                revision: run.revision,
                time: run.until,
            },
            snapshots: run.snapshots.len(),
            gap_after: None,
        })
    }
}
