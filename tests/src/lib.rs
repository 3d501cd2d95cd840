//! What the tests of whole members need beyond the testbed, which this crate re-exports: clients of
//! raw protocols, and sessions that record every response, so that two servers can be compared. It
//! contains no tests of the product.

mod certificates;
mod file_activity;
mod frame_client;
mod host;
mod http_client;
mod keep_alive;
mod kinds;
mod random;
mod recording;
mod session;
mod unary;
mod watch;

pub use certificates::{Authority, Issued};
pub use file_activity::{FileActivity, oldest_segment};
pub use frame_client::{FrameClient, header_field};
pub use host::Host;
pub use http_client::{HttpResponse, http, mask_json, metric, post};
pub use keep_alive::{keep_alive, keep_alive_as};
pub use keystead_harness::{
    SmallDisk, is_long, optional_oracle, oracle, seed, skip, skip_unless_long, times, uses_oracle,
};
pub use keystead_testbed::*;
pub use kinds::{both_kinds, kinds, on_each_with};
pub use random::Random;
pub use session::{Session, compare_transcripts, on_both, on_both_with};
pub use unary::Unary;
pub use watch::WatchStream;

/// Limits so small that a member flushes, checkpoints and starts new log segments within a fraction
/// of a second. They also keep the disk space per test small.
pub const TINY_LIMITS: [&str; 12] = [
    "--wal-segment-bytes",
    "65536",
    "--ring-bytes",
    "16384",
    "--flush-interval",
    "10ms",
    "--flush-bytes",
    "16384",
    "--unflushed-limit-bytes",
    "4194304",
    "--checkpoint-interval",
    "50ms",
];
