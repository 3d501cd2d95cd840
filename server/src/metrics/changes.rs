//! The metrics `keystead_changes_*`: the streams with which backups and standbys read this member's
//! log.

use keystead_metrics::{Families, SharedCounter};

/// The counters of all streams.
#[derive(Default)]
pub(crate) struct ChangeStreams {
    pub(crate) sent_bytes: SharedCounter,
    /// Streams that the log could not continue.
    pub(crate) gaps: SharedCounter,
}

pub(crate) fn collect(streams: &ChangeStreams, lags: Vec<u64>, families: &mut Families) {
    families.gauge(
        "keystead_changes_streams",
        "Number of backup agents and standbys that are reading this member's log.",
        lags.len() as f64,
    );
    families.gauge(
        "keystead_changes_unsent_entries",
        "Applied log entries that were not sent to the slowest backup or standby yet.",
        lags.into_iter().max().unwrap_or(0) as f64,
    );
    families.counter(
        "keystead_changes_sent_bytes_total",
        "Bytes of changes sent to backups and standbys.",
        streams.sent_bytes.get(),
    );
    families.counter(
        "keystead_changes_gaps_total",
        "Number of times that a backup or a standby could not resume from its position in the log.",
        streams.gaps.get(),
    );
}
