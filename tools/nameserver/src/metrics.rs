//! The nameserver's own metrics. The listeners count; the gauges are read from the catalog at each scrape.

use prometheus::core::Collector;
use prometheus::{Gauge, IntCounter, IntCounterVec, IntGaugeVec, Opts, Registry, TextEncoder};

use crate::registry::Catalog;

const VALID: &str = "the metric's names are valid and distinct";

/// The counters.
pub(crate) struct Metrics {
    /// By protocol, type of the query and response code.
    pub responses: IntCounterVec,
    pub truncated: IntCounter,
    pub evictions: IntCounter,
}

impl Metrics {
    pub(crate) fn new() -> Metrics {
        let counter = |name, help| IntCounter::with_opts(opts(name, help)).expect(VALID);
        let responses = opts("responses_total", "DNS responses.");
        Metrics {
            responses: IntCounterVec::new(responses, &["protocol", "type", "code"]).expect(VALID),
            truncated: counter(
                "truncated_responses_total",
                "DNS responses that had no room for all their answers.",
            ),
            evictions: counter(
                "evicted_connections_total",
                "TCP connections that were closed to make way for new ones.",
            ),
        }
    }

    /// All metrics in Prometheus's text format.
    pub(crate) fn text(&self, catalog: &Catalog) -> String {
        let registry = Registry::new();
        let add = |metric: Box<dyn Collector>| registry.register(metric).expect(VALID);
        add(Box::new(self.responses.clone()));
        add(Box::new(self.truncated.clone()));
        add(Box::new(self.evictions.clone()));
        add(Box::new(endpoints(catalog)));
        for (name, help, value) in [
            (
                "staleness_seconds",
                "For how long changes may have been missed; 0 while the cluster is connected.",
                catalog.freshness.staleness().as_secs_f64(),
            ),
            (
                "revision",
                "The revision of the answers; 0 until the registry has been read.",
                catalog.revision as f64,
            ),
            (
                "services",
                "Services below the prefix.",
                catalog.services().len() as f64,
            ),
            (
                "problems",
                "Services and endpoints that DNS cannot serve.",
                catalog.problems().count() as f64,
            ),
        ] {
            let gauge = Gauge::with_opts(opts(name, help)).expect(VALID);
            gauge.set(value);
            add(Box::new(gauge));
        }
        let text = TextEncoder::new().encode_to_string(&registry.gather());
        text.expect("gathered metrics have names and values")
    }
}

fn endpoints(catalog: &Catalog) -> IntGaugeVec {
    let (mut healthy, mut failing) = (0, 0);
    for instance in catalog.services().flat_map(|it| &it.instances) {
        healthy += i64::from(instance.is_healthy);
        failing += i64::from(!instance.is_healthy);
    }
    let opts = opts("endpoints", "Endpoints below the prefix.");
    let gauges = IntGaugeVec::new(opts, &["health"]).expect(VALID);
    gauges.with_label_values(&["healthy"]).set(healthy);
    gauges.with_label_values(&["failing"]).set(failing);
    gauges
}

fn opts(name: &str, help: &str) -> Opts {
    Opts::new(name, help).namespace("keystead_dns")
}
