//! The result of a run, as JSON for the scripts.

use std::time::Duration;

use hdrhistogram::Histogram;
use serde_json::{Value, json};

use crate::usage::Usage;

/// Longer latencies are recorded as this value.
const LONGEST_US: u64 = 600_000_000;

/// Latencies of one thread or one run, in microseconds with three significant digits.
pub fn histogram() -> Histogram<u64> {
    Histogram::new_with_bounds(1, LONGEST_US, 3)
        .expect("the bounds and digits are within the histogram's range")
}

/// The number of latencies, their median, their 99th percentile and the longest.
pub fn percentiles(latency: &Histogram<u64>) -> Value {
    json!({
        "count": latency.len(),
        "p50_ms": milliseconds(latency, 0.5),
        "p99_ms": milliseconds(latency, 0.99),
        "max_ms": milliseconds(latency, 1.0),
    })
}

fn milliseconds(latency: &Histogram<u64>, quantile: f64) -> f64 {
    latency.value_at_quantile(quantile) as f64 / 1e3
}

/// One workload's result. An operation is one call.
pub struct Report {
    pub workload: String,
    pub clients: usize,
    pub connections: usize,
    pub operations: u64,
    /// All calls including the warm-up, as the server's own counters show them.
    pub calls: u64,
    pub errors: u64,
    pub elapsed: Duration,
    pub latency: Histogram<u64>,
    /// The usage of the generator itself during the measured time.
    pub own: Usage,
    /// The usage of the processes given with `--pid`.
    pub server: Option<Usage>,
}

impl Report {
    fn rate(&self) -> f64 {
        self.operations as f64 / self.elapsed.as_secs_f64().max(1e-9)
    }

    fn per_operation(&self, amount: f64) -> f64 {
        amount / self.operations.max(1) as f64
    }

    fn cpu_us(&self, usage: &Usage) -> f64 {
        self.per_operation(usage.cpu.as_secs_f64() * 1e6)
    }

    fn milliseconds(&self, quantile: f64) -> f64 {
        milliseconds(&self.latency, quantile)
    }

    pub fn json(&self) -> Value {
        json!({
            "workload": self.workload,
            "clients": self.clients,
            "connections": self.connections,
            "operations": self.operations,
            "calls": self.calls,
            "errors": self.errors,
            "elapsed_secs": self.elapsed.as_secs_f64(),
            "rate": self.rate(),
            "p50_ms": self.milliseconds(0.5),
            "p99_ms": self.milliseconds(0.99),
            "max_ms": self.milliseconds(1.0),
            "own_cpu_us": self.cpu_us(&self.own),
            "server_cpu_us": self.server.as_ref().map(|usage| self.cpu_us(usage)),
            "server_written_bytes": self.server.as_ref().map(|usage| self.per_operation(usage.written_bytes as f64)),
        })
    }
}
