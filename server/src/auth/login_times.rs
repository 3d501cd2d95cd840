//! Dates the logins that a member applies, by that member's own monotonic clock.
//!
//! A login in the log has no time, and may be days old when a new or returning member applies it.
//! Two facts give the earliest time at which it can have been committed:
//!
//! - An entry that is applied after a read barrier was committed after that barrier began.
//! - An entry of a term that this member leads was created after the member's election.
//!
//! A TTL that counts from there never ends later than the token's real one.

/// What a member knows about the age of its next log entries. Times are in milliseconds.
#[derive(Default)]
pub(super) struct LoginTimes {
    /// When the last successful read barrier began.
    barrier_ms: Option<u64>,
    /// The last term that this member has led, and when it was elected.
    election: Option<(u64, u64)>,
}

impl LoginTimes {
    pub(super) fn passed_barrier(&mut self, began_ms: u64) {
        self.barrier_ms = Some(began_ms);
    }

    pub(super) fn elected(&mut self, term: u64, now_ms: u64) {
        if self.election.is_none_or(|(led, _)| led != term) {
            self.election = Some((term, now_ms));
        }
    }

    /// The earliest time of a login of `term` that is applied now. None if it may have any age.
    pub(super) fn earliest_ms(&self, term: u64) -> Option<u64> {
        let own = self.election.filter(|(led, _)| *led == term);
        self.barrier_ms.max(own.map(|(_, elected_ms)| elected_ms))
    }

    /// When the member was last known to be in contact with a quorum.
    pub(super) fn contact_ms(&self) -> Option<u64> {
        let elected_ms = self.election.map(|(_, elected_ms)| elected_ms);
        self.barrier_ms.max(elected_ms)
    }
}
