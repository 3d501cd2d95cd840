//! Reads every change of a Keystead or etcd cluster in order, for backups and standbys. A watch is
//! not enough for them, because it lacks leases, users, compactions and alarms.
//!
//! # Terms
//!
//! - A [`Source`] is the cluster that is read, and the *consumer* is the backup agent or the
//!   standby.
//! - A [`Feed`] continues a snapshot file with *batches* of records for `State::apply`.
//! - A *cursor* is the position after a batch. Its *digest*, a checksum of the last change,
//!   distinguishes a restored cluster from the original.
//! - At a *gap*, the source cannot resume from the cursor. The consumer then takes a new snapshot,
//!   and [`Ancestry`] determines whether that continues its history.
//!
//! # The path of a change from Keystead (`log`)
//!
//! The feed carries the log's own records, so all kinds of change keep their exact order.
//!
//! 1. Any member serves `Replication.Changes` (`server/src/service/replication/changes.rs`). It
//!    first passes a read barrier, so a lagging member is never mistaken for a restored one.
//! 2. The stream polls for applied entries every 50 ms, so apply wakes no task for it. It reads
//!    them from the WAL, and drops records that concern only the source's members, such as logins.
//! 3. Permissions are checked again for each batch. A read barrier twice per second closes the
//!    stream if the member has lost its quorum, which would otherwise look like an idle cluster.
//!
//! A standby rejects the call, and a promoted cluster serves only the entries since its promotion.
//! Entries after a demotion are sent without their records, because apply rejected them.
//!
//! # The path of a change from etcd (`history`)
//!
//! 1. One watch of all keys delivers the rows. The TTL of a lease is read before the first row that
//!    references it.
//! 2. A poll each second reads the leases and the compaction revision.
//! 3. Both become `Copy` records. Only snapshots have alarms and password hashes, so a change of
//!    users or roles is a gap.
//!
//! Joining etcd as a learner instead would need peer certificates, an inbound port, its only
//! learner slot and its private protocol, and requests would have to be replayed exactly as each
//! etcd version does.
//!
//! # Invariants
//!
//! - A feed never skips or repeats a change.
//! - A feed never switches clusters. To follow a promotion, the consumer asks a [`RolePoller`] for
//!   the primary.
//! - A consumer that stops reading delays nothing else. Keystead retains its log for it only up to
//!   a limit (`server/storage/src/flusher/retention.rs`).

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
mod survey;
mod task;

pub use ancestry::{Ancestry, EarlierHistory, descends};
pub use cursor::end;
pub use error::{FeedError, GapReason};
pub use feed::Feed;
pub use role_poller::{NoPrimary, Primary, RolePoller};
pub use role_status::{Outdated, is_outdated};
pub use source::{Kind, Snapshot, Source};
pub use survey::{Standing, survey};
