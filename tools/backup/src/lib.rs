//! Continuous backup to a directory or to S3, and restore to a point in time.
//!
//! ```text
//! recording   feed ─► queue ─► a piece every second ─┐      snapshots and retention run beside it
//! layout      names, checksums, the catalog          ├─ Storage
//! restoring   snapshot + pieces ─► Replay ─► file  ◄─┘      restore and verify
//! ```
//! A backup consists of chains. A chain is an unbroken sequence of one source's changes, with snapshots along it. Where the
//! source cannot continue a chain, a new one begins, so the histories of a cluster and of its restored copy never mix. Two
//! recorders need no lock: they write overlapping pieces or separate chains, and readers use whatever fits.
//!
//! docs/storage-format.md describes the stored bytes.

mod error;
mod layout;
mod listing;
mod recording;
mod restoring;
mod storage;
mod time;

pub use error::{Error, Problem};
pub use layout::ChainId;
pub use listing::{Listing, Point, Span, list};
pub use recording::{Options, run};
pub use restoring::{Request, Restored, Target, Verified, restore, verify};
pub use storage::Storage;
pub use time::Time;
