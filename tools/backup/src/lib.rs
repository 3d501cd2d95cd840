//! Continuous backup to a directory or a bucket, and point-in-time recovery.
//!
//! ```text
//! recording   feed ─► queue ─► a piece every second ─┐      snapshots and retention run concurrently
//! layout      names, checksums, the catalog          ├─ Storage
//! restoring   snapshot + pieces ─► Replay ─► file  ◄─┘      restore and verify
//! ```
//! A backup consists of chains. A chain is an unbroken sequence of one source's changes, with snapshots along it. Where the
//! source cannot continue a chain, a new one begins, so the histories of a cluster and of its restored copy never mix. A
//! counter orders the chains, not the wall clock. Two backup agents need no lock: they write overlapping pieces to the
//! newest chain, and readers use whatever fits.
//!
//! docs/storage-format.md describes the stored bytes.

// Known bugs, which only builds for tests contain: see tests/failpoints.
#[cfg(feature = "failpoints")]
#[macro_use]
extern crate keystead_failpoints;
#[cfg(not(feature = "failpoints"))]
macro_rules! failpoint {
    ($bug:ident) => {
        false
    };
}

mod error;
mod keys;
mod layout;
mod listing;
mod recording;
mod restoring;
mod scratch;
mod storage;
mod time;

pub use error::{Error, Problem};
pub use keys::{Identities, Recipient, Recipients};
pub use layout::ChainId;
pub use listing::{Listing, Point, Span, list};
pub use recording::{Options, run};
pub use restoring::{Archive, Request, Restored, State, Target, Verified, restore, verify};
pub use scratch::Scratch;
pub use storage::Storage;
pub use time::Time;
