//! `check perf`: writes at a fixed rate for a while and reports whether the cluster keeps up.

mod load;

use std::pin::pin;
use std::time::Duration;

use clap::Subcommand;
use indicatif::{ProgressBar, ProgressStyle};
use keystead_client::{Compact, Delete, KeyRange, Range};
use keystead_supervisor::StopSignals;
use tokio::time::{Instant, interval};

use crate::command_error::{CommandError, Exit, Result};
use crate::context::Context;
use load::{Load, Report};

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
        let (lines, passed) = report.evaluate(load);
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

/// Runs the test with a progress bar.
async fn write(
    context: &Context,
    load: Load,
    prefix: &str,
    duration: Duration,
    signals: &mut StopSignals,
) -> Result<Report> {
    // Each client has its own connection. The endpoints are used round-robin.
    let endpoints = context.endpoints.iter().cycle().take(load.clients);
    let clients: Result<Vec<_>> = endpoints.map(|endpoint| context.at(endpoint)).collect();
    let writing = load::write(clients?, load, prefix, duration, signals.next());
    let mut writing = pin!(writing);
    let bar = ProgressBar::new(duration.as_secs()).with_style(style());
    let (start, mut seconds) = (Instant::now(), interval(Duration::from_secs(1)));
    let report = loop {
        tokio::select! {
            report = &mut writing => break report,
            _ = seconds.tick() => bar.set_position(start.elapsed().as_secs()),
        }
    };
    bar.finish_and_clear();
    report.map_err(|error| CommandError::new(Exit::Error, error.to_string()))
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
