//! The metrics and the readiness of a running backup.

use std::cell::Cell;
use std::time::Duration;

use keystead_metrics::{Counter, Families};
use tokio::time::Instant;

use super::queue::UploadState;
use crate::error::Error;
use crate::layout::{ChainDir, Head};
use crate::time::Time;

/// The lag that a ready agent may have beyond its write interval. The alerting rules have the same
/// threshold.
const MAX_READY_LAG: Duration = Duration::from_secs(60);

#[derive(Default)]
pub(super) struct Metrics {
    pub written_bytes: Counter,
    pub chains: Counter,
    pub queued_bytes: Cell<usize>,
    cluster_errors: Counter,
    storage_errors: Counter,
    /// The newest state that was found to be restorable.
    promised: Cell<Option<(ChainDir, Head)>>,
    /// Whether that state currently cannot be restored. This may be temporary, as with an unmounted
    /// volume.
    pub is_withheld: Cell<bool>,
    /// When the newest snapshot was taken, since 1970.
    snapshot: Cell<Duration>,
    /// The lag at one moment. `None` while no state is known that can be restored.
    known_lag: Cell<Option<(Duration, Instant)>>,
}

impl Metrics {
    pub(super) fn observe(&self, dir: ChainDir, queue: &UploadState) {
        self.queued_bytes.set(queue.bytes);
        let Some(coverage) = queue.coverage else {
            return;
        };
        let Some((taken, _)) = coverage.snapshot else {
            return self.set_unrestorable();
        };
        self.snapshot.set(taken.since(Time::default()));
        self.promised.set(Some((dir, queue.stored.head)));
        self.is_withheld.set(false);
        if let Some(confirmed) = queue.stored.confirmed {
            self.known_lag.set(Some((Duration::ZERO, confirmed)));
        }
    }

    /// Begins with what an earlier recorder has stored, so that a restart does not hide a lag.
    pub(super) fn set_found(&self, dir: ChainDir, head: Head) {
        self.promised.set(Some((dir, head)));
        let lag = Time::now().since(head.current);
        self.known_lag.set(Some((lag, Instant::now())));
    }

    pub(super) fn set_unrestorable(&self) {
        self.promised.set(None);
        self.known_lag.set(None);
    }

    pub(super) fn promised(&self) -> Option<(ChainDir, Head)> {
        self.promised.get()
    }

    pub(super) fn is_blank(&self) -> bool {
        self.known_lag.get().is_none()
    }

    pub(super) fn failed(&self, error: &Error) {
        let errors = match error {
            Error::Cluster(_) | Error::Feed(_) | Error::NoPrimary(_) => &self.cluster_errors,
            _ => &self.storage_errors,
        };
        errors.add(1);
    }

    /// Whether the backup works. The error is the reason why it does not.
    pub(super) fn readiness(&self, write_interval: Duration) -> Result<(), &'static str> {
        readiness(self.lag(), self.written_bytes.get(), write_interval)
    }

    fn restorable(&self) -> Option<(ChainDir, Head)> {
        self.promised().filter(|_| !self.is_withheld.get())
    }

    fn lag(&self) -> Option<Duration> {
        let known = self.restorable().and(self.known_lag.get());
        known.map(|(lag, at)| lag + at.elapsed())
    }

    /// All metrics in Prometheus's text format.
    pub(super) fn text(&self) -> String {
        let (promised, lag) = (self.restorable(), self.lag());
        let mut families = Families::default();
        let errors = [
            ("cluster", &self.cluster_errors),
            ("storage", &self.storage_errors),
        ];
        let errors = errors.map(|(side, count)| ([("side", side.to_owned())], count.get()));
        families.counters(
            "keystead_backup_errors_total",
            "Failures, by the component that failed.",
            errors,
        );
        families.counter(
            "keystead_backup_written_bytes_total",
            "Bytes that were stored.",
            self.written_bytes.get(),
        );
        families.counter(
            "keystead_backup_chains_total",
            "Backup chains that were started. There may be a gap before each.",
            self.chains.get(),
        );
        families.gauge(
            "keystead_backup_revision",
            "The newest revision that can be restored.",
            promised.map_or(0, |(_, head)| head.mark.revision) as f64,
        );
        families.gauge(
            "keystead_backup_queued_bytes",
            "Changes that were read and are not stored.",
            self.queued_bytes.get() as f64,
        );
        families.gauge(
            "keystead_backup_snapshot_timestamp_seconds",
            "When the newest stored snapshot was taken.",
            self.snapshot.get().as_secs_f64(),
        );
        families.gauge(
            "keystead_backup_lag_seconds",
            "Seconds since the backup last contained all changes of the primary.",
            lag.map_or(f64::INFINITY, |lag| lag.as_secs_f64()),
        );
        families.text()
    }
}

fn readiness(
    lag: Option<Duration>,
    written_bytes: u64,
    write_interval: Duration,
) -> Result<(), &'static str> {
    match lag {
        None => Err("the backup has no restorable state"),
        // A recent state from an earlier agent does not prove that this one may write.
        Some(_) if written_bytes == 0 => Err("this agent has stored nothing yet"),
        Some(lag) if lag.saturating_sub(write_interval) > MAX_READY_LAG => {
            Err("the backup lags behind the cluster")
        }
        Some(_) => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_agent_is_ready_until_its_lag_exceeds_the_write_interval_by_a_minute() {
        let secs = Duration::from_secs;
        for (lag, interval, is_ready) in [(61, 1, true), (62, 1, false), (300, 300, true)] {
            let found = readiness(Some(secs(lag)), 1, secs(interval));
            assert_eq!(found.is_ok(), is_ready, "a lag of {lag} s");
        }
    }
}
