//! The log's entries and their ids. The log interprets the id but not the payload.

use bytes::Bytes;

/// The id of an entry: its index, and the leader that wrote it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct EntryId {
    /// The term of the leader that wrote the entry.
    pub term: u64,
    /// The id of that leader if a term can have several; otherwise 0.
    pub leader: u64,
    /// The position in the log. Indexes have no gaps.
    pub index: u64,
}

/// One entry of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The entry's id.
    pub id: EntryId,
    /// The caller's bytes. The log does not interpret them.
    pub payload: Bytes,
}
