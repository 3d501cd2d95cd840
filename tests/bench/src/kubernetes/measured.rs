//! The latencies and failures of a run, by the kind of call.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Result;
use hdrhistogram::Histogram;
use serde_json::Value;

use crate::report::{histogram, percentiles};

/// What a latency belongs to. The report has these names in lower case.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Call {
    /// The update of a pod, with its retries.
    Pod,
    /// The deletion of a pod and the creation of its successor.
    Replacement,
    Lease,
    Event,
    Get,
    Page,
    /// From the begin of a write until a watcher has its event.
    Watch,
}

/// What was measured since the last reset.
pub struct Measured {
    latencies: RefCell<BTreeMap<Call, Histogram<u64>>>,
    errors: Cell<u64>,
}

impl Measured {
    pub fn new() -> Measured {
        Measured {
            latencies: RefCell::default(),
            errors: Cell::new(0),
        }
    }

    pub fn reset(&self) {
        self.latencies.borrow_mut().clear();
    }

    pub fn record(&self, call: Call, took: Duration) {
        let mut latencies = self.latencies.borrow_mut();
        let latency = latencies.entry(call).or_insert_with(histogram);
        latency.saturating_record(took.as_micros() as u64);
    }

    /// Counts a failure, and prints the first one.
    pub fn check(&self, result: Result<()>) {
        if let Err(error) = result
            && self.errors.replace(self.errors.get() + 1) == 0
        {
            eprintln!("first failed call: {error:#}");
        }
    }

    pub fn errors(&self) -> u64 {
        self.errors.get()
    }

    pub fn json(&self) -> Value {
        let latencies = self.latencies.borrow();
        let named = latencies
            .iter()
            .map(|(call, latency)| (format!("{call:?}").to_lowercase(), percentiles(latency)));
        Value::Object(named.collect())
    }
}
