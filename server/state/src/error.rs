//! Errors that stop the state machine: while it applies an entry, or when it is opened.

use keystead_mvcc::ReadError;

use crate::format::NewerFormat;
use crate::nesting::Undecodable;
use crate::table::MalformedEntry;
use crate::{Conflict, Refusal};

/// The member must stop applying, because its state would differ from that of the others. The entry
/// was not sealed.
#[derive(Debug, thiserror::Error)]
pub enum Fatal {
    /// This version does not know the kind of a record.
    #[error("a record is of the unknown kind {0}")]
    UnknownKind(i32),
    /// The payload of a record cannot be decoded.
    #[error("a record of kind {kind} can't be decoded: {error}")]
    Undecodable {
        /// The kind's name.
        kind: &'static str,
        /// What is wrong with the payload.
        error: Undecodable,
    },
    /// The cluster version is not valid UTF-8.
    #[error("a cluster version is not text")]
    VersionNotText,
    /// The payload of a record decodes, but describes something that no store can contain.
    #[error("a record of kind {kind} is not valid: {problem}")]
    Invalid {
        /// The kind's name.
        kind: &'static str,
        /// What is wrong with the payload.
        problem: &'static str,
    },
    /// This member cannot read its store.
    #[error("the store can't be read: {0}")]
    Read(#[from] ReadError),
}

impl Fatal {
    /// Whether the cause is damage in this member's store, which a restart would meet again.
    pub fn is_damage(&self) -> bool {
        matches!(self, Self::Read(error) if error.is_damage())
    }
}

/// Why the state could not be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The store cannot be read.
    #[error("the store can't be read: {0}")]
    Read(#[from] ReadError),
    /// An entry of a small table cannot be decoded.
    #[error(transparent)]
    Malformed(#[from] MalformedEntry),
    /// A newer release has written the state.
    #[error(transparent)]
    Newer(#[from] NewerFormat),
}

/// Why applying a record failed.
#[derive(Debug)]
pub(crate) enum ApplyError {
    /// The record was refused and has changed nothing. This is a normal outcome.
    Refused(Refusal),
    /// The member must stop.
    Fatal(Fatal),
}

impl From<Refusal> for ApplyError {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

impl From<Conflict> for ApplyError {
    fn from(conflict: Conflict) -> Self {
        Self::Refused(conflict.into())
    }
}

impl From<Fatal> for ApplyError {
    fn from(fatal: Fatal) -> Self {
        Self::Fatal(fatal)
    }
}

impl From<ReadError> for ApplyError {
    fn from(error: ReadError) -> Self {
        Self::Fatal(Fatal::Read(error))
    }
}
