//! The results of the health checks that clients request over HTTP.

use std::collections::BTreeMap;

use keystead_metrics::Families;
use parking_lot::Mutex;

/// Counts the results. Checks are rare, so one lock is enough.
#[derive(Default)]
pub(crate) struct HealthChecks(Mutex<Results>);

#[derive(Default)]
struct Results {
    /// The responses of `/health`.
    health: Counts,
    /// The checks of `/livez` and `/readyz`, by probe and name.
    probes: BTreeMap<(&'static str, &'static str), Counts>,
}

#[derive(Clone, Copy, Default)]
struct Counts {
    successes: u64,
    failures: u64,
    last_succeeded: bool,
}

impl Counts {
    fn add(&mut self, success: bool) {
        self.successes += u64::from(success);
        self.failures += u64::from(!success);
        self.last_succeeded = success;
    }
}

impl HealthChecks {
    /// Counts a response of `/health`.
    pub(crate) fn count_health(&self, success: bool) {
        self.0.lock().health.add(success);
    }

    /// Counts one check of the probe `livez` or `readyz`.
    pub(crate) fn count_check(&self, probe: &'static str, name: &'static str, success: bool) {
        let mut results = self.0.lock();
        results
            .probes
            .entry((probe, name))
            .or_default()
            .add(success);
    }
}

pub(crate) fn collect(checks: &HealthChecks, families: &mut Families) {
    let results = checks.0.lock();
    families.counter(
        "etcd_server_health_success",
        "The total number of successful health checks",
        results.health.successes,
    );
    families.counter(
        "etcd_server_health_failures",
        "The total number of failed health checks",
        results.health.failures,
    );
    let labels = |(probe, name): &(&str, &str)| {
        [("name", (*name).to_owned()), ("type", (*probe).to_owned())]
    };
    let last = results.probes.iter();
    families.gauges(
        "etcd_server_healthcheck",
        "The result of each kind of healthcheck.",
        last.map(|(check, counts)| (labels(check), f64::from(u8::from(counts.last_succeeded)))),
    );
    let counted = results.probes.iter().flat_map(|(check, counts)| {
        let [name, probe] = labels(check);
        [("error", counts.failures), ("success", counts.successes)].map(|(status, count)| {
            let status = ("status", status.to_owned());
            ([name.clone(), status, probe.clone()], count)
        })
    });
    // As in etcd, a result that never occurred has no series.
    families.counters(
        "etcd_server_healthchecks_total",
        "The total number of each kind of healthcheck.",
        counted.filter(|(_, count)| *count > 0),
    );
}
