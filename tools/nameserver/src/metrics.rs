//! The nameserver's own metrics. The listeners count; the gauges are read from the catalog at each scrape.

use std::collections::BTreeMap;

use keystead_client::mutex::Mutex;
use keystead_metrics::{Families, SharedCounter};

use crate::registry::Catalog;

/// The counters.
#[derive(Default)]
pub(crate) struct Metrics {
    /// By response code, protocol and type of the query.
    pub responses: Mutex<BTreeMap<[&'static str; 3], u64>>,
    pub truncated: SharedCounter,
    pub evictions: SharedCounter,
}

impl Metrics {
    /// All metrics in Prometheus's text format.
    pub(crate) fn text(&self, catalog: &Catalog) -> String {
        let mut families = Families::default();
        let responses = self
            .responses
            .lock()
            .clone()
            .into_iter()
            .map(|(labels, count)| {
                let [code, protocol, kind] = labels.map(str::to_owned);
                (
                    [("code", code), ("protocol", protocol), ("type", kind)],
                    count,
                )
            });
        families.counters("keystead_dns_responses_total", "DNS responses.", responses);
        families.counter(
            "keystead_dns_truncated_responses_total",
            "DNS responses that were too small to hold all answer records.",
            self.truncated.get(),
        );
        families.counter(
            "keystead_dns_evicted_connections_total",
            "TCP connections that were closed to make way for new ones.",
            self.evictions.get(),
        );
        let endpoints = [("failing", false), ("healthy", true)].map(|(health, is_healthy)| {
            let instances = catalog.services().flat_map(|it| &it.instances);
            let count = instances.filter(|it| it.is_healthy == is_healthy).count();
            ([("health", health.to_owned())], count as f64)
        });
        families.gauges(
            "keystead_dns_endpoints",
            "Endpoints below the prefix.",
            endpoints,
        );
        for (name, help, value) in [
            (
                "keystead_dns_staleness_seconds",
                "Seconds during which changes may have been missed; 0 while the cluster is connected.",
                catalog.status.freshness.staleness().as_secs_f64(),
            ),
            (
                "keystead_dns_revision",
                "The registry revision that responses are based on; 0 until the registry has been read.",
                catalog.status.revision as f64,
            ),
            (
                "keystead_dns_services",
                "Services below the prefix.",
                catalog.services().len() as f64,
            ),
            (
                "keystead_dns_problems",
                "Services and endpoints that DNS cannot serve.",
                catalog.problems().count() as f64,
            ),
        ] {
            families.gauge(name, help, value);
        }
        families.text()
    }
}
