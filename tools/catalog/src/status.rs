//! How current a catalog is.

use std::sync::Arc;
use std::time::{Duration, Instant};

use keystead_metrics::Families;

use crate::instance::Instance;

/// What health checks and metrics report about a catalog.
#[derive(Clone, Copy, Debug)]
pub struct Status {
    /// Whether changes may have been missed.
    pub freshness: Freshness,
    /// The revision of the last change or of the last complete read.
    pub revision: i64,
}

impl Default for Status {
    fn default() -> Status {
        Status {
            freshness: Freshness::Loading(Instant::now()),
            revision: 0,
        }
    }
}

impl Status {
    /// Adds the gauges that every server has. `services` are the instances of each service.
    pub fn export<'a>(
        self,
        families: &mut Families,
        prefix: &str,
        services: impl ExactSizeIterator<Item = &'a [Arc<Instance>]>,
    ) {
        families.gauge(
            &format!("{prefix}_staleness_seconds"),
            "Seconds during which changes may have been missed; 0 while the cluster is connected.",
            self.freshness.staleness().as_secs_f64(),
        );
        families.gauge(
            &format!("{prefix}_revision"),
            "The registry revision that responses are based on; 0 until the registry has been read.",
            self.revision as f64,
        );
        families.gauge(
            &format!("{prefix}_services"),
            "Services below the prefix.",
            services.len() as f64,
        );
        let mut endpoints = ["failing", "healthy"].map(|it| ([("health", it.to_owned())], 0.0));
        for instance in services.flatten() {
            endpoints[usize::from(instance.is_healthy)].1 += 1.0;
        }
        families.gauges(
            &format!("{prefix}_endpoints"),
            "Endpoints below the prefix.",
            endpoints,
        );
    }
}

/// The state of a catalog's watch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Freshness {
    /// The registry has not been read since the start at this time.
    Loading(Instant),
    /// The watch is connected.
    Current,
    /// The catalog was last known to be complete at this time.
    Stale(Instant),
}

impl Freshness {
    /// Whether the registry has yet to be read.
    pub fn is_loading(self) -> bool {
        matches!(self, Freshness::Loading(_))
    }

    /// For how long changes may have been missed.
    pub fn staleness(self) -> Duration {
        match self {
            Freshness::Loading(since) | Freshness::Stale(since) => since.elapsed(),
            Freshness::Current => Duration::ZERO,
        }
    }
}
