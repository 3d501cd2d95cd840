//! The options of a log. They do not change while it is open.

use std::hash::{BuildHasher, RandomState};

/// The options of a log.
#[derive(Clone, Debug)]
pub struct Options {
    /// The size of a log's first segment file. Each further one is twice as long as the one before,
    /// up to `segment_bytes`, so that a small log needs little space.
    pub first_segment_bytes: u64,
    /// The largest size of a segment file. Large segments are switched less often; small ones can
    /// be recycled sooner after a purge.
    pub segment_bytes: u64,
    /// The number of prepared segments. Further segments are removed instead of recycled, which
    /// bounds the disk space that remains in use after many purges.
    pub ready_segments_max: usize,
    /// Payload bytes of the newest entries that stay in memory for the state machine and for
    /// followers that keep up: twice the size of one message to a follower. Slower followers are
    /// served from the segments.
    pub recent_bytes_max: usize,
    /// Bytes that may wait for the disk before [`WalError::QueueFull`]. The proposer and the
    /// leader's messages have much lower limits; this one bounds the memory if the disk stalls.
    pub queue_bytes_max: usize,
    /// The largest batch, except for a single larger operation. Bounds the duration of one sync,
    /// and so how long an operation waits for the batch before it.
    pub batch_bytes_max: usize,
    /// The id of a new log, which every batch contains. An existing log keeps its id. Clients must
    /// not be able to guess it, or they could write a payload that recovery reads as a batch.
    pub log_id: u64,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            first_segment_bytes: 1 << 20,
            segment_bytes: 64 << 20,
            ready_segments_max: 4,
            recent_bytes_max: 8 << 20,
            queue_bytes_max: 256 << 20,
            batch_bytes_max: 4 << 20,
            log_id: RandomState::new().hash_one(0),
        }
    }
}
