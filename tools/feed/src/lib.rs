//! The snapshots and ordered changes of a Keystead or etcd cluster, for backups and standbys.
//!
//! ```text
//! Source::snapshot    ─► a file, and the Feed that continues it
//! Source::follow      ─► Feed::next ─► log       Keystead's applied log entries, as they are
//!                                   └► history   a watch of all keys and polls, as records of the kind COPY
//! RolePoller::primary ─► the Source that accepts writes, among the endpoints of several clusters
//! Ancestry::of        ─► whether a snapshot continues an earlier history
//! ```
//! A feed never skips or repeats a change. When it cannot continue, it says so, and the consumer takes a snapshot.

mod ancestry;
mod call;
mod cursor;
mod error;
mod feed;
mod history;
mod idle_timeout;
mod log;
mod role_poller;
mod role_status;
mod source;
mod task;

pub use ancestry::{Ancestry, EarlierHistory, descends};
pub use cursor::end;
pub use error::{FeedError, GapReason};
pub use feed::Feed;
pub use role_poller::{NoPrimary, Primary, RolePoller};
pub use role_status::{Outdated, is_outdated};
pub use source::{Kind, Snapshot, Source};
