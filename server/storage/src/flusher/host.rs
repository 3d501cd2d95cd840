//! The interface through which the flusher queries and notifies its member.

use crate::position::Position;

/// The member above the flusher. All methods are called on the flusher's thread, and must not
/// block.
pub trait Host: Send + Sync {
    /// How much of the log is applied.
    fn applied(&self) -> Position;

    /// How much of the log is on disk.
    fn synced(&self) -> Position;

    /// Whether the store is being sent to another member.
    fn sends_snapshot(&self) -> bool;

    /// The index of the oldest entry that a backup or a standby still needs, if one reads the log.
    fn oldest_needed(&self) -> Option<Position>;

    /// How many members of the cluster have a lower id.
    fn rank(&self) -> u32;

    /// Reports how many bytes still wait for a flush.
    fn set_unflushed_bytes(&self, bytes: u64);

    /// The disk space to reserve now. It grows with the log.
    fn ballast_bytes(&self) -> u64;

    /// Whether this member is full, or its alarm NOSPACE is raised. Both outlast a restart.
    fn is_out_of_space(&self) -> bool;

    /// Reports that space has run out, or has returned. In between, an operator may declare it
    /// sufficient by disarming the alarm.
    fn set_full(&self, is_full: bool);
}
