//! Limits the memory of a response while it is read.
//!
//! A budget decides only what the caller gets to see. It never changes what a request does to the
//! state, so members with different budgets stay equal.

use crate::Refusal;

/// What a row of a response takes in memory beside its payload.
pub(crate) const ROW_BYTES: usize = 80;

/// The bytes that the rows of one response may take. A read that exceeds them drops its rows, and
/// only measures the rest.
#[derive(Clone, Copy, Debug)]
pub struct ResponseBudget {
    limit_bytes: usize,
    measured_bytes: usize,
    needed_bytes: usize,
}

impl ResponseBudget {
    /// Allows `limit_bytes`. The read stops as soon as it exceeds them.
    pub fn new(limit_bytes: usize) -> Self {
        Self {
            limit_bytes,
            measured_bytes: limit_bytes,
            needed_bytes: 0,
        }
    }

    /// Lets a read that exceeds the limit go on without values, to find its size. It stops beyond
    /// `measured_bytes`.
    pub fn measuring_up_to(self, measured_bytes: usize) -> Self {
        Self {
            measured_bytes: measured_bytes.max(self.limit_bytes),
            ..self
        }
    }

    /// The size of the response. If the limit is exceeded, it takes at least this.
    pub fn needed_bytes(&self) -> usize {
        self.needed_bytes
    }

    /// Whether the response is incomplete, and must not be sent.
    pub fn is_exceeded(&self) -> bool {
        self.needed_bytes > self.limit_bytes
    }

    /// Fails with [`Refusal::ResponseTooLarge`] if the limit is exceeded.
    pub(crate) fn check(&self) -> Result<(), Refusal> {
        if !self.is_exceeded() {
            return Ok(());
        }
        Err(Refusal::ResponseTooLarge {
            needed_bytes: self.needed_bytes,
            limit_bytes: self.limit_bytes,
        })
    }

    /// Counts `bytes`. Returns true if they may be kept.
    pub(crate) fn spend(&mut self, bytes: usize) -> bool {
        self.needed_bytes = self.needed_bytes.saturating_add(bytes);
        !self.is_exceeded()
    }

    pub(crate) fn left_bytes(&self) -> usize {
        self.limit_bytes.saturating_sub(self.needed_bytes)
    }

    /// Whether further rows are still kept or measured.
    pub(crate) fn wants_more(&self) -> bool {
        self.needed_bytes <= self.measured_bytes
    }
}
