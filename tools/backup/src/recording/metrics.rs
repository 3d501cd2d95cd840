//! The metrics of a running backup.

use std::cell::Cell;
use std::time::Duration;

use prometheus::core::Collector;
use prometheus::{Gauge, IntCounter, IntCounterVec, IntGauge, Opts, Registry, TextEncoder};
use tokio::time::Instant;

use super::queue::State;
use crate::error::Error;
use crate::layout::Head;
use crate::time::Time;

const VALID: &str = "the metric's names are valid and distinct";

pub(super) struct Metrics {
    pub written_bytes: IntCounter,
    pub chains: IntCounter,
    pub queued_bytes: IntGauge,
    errors: IntCounterVec,
    revision: IntGauge,
    snapshot: Gauge,
    lag: Gauge,
    /// The lag at one moment. `None` while no state is known that can be restored.
    known_lag: Cell<Option<(Duration, Instant)>>,
    registry: Registry,
}

impl Metrics {
    pub(super) fn new() -> Metrics {
        let opts = |name: &str, help: &str| Opts::new(name, help).namespace("keystead_backup");
        let counter = |name, help| IntCounter::with_opts(opts(name, help)).expect(VALID);
        let count = |name, help| IntGauge::with_opts(opts(name, help)).expect(VALID);
        let seconds = |name, help| Gauge::with_opts(opts(name, help)).expect(VALID);
        let errors = opts("errors_total", "Failures, by what has failed.");
        let metrics = Metrics {
            written_bytes: counter("written_bytes_total", "Bytes that were stored."),
            chains: counter(
                "chains_total",
                "Chains that were begun. There may be a gap before each.",
            ),
            errors: IntCounterVec::new(errors, &["side"]).expect(VALID),
            revision: count("revision", "The newest revision that can be restored."),
            queued_bytes: count("queued_bytes", "Changes that were read and are not stored."),
            snapshot: seconds(
                "snapshot_timestamp_seconds",
                "When the newest stored snapshot was taken.",
            ),
            lag: seconds(
                "lag_seconds",
                "The time since a restore last gave all changes of the primary.",
            ),
            known_lag: Cell::default(),
            registry: Registry::new(),
        };
        for side in ["cluster", "storage"] {
            metrics.errors.with_label_values(&[side]).reset();
        }
        let all: [Box<dyn Collector>; 7] = [
            Box::new(metrics.written_bytes.clone()),
            Box::new(metrics.chains.clone()),
            Box::new(metrics.errors.clone()),
            Box::new(metrics.revision.clone()),
            Box::new(metrics.queued_bytes.clone()),
            Box::new(metrics.snapshot.clone()),
            Box::new(metrics.lag.clone()),
        ];
        for metric in all {
            metrics.registry.register(metric).expect(VALID);
        }
        metrics
    }

    pub(super) fn observe(&self, queue: &State) {
        self.queued_bytes.set(queue.bytes as i64);
        let Some(coverage) = queue.coverage else {
            return;
        };
        let Some((taken, _)) = coverage.snapshot else {
            return self.set_unrestorable();
        };
        self.snapshot
            .set(taken.since(Time::default()).as_secs_f64());
        self.revision.set(queue.stored.head.mark.revision);
        if let Some(confirmed) = queue.stored.confirmed {
            self.known_lag.set(Some((Duration::ZERO, confirmed)));
        }
    }

    /// Begins with what an earlier recorder has stored, so that a restart does not hide a lag.
    pub(super) fn set_found(&self, head: &Head) {
        self.revision.set(head.mark.revision);
        let lag = Time::now().since(head.current);
        self.known_lag.set(Some((lag, Instant::now())));
    }

    pub(super) fn set_unrestorable(&self) {
        self.revision.set(0);
        self.known_lag.set(None);
    }

    pub(super) fn is_blank(&self) -> bool {
        self.known_lag.get().is_none()
    }

    pub(super) fn failed(&self, error: &Error) {
        let side = match error {
            Error::Cluster(_) | Error::Feed(_) | Error::NoPrimary(_) => "cluster",
            _ => "storage",
        };
        self.errors.with_label_values(&[side]).inc();
    }

    /// All metrics in Prometheus's text format.
    pub(super) fn text(&self) -> String {
        let lag = self.known_lag.get().map(|(lag, at)| lag + at.elapsed());
        self.lag
            .set(lag.map_or(f64::INFINITY, |lag| lag.as_secs_f64()));
        let text = TextEncoder::new().encode_to_string(&self.registry.gather());
        text.expect("gathered metrics have names and values")
    }
}
