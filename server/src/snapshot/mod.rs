//! Files with a member's data, in the format of etcd's snapshots and databases.
//!
//! ```text
//! save     store ─► buckets ─► bolt ─► the RPC Maintenance.Snapshot
//! restore  file ─► bolt ─► buckets ─► a new data directory     `keystead snapshot restore`
//! adopt    the same, in place, for what etcdutl has restored    a start
//! replay   file ─► a temporary store ◄─ records; then save      `keystead backup restore`
//! status   file ─► bolt ─► buckets ─► counts and a hash        `keystead snapshot status`
//! cut      file ─► bolt ─► buckets ─► where its history ends   backups and standbys
//! compare  file ─► bolt ─► buckets ─► what a store lacks        a standby, through `difference`
//! ```
//! `bolt` knows pages, `buckets` etcd's records, `file_error` what may be wrong with a file.
//! Everything here blocks.
//!
//! A snapshot file is streamed from the same export of the store as a snapshot for another member.
//! The first pages depend on all the others, so the export is read twice: once to compute those
//! pages, and once to send the data. A restore also reads the file twice: once to verify it and to
//! find the version that each row replaced, which etcd does not store, and once to fill a new
//! store. Other threads concurrently compute the file's digest and sync the store. The applied
//! state of the new store lists the new cluster's members, as if its first log entries had written
//! the data.

mod adopt;
mod bolt;
mod buckets;
mod difference;
mod end_state;
mod etcd_log;
mod file_error;
mod progress;
mod replaced;
mod replay;
mod restore;
mod save;
mod source;
mod status;
mod unlinked_file;

pub(crate) use adopt::adopt;
pub use buckets::Origin;
pub(crate) use difference::{Difference, DifferenceError};
pub use end_state::{EndState, read_end_state, read_revision, rows_at};
pub use file_error::{FileError, FileProblem};
pub use keystead_raft::clock_revision;
pub use progress::Progress;
pub use replay::{Contents, Replay, ReplayError};
pub use restore::{
    Bump, Restore, RestoreError, Restored, check_member, initial_members, restore, was_used,
};
pub(crate) use save::{Snapshot, Stamps};
pub use status::{FileStatus, status};
pub use unlinked_file::UnlinkedFile;
