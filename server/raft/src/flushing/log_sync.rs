//! Waits for this member's own log, before a flush that must include all applied entries.
//!
//! An entry is applied and acknowledged once any majority has it on disk, which need not include
//! this member. A flush stops at the end of the synced log.

use std::io;
use std::time::Duration;

use keystead_storage::Position;
use keystead_storage::wal::Wal;
use tokio::time::{Instant, sleep};

use crate::disks::hung_after;
use crate::log_storage::synced;

/// A barrier in the log would also wait for later entries, for which the disk may have no space.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Returns when the log is on disk up to `position`.
///
/// # Errors
/// The log has made no progress for as long as it takes a disk to count as hung.
pub(crate) async fn until_synced(
    wal: &Wal,
    position: Position,
    election_timeout: Duration,
) -> io::Result<()> {
    let (mut reached, mut since) = (synced(wal), Instant::now());
    while reached < position {
        if since.elapsed() > hung_after(election_timeout) {
            let cause = "this member's disk has not stored its latest writes; use another member";
            return Err(io::Error::new(io::ErrorKind::TimedOut, cause));
        }
        sleep(POLL_INTERVAL).await;
        if synced(wal) > reached {
            (reached, since) = (synced(wal), Instant::now());
        }
    }
    Ok(())
}
