//! The nameserver's own metrics. The listeners count; the gauges are read from the catalog at each
//! scrape.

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
        families.gauge(
            "keystead_dns_problems",
            "Services and endpoints that DNS cannot serve.",
            catalog.problems().count() as f64,
        );
        let services = catalog.services().map(|it| &*it.instances);
        catalog
            .status
            .export(&mut families, "keystead_dns", services);
        families.text()
    }
}
