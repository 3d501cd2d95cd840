//! Positions in the log.

/// A number of log entries, which is the index of the next one. Indexes start at zero, so zero
/// means an empty log.
pub type Position = u64;

/// The position after the entry at `index`.
pub fn position_after(index: u64) -> Position {
    index + 1
}
