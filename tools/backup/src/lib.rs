//! Continuous backup to a directory or a bucket, and point-in-time recovery. Snapshots alone lose
//! all later writes, so the *backup agent* also stores every change. It is a client, and needs
//! neither locks nor overwrites from the storage.
//!
//! # Terms
//!
//! - A *chain* is an unbroken sequence of one source's changes, with periodic snapshots. A backup
//!   has one or more.
//! - A *mark* is a position in a chain, and a *chunk* is an object with the changes between two
//!   marks.
//! - A chain's *head* records where it ends, and its *label* which history it belongs to.
//! - A *run* is a part of a chain without missing chunks. From its first snapshot on, it is a
//!   restorable [`Span`].
//! - *Run time* is the total time for which agents have run on a backup. It measures the age of
//!   objects.
//!
//! # The path of a change
//!
//! | module | what happens |
//! |---|---|
//! | `recording` | The change arrives in the primary's feed (`keystead_feed`), and waits up to a second in a bounded queue. |
//! | `layout` | The queued changes become a chunk, which is compressed, optionally encrypted, and checksummed. |
//! | `storage` | The chunk is stored, and later a new head. Minutes later, the agent merges it with its neighbours. |
//! | `restoring` | A restore loads the last snapshot before its target, replays the chunks, and writes a snapshot file. |
//!
//! # Invariants
//!
//! - Histories never mix: where the source cannot continue a chain, a new one begins.
//! - Objects are never overwritten. Two agents write overlapping chunks to the newest chain, and a
//!   restore uses either.
//! - A chunk is deleted only if it has expired, or if a merged one with its changes was read back.
//! - A copy that takes less than the grace period restores what the backup had when it began.
//! - A restore never skips a change. It fails if it finds no intact object with that change.
//! - A jump of the wall clock neither reorders chains nor expires a restorable state.
//! - The reported lag is finite only while listings show the objects that a restore needs.
//!
//! docs/storage-format.md describes the stored bytes.

// Known bugs, which only builds for tests contain: see tests/checkers/failpoints.
#[macro_use]
extern crate keystead_failpoints;

mod error;
mod keys;
mod layout;
mod listing;
mod recording;
mod restoring;
mod scratch;
mod storage;
mod time;

pub use error::{Error, Problem, Throttled};
pub use keys::{Identities, Recipient, Recipients};
pub use layout::ChainId;
pub use listing::{Listing, Point, Span, list};
pub use recording::{Options, run};
pub use restoring::{Archive, PastState, Request, Restored, Target, Verified, restore, verify};
pub use scratch::Scratch;
pub use storage::Storage;
pub use time::Time;
