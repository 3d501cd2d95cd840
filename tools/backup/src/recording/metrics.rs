//! The metrics of a running backup.

use std::cell::Cell;
use std::time::Duration;

use keystead_metrics::{Counter, Families};
use tokio::time::Instant;

use super::queue::State;
use crate::error::Error;
use crate::layout::{ChainDir, Head};
use crate::time::Time;

#[derive(Default)]
pub(super) struct Metrics {
    pub written_bytes: Counter,
    pub chains: Counter,
    pub queued_bytes: Cell<usize>,
    cluster_errors: Counter,
    storage_errors: Counter,
    /// The newest state that was found to be restorable.
    promised: Cell<Option<(ChainDir, Head)>>,
    /// Whether that state currently cannot be restored. This may be temporary, as with an unmounted volume.
    pub is_withheld: Cell<bool>,
    /// When the newest snapshot was taken, since 1970.
    snapshot: Cell<Duration>,
    /// The lag at one moment. `None` while no state is known that can be restored.
    known_lag: Cell<Option<(Duration, Instant)>>,
}

impl Metrics {
    pub(super) fn observe(&self, dir: ChainDir, queue: &State) {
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

    /// All metrics in Prometheus's text format.
    pub(super) fn text(&self) -> String {
        let promised = self.promised().filter(|_| !self.is_withheld.get());
        let lag = promised.and(self.known_lag.get());
        let lag = lag.map(|(lag, at)| lag + at.elapsed());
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
