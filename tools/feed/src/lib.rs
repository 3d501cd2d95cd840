//! The snapshots and ordered changes of a Keystead or etcd cluster, for backups and standbys.
//!
//! ```text
//! Source::snapshot ─► a file, and the Feed that continues it
//! Source::follow   ─► Feed::next ─► log       Keystead's applied log entries, as they are
//!                                └► history   a watch of all keys and polls, as records of the kind COPY
//! Survey::primary  ─► the Source that accepts writes, among the endpoints of several clusters
//! Kinship::of      ─► whether a snapshot continues an earlier history
//! ```
//! A feed never skips or repeats a change. When it cannot continue, it says so, and the consumer takes a snapshot.

mod call;
mod cursor;
mod error;
mod feed;
mod history;
mod kinship;
mod log;
mod patience;
mod source;
mod standing;
mod survey;
mod task;

pub use cursor::end;
pub use error::{FeedError, Why};
pub use feed::Feed;
pub use kinship::{Earlier, Kinship, descends};
pub use source::{Kind, Snapshot, Source};
pub use standing::{Outdated, is_outdated};
pub use survey::{NoPrimary, Primary, Survey};
