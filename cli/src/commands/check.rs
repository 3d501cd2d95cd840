//! `check perf`: writes at a fixed rate for a while and reports whether the cluster keeps up. The
//! loads and limits are etcdctl's.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use clap::Subcommand;
use indicatif::{ProgressBar, ProgressStyle};
use keystead_client::{Client, Compact, Delete, KeyRange, Range};
use keystead_supervisor::StopSignals;
use tokio::task::JoinSet;
use tokio::time::{Instant, interval, sleep_until};

use crate::command_error::{CommandError, Exit, Result};
use crate::context::Context;

/// The length of the keys after the prefix.
const KEY_BYTES: usize = 256;
const VALUE_BYTES: usize = 1024;
/// The time limit for compaction and defragmentation after the test. They may take longer than a
/// normal command.
const CLEANUP: Duration = Duration::from_secs(30);

/// Tests the performance of the cluster
#[derive(Subcommand)]
#[command(after_help = "Example: keystead check perf")]
pub enum Check {
    /// Writes for a minute and reports whether the cluster keeps up with the rate
    #[command(after_help = "\
s is 150 writes a second by 50 clients, m 1000 by 200, l 8000 by 500, and xl 15000 by 1000.

Example: keystead check perf --load m --auto-compact")]
    Perf {
        /// Load: s, m, l or xl
        #[arg(long, default_value = "s")]
        load: String,
        /// Prefix of the written keys. No key with this prefix may exist
        #[arg(long, default_value = "/etcdctl-check-perf/")]
        prefix: String,
        /// Duration of the test
        #[arg(long, value_parser = keystead_duration::parse, default_value = "60s")]
        duration: Duration,
        /// Compact the history after the test
        #[arg(long)]
        auto_compact: bool,
        /// Defragment the endpoints after the test
        #[arg(long)]
        auto_defrag: bool,
    },
}

/// The write rate of a test.
#[derive(Clone, Copy)]
struct Load {
    writes_per_sec: u64,
    clients: usize,
}

impl Load {
    fn named(name: &str) -> Option<Load> {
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

impl Check {
    pub async fn run(self, context: Context) -> Result<()> {
        let Check::Perf {
            load,
            prefix,
            duration,
            auto_compact,
            auto_defrag,
        } = self;
        let Some(load) = Load::named(&load) else {
            let message = format!("unknown load option {load}");
            return Err(CommandError::new(Exit::BadFeature, message));
        };
        let keys = KeyRange::prefix(prefix.clone());
        let existing = Range {
            limit: 1,
            ..Range::new(keys.clone())
        };
        if !context.client.range(existing).await?.kvs.is_empty() {
            let message = format!(
                "prefix {prefix:?} has keys. Delete with 'etcdctl del --prefix {prefix}' first"
            );
            return Err(CommandError::new(Exit::InvalidInput, message));
        }
        let mut signals = StopSignals::listen()?;
        let report = write(&context, load, &prefix, duration, &mut signals).await?;
        clean_up(&context, keys, auto_compact).await?;
        for endpoint in context.endpoints.iter().filter(|_| auto_defrag) {
            context
                .printer
                .etcdctl_line(&format!("Defragmenting {endpoint:?}"))?;
            context
                .at(endpoint)?
                .with_deadline(CLEANUP)
                .defragment()
                .await?;
            context
                .printer
                .etcdctl_line(&format!("Defragmented {endpoint:?}"))?;
        }
        let (lines, passed) = report.verdict(load);
        for line in lines {
            context.printer.etcdctl_line(&line)?;
        }
        if passed {
            Ok(())
        } else {
            Err(CommandError::already_reported())
        }
    }
}

/// Schedules the writes of all clients.
struct Pace {
    start: Instant,
    end: Instant,
    writes_per_sec: u64,
    next: AtomicU64,
    stopped: AtomicBool,
}

impl Pace {
    /// Waits until the next write is due. Returns false when the test is over.
    async fn turn(&self) -> bool {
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
struct Report {
    latencies_secs: Vec<f64>,
    /// The number of errors by message.
    errors: BTreeMap<String, u64>,
    took: Duration,
}

async fn write(
    context: &Context,
    load: Load,
    prefix: &str,
    duration: Duration,
    signals: &mut StopSignals,
) -> Result<Report> {
    let start = Instant::now();
    let pace = Arc::new(Pace {
        start,
        end: start + duration,
        writes_per_sec: load.writes_per_sec,
        next: AtomicU64::new(0),
        stopped: AtomicBool::new(false),
    });
    let mut writers = JoinSet::new();
    for number in 0..load.clients {
        // Each client has its own connection. The endpoints take turns.
        let client = context.at(&context.endpoints[number % context.endpoints.len()])?;
        writers.spawn(write_in_turn(client, pace.clone(), prefix.to_owned()));
    }
    let bar = ProgressBar::new(duration.as_secs()).with_style(style());
    let mut seconds = interval(Duration::from_secs(1));
    let mut report = Report::default();
    loop {
        tokio::select! {
            written = writers.join_next() => match written {
                Some(written) => report.add(written.map_err(|error| CommandError::new(Exit::Error, error.to_string()))?),
                None => break,
            },
            _ = seconds.tick() => bar.set_position(start.elapsed().as_secs()),
            () = signals.next() => pace.stopped.store(true, Ordering::Relaxed),
        }
    }
    bar.finish_and_clear();
    report.took = start.elapsed();
    Ok(report)
}

async fn write_in_turn(client: Client, pace: Arc<Pace>, prefix: String) -> Report {
    let mut report = Report::default();
    let value = vec![0; VALUE_BYTES];
    while pace.turn().await {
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
    fn verdict(&self, load: Load) -> (Vec<String>, bool) {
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
        let mut judge = |good: bool, pass: String, fail: String| {
            lines.push(if good { pass } else { fail });
            passed &= good;
        };
        let shown = rate as u64 + 1;
        judge(
            rate / load.writes_per_sec as f64 > 0.9,
            format!("PASS: Throughput is {shown} writes/s"),
            format!("FAIL: Throughput too low: {shown} writes/s"),
        );
        judge(
            slowest <= 0.5,
            format!("PASS: Slowest request took {slowest:.6}s"),
            format!("Slowest request took too long: {slowest:.6}s"),
        );
        judge(
            deviation <= 0.1,
            format!("PASS: Stddev is {deviation:.6}s"),
            format!("Stddev too high: {deviation:.6}s"),
        );
        lines.push(if passed { "PASS" } else { "FAIL" }.to_owned());
        (lines, passed)
    }
}

/// Deletes the written keys. A failure is reported but does not affect the result.
async fn clean_up(context: &Context, keys: KeyRange, compact: bool) -> Result<()> {
    let client = context.client.with_deadline(CLEANUP);
    let revision = match client.delete_with(Delete::new(keys)).await {
        Ok(deleted) => deleted.header.revision,
        Err(error) => {
            let line = format!(
                "FAIL: Cleanup failed during key deletion: ERROR({})",
                error.message
            );
            return context.printer.etcdctl_line(&line);
        }
    };
    if compact {
        context
            .printer
            .etcdctl_line(&format!("Compacting with revision {revision}"))?;
        let physical = true;
        client.compact(Compact { revision, physical }).await?;
        context
            .printer
            .etcdctl_line(&format!("Compacted with revision {revision}"))?;
    }
    Ok(())
}

fn style() -> ProgressStyle {
    let template = "{pos} of {len} s {wide_bar:.cyan}";
    ProgressStyle::with_template(template).expect("the template is one")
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
        let (lines, passed) = report.verdict(load);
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
        let (lines, passed) = report.verdict(load);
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
