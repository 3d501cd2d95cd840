//! The Raft term with which a cluster continues when it cannot know the last one.
//!
//! Clients such as Patroni reject every response with a lower term than they have seen for a cluster
//! id. A restore, a recovery and a forced promotion keep that id, and may have lost the record of
//! any number of earlier ones. Only the clock has advanced for all of them. No data depend on it:
//! Raft is correct with any term that does not fall within one log.

use std::time::SystemTime;

/// The microseconds since 1970. Elections and switchovers raise a term far more slowly, and the
/// number stays exact in JavaScript and Prometheus until the year 2255.
pub fn clock_term() -> u64 {
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    now.as_micros() as u64
}
