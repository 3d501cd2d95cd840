//! The snapshots and ordered changes of a Keystead or etcd cluster, for backups and standbys.
//!
//! ```text
//! Source::snapshot ─► a file, and the Feed that continues it
//! Source::follow   ─► Feed::next ─► log       Keystead's applied log entries, as they are
//!                                └► history   a watch of all keys and polls, as records of the kind COPY
//! ```
//! A feed never skips or repeats a change. When it cannot continue, it says so, and the consumer takes a snapshot.

mod cursor;
mod error;
mod feed;
mod history;
mod log;
mod patience;
mod source;
mod task;

pub use cursor::end;
pub use error::{FeedError, Why};
pub use feed::Feed;
pub use source::{Kind, Snapshot, Source};
