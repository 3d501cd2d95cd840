//! Why a standby did not take changes of its source, and what the replicator can do about it.

use std::path::Path;

use keystead_state::load::LoadError;
use keystead_state::{Format, Refusal};

use crate::snapshot::{DifferenceError, FileError};

/// Why [`Standby`](super::Standby) failed. Afterwards, [`place`](super::Standby::place) returns the
/// position from which to resume.
#[derive(Debug, thiserror::Error)]
pub enum StandbyError {
    /// This member does not lead, or the cluster is no longer where the changes begin.
    #[error("the standby's leader, role or replication position has changed")]
    Moved,
    /// This alarm is raised on the standby itself. Replication resumes when the alarm is disarmed.
    #[error("the standby has the alarm {0}; replication resumes when the alarm is disarmed")]
    Alarm(&'static str),
    /// The snapshot ends before the store does. Another member of the source may have a newer one.
    #[error(
        "the source's snapshot ends at revision {snapshot}, behind this cluster's revision {store}"
    )]
    Behind {
        /// The snapshot's revision.
        snapshot: i64,
        /// The store's revision.
        store: i64,
    },
    /// The source has another history than the store, from about this revision on. Nothing was
    /// changed.
    #[error(
        "the source's history differs from this cluster's at revision {0}, as after a forced promotion or a restore"
    )]
    Contradicts(i64),
    /// The source's timeline and the store's have no common ancestor. Nothing was changed.
    #[error(
        "the source was restored, recovered or replaced, so its history differs from this cluster's"
    )]
    Unrelated,
    /// The source's records gave another revision here. A load of a snapshot repairs the store or
    /// refuses.
    #[error("the source's changes led to revision {store} here, and to revision {expected} there")]
    Diverged {
        /// The store's revision.
        store: i64,
        /// The source's revision at the same cursor.
        expected: i64,
    },
    /// The source's records have this format, which this release does not understand.
    #[error(
        "the source uses format {0}, and this release understands formats up to {newest}; upgrade the standby",
        newest = Format::NEWEST
    )]
    Newer(u32),
    /// The snapshot file cannot be read.
    #[error(transparent)]
    File(#[from] FileError),
    /// Consensus or the store refused.
    #[error(transparent)]
    Refused(Refusal),
}

impl From<Refusal> for StandbyError {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::NoLeader | Refusal::LeaderLost | Refusal::OutOfOrder => Self::Moved,
            refusal => Self::Refused(refusal),
        }
    }
}

impl StandbyError {
    pub(super) fn of_load(error: DifferenceError, file: &Path) -> Self {
        match error {
            DifferenceError::File(problem) => Self::File(FileError {
                path: file.to_owned(),
                problem,
            }),
            DifferenceError::Load(LoadError::Behind { snapshot, store }) => {
                Self::Behind { snapshot, store }
            }
            DifferenceError::Load(LoadError::Contradicts(revision)) => Self::Contradicts(revision),
            DifferenceError::Load(LoadError::Read(error)) => Self::Refused(error.into()),
            DifferenceError::Abandoned => Self::Moved,
        }
    }
}
