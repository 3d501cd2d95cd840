//! The metrics of a running backup.

use std::sync::atomic::{AtomicI64, Ordering};

use prometheus::core::Collector;
use prometheus::{Gauge, IntCounter, IntCounterVec, IntGauge, Opts, Registry, TextEncoder};

use super::queue::State;
use crate::error::Error;
use crate::layout::Head;
use crate::time::Time;

const VALID: &str = "the metric's names are valid and distinct";

pub(super) struct Metrics {
    pub written_bytes: IntCounter,
    pub chains: IntCounter,
    errors: IntCounterVec,
    revision: IntGauge,
    queued_bytes: IntGauge,
    snapshot: Gauge,
    lag: Gauge,
    /// The last time at which the stored state was the source's. The start of the program, until that is known.
    current_ms: AtomicI64,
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
                "The time since the storage last had all changes of the cluster.",
            ),
            current_ms: AtomicI64::new(Time::now().0),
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
        if queue.has_snapshot {
            self.set_stored(&queue.stored);
        }
    }

    pub(super) fn set_stored(&self, head: &Head) {
        self.revision.set(head.mark.revision);
        self.current_ms.store(head.current.0, Ordering::Relaxed);
    }

    pub(super) fn set_snapshot(&self, taken: Time) {
        self.snapshot
            .set(taken.since(Time::default()).as_secs_f64());
    }

    pub(super) fn failed(&self, error: &Error) {
        let side = match error {
            Error::Cluster(_) | Error::Feed(_) => "cluster",
            _ => "storage",
        };
        self.errors.with_label_values(&[side]).inc();
    }

    /// All metrics in Prometheus's text format.
    pub(super) fn text(&self) -> String {
        let current = Time(self.current_ms.load(Ordering::Relaxed));
        self.lag.set(Time::now().since(current).as_secs_f64());
        let text = TextEncoder::new().encode_to_string(&self.registry.gather());
        text.expect("gathered metrics have names and values")
    }
}
