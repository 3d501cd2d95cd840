//! `keystead check perf`: writes at a fixed rate for a while, and evaluates whether the cluster
//! kept up. The loads, the limits and the result lines are etcdctl's. The caller deletes the
//! written keys.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use keystead_client::Client;
use tokio::task::{JoinError, JoinSet};
use tokio::time::{Instant, sleep_until};

/// The length of the keys after the prefix.
const KEY_BYTES: usize = 256;
const VALUE_BYTES: usize = 1024;

/// The write rate of a test.
#[derive(Clone, Copy)]
pub struct Load {
    writes_per_sec: u64,
    /// The number of clients that share the writes.
    pub clients: usize,
}

impl Load {
    /// Returns the load `s`, `m`, `l` or `xl`.
    pub fn named(name: &str) -> Option<Load> {
        let (writes_per_sec, clients) = match name {
            "s" | "small" => (150, 50),
            "m" | "medium" => (1000, 200),
            "l" | "large" => (8000, 500),
            "xl" | "xLarge" => (15_000, 1000),
            _ => return None,
        };
        Some(Load {
            writes_per_sec,
            clients,
        })
    }
}

/// Schedules the writes of all clients.
struct Pacer {
    start: Instant,
    end: Instant,
    writes_per_sec: u64,
    next: AtomicU64,
    stopped: AtomicBool,
}

impl Pacer {
    /// Waits until the next write is due. Returns false when the test is over.
    async fn wait(&self) -> bool {
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        let due =
            self.start + Duration::from_secs(1).mul_f64(number as f64 / self.writes_per_sec as f64);
        if due >= self.end {
            return false;
        }
        sleep_until(due).await;
        !self.stopped.load(Ordering::Relaxed)
    }
}

/// The results of the writes.
#[derive(Default)]
pub struct Report {
    latencies_secs: Vec<f64>,
    /// The number of errors by message.
    errors: BTreeMap<String, u64>,
    took: Duration,
}

/// Writes keys under `prefix` until `duration` is over or `stop` completes.
///
/// # Errors
/// A task has panicked. Failed writes are part of the report.
pub async fn write(
    clients: Vec<Client>,
    load: Load,
    prefix: &str,
    duration: Duration,
    stop: impl Future<Output = ()>,
) -> Result<Report, JoinError> {
    let start = Instant::now();
    let pacer = Arc::new(Pacer {
        start,
        end: start + duration,
        writes_per_sec: load.writes_per_sec,
        next: AtomicU64::new(0),
        stopped: AtomicBool::new(false),
    });
    let mut writers = JoinSet::new();
    for client in clients {
        writers.spawn(write_paced(client, pacer.clone(), prefix.to_owned()));
    }
    let mut stop = pin!(stop);
    let mut report = Report::default();
    loop {
        tokio::select! {
            written = writers.join_next() => match written {
                Some(written) => report.add(written?),
                None => break,
            },
            () = &mut stop, if !pacer.stopped.load(Ordering::Relaxed) => pacer.stopped.store(true, Ordering::Relaxed),
        }
    }
    report.took = start.elapsed();
    Ok(report)
}

async fn write_paced(client: Client, pacer: Arc<Pacer>, prefix: String) -> Report {
    let mut report = Report::default();
    let value = vec![0; VALUE_BYTES];
    while pacer.wait().await {
        let key = format!("{prefix}{:0KEY_BYTES$x}", fastrand::u64(..));
        let began = Instant::now();
        match client.put(key, value.clone()).await {
            Ok(_) => report.latencies_secs.push(began.elapsed().as_secs_f64()),
            Err(error) => *report.errors.entry(error.message).or_default() += 1,
        }
    }
    report
}

impl Report {
    fn add(&mut self, other: Report) {
        self.latencies_secs.extend(other.latencies_secs);
        for (error, count) in other.errors {
            *self.errors.entry(error).or_default() += count;
        }
    }

    /// Returns etcdctl's result lines, and whether the cluster passed.
    pub fn evaluate(&self, load: Load) -> (Vec<String>, bool) {
        let count = self.latencies_secs.len().max(1) as f64;
        let mean = self.latencies_secs.iter().sum::<f64>() / count;
        let squares: f64 = self
            .latencies_secs
            .iter()
            .map(|secs| (secs - mean).powi(2))
            .sum();
        let deviation = (squares / count).sqrt();
        let slowest = self.latencies_secs.iter().copied().fold(0.0, f64::max);
        let rate = self.latencies_secs.len() as f64 / self.took.as_secs_f64();
        let mut lines = Vec::new();
        let mut passed = self.errors.is_empty();
        if !passed {
            lines.push("FAIL: too many errors".to_owned());
        }
        for (error, count) in &self.errors {
            lines.push(format!("FAIL: ERROR({error}) -> {count}"));
        }
        let mut check = |good: bool, pass: String, fail: String| {
            lines.push(if good { pass } else { fail });
            passed &= good;
        };
        let shown = rate as u64 + 1;
        check(
            rate / load.writes_per_sec as f64 > 0.9,
            format!("PASS: Throughput is {shown} writes/s"),
            format!("FAIL: Throughput too low: {shown} writes/s"),
        );
        check(
            slowest <= 0.5,
            format!("PASS: Slowest request took {slowest:.6}s"),
            format!("Slowest request took too long: {slowest:.6}s"),
        );
        check(
            deviation <= 0.1,
            format!("PASS: Stddev is {deviation:.6}s"),
            format!("Stddev too high: {deviation:.6}s"),
        );
        lines.push(if passed { "PASS" } else { "FAIL" }.to_owned());
        (lines, passed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_result_lines_are_those_of_etcdctl() {
        let load = Load::named("s").expect("a valid load");
        let mut report = Report {
            latencies_secs: vec![0.001; 1500],
            took: Duration::from_secs(10),
            ..Report::default()
        };
        let (lines, passed) = report.evaluate(load);
        assert!(passed);
        let expected = [
            "PASS: Throughput is 151 writes/s",
            "PASS: Slowest request took 0.001000s",
            "PASS: Stddev is 0.000000s",
            "PASS",
        ];
        assert_eq!(lines, expected);
        report.latencies_secs = vec![0.001, 0.7];
        report.errors.insert("refused".to_owned(), 3);
        let (lines, passed) = report.evaluate(load);
        assert!(!passed);
        let expected = [
            "FAIL: too many errors",
            "FAIL: ERROR(refused) -> 3",
            "FAIL: Throughput too low: 1 writes/s",
            "Slowest request took too long: 0.700000s",
            "Stddev too high: 0.349500s",
            "FAIL",
        ];
        assert_eq!(lines, expected);
    }
}
