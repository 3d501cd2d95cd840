//! Reads the applied entries of the log in order, for backups and standbys. It never involves the
//! core thread.

use std::sync::Arc;

use keystead_proto::internal::Record;
use keystead_storage::wal::{self, Wal, WalError};
use keystead_storage::{Position, position_after};

use super::Consensus;
use crate::member_state::MemberState;
use crate::member_state::tails::Head;
use crate::types::encoding::{self, DecodeError};
use crate::types::type_config::Payload;

/// The most entries of one read. The log is locked while it finds them.
const READ_ENTRIES: u64 = 4096;

/// A reader of the applied log. Until it is dropped, the member retains the entries that it has not
/// read, up to a bound.
pub struct Tail {
    wal: Arc<Wal>,
    member_state: Arc<MemberState>,
    slot: usize,
    position: Position,
}

/// A log entry that was applied.
#[derive(Debug)]
pub struct AppliedEntry {
    /// The position after the entry.
    pub position: Position,
    /// A checksum of its term and its contents. It is the same on every member, and never 0.
    pub digest: u64,
    /// Its records. A change of the membership or of the leader has none.
    pub records: Vec<Record>,
}

/// Why the log cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum TailError {
    /// The log does not have the next entry any more.
    #[error("the next entry was purged")]
    Purged,
    /// A file of the log cannot be read, or is damaged.
    #[error(transparent)]
    Log(#[from] WalError),
    /// An entry cannot be decoded.
    #[error("the log holds {0}")]
    Decode(String),
}

impl Consensus {
    /// The cluster id by which the members know each other. Positions mean the same only in logs of
    /// the same origin.
    pub fn origin(&self) -> u64 {
        self.0.identity.cluster_id
    }

    /// The end of the applied log.
    pub fn head(&self) -> Head {
        self.0.member_state.tails.head()
    }

    /// A reader that begins at `position`, which must not be after the [head](Self::head). `None`
    /// if there are too many.
    pub fn tail(&self, position: Position) -> Option<Tail> {
        let member_state = self.0.member_state.clone();
        Some(Tail {
            wal: self.0.wal.clone(),
            slot: member_state.tails.add(position.saturating_sub(1))?,
            member_state,
            position,
        })
    }

    /// How many applied entries each reader has not read yet.
    pub fn tail_lags(&self) -> Vec<u64> {
        let (needed, head) = (self.0.member_state.tails.needed(), self.head());
        let lag = |index| head.position.saturating_sub(position_after(index));
        needed.into_iter().map(lag).collect()
    }
}

impl Tail {
    /// The digest of the entry before the reader's position. `None` if the log does not have it.
    /// Blocks.
    ///
    /// # Errors
    /// [`TailError::Log`].
    pub fn digest(&self) -> Result<Option<u64>, TailError> {
        if self.position <= self.member_state.tails.head().installed {
            return Ok(None);
        }
        let entries = self.wal.read(self.position - 1..self.position, 0)?;
        Ok(entries.first().map(digest))
    }

    /// Reads the next entries before `head`: as many as fit in `max_bytes`, but at least one if
    /// there is any. Blocks.
    ///
    /// # Errors
    /// See [`TailError`]. The reader stays where it was.
    pub fn read(&mut self, head: Head, max_bytes: usize) -> Result<Vec<AppliedEntry>, TailError> {
        if self.position >= head.position {
            return Ok(Vec::new());
        }
        let end = head.position.min(self.position + READ_ENTRIES);
        let stored = self.wal.read(self.position..end, max_bytes)?;
        let first = stored.first().map(|entry| entry.id.index);
        if first != Some(self.position) || self.position < head.installed {
            return Err(TailError::Purged);
        }
        let entries: Result<Vec<_>, _> = stored.into_iter().map(decode).collect();
        let entries = entries.map_err(|error| TailError::Decode(error.to_string()))?;
        self.position += entries.len() as u64;
        // The last entry stays too, because a stream that continues here is checked against its
        // digest.
        self.member_state
            .tails
            .advance(self.slot, self.position - 1);
        Ok(entries)
    }
}

impl Drop for Tail {
    fn drop(&mut self) {
        self.member_state.tails.remove(self.slot);
    }
}

fn decode(entry: wal::Entry) -> Result<AppliedEntry, DecodeError> {
    let (position, digest) = (position_after(entry.id.index), digest(&entry));
    let records = match encoding::parse_payload(entry.payload)? {
        Payload::Normal(proposal) => encoding::entry(proposal.stored)?.records,
        Payload::Blank | Payload::Membership(_) => Vec::new(),
    };
    Ok(AppliedEntry {
        position,
        digest,
        records,
    })
}

/// Backups and standbys store digests, so the formula must not change.
fn digest(entry: &wal::Entry) -> u64 {
    ((entry.id.term << 32) | u64::from(keystead_checksum::crc32c(&entry.payload))).max(1)
}
