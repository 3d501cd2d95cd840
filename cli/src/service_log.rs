//! The log of long-running commands, written to stderr.

use std::io;

use keystead_logging::WarningRateLimit;
use tracing::Level;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

/// Starts the log of the crate `own`. Other crates write only warnings, because some have a line
/// for every request.
///
/// # Errors
/// The logging thread could not be started.
pub fn start(own: &str) -> io::Result<()> {
    start_all(&[own])
}

/// Like [`start`], for a command that consists of several crates.
pub fn start_all(own: &[&str]) -> io::Result<()> {
    let levels = Targets::new()
        .with_default(Level::WARN)
        .with_targets(own.iter().map(|&name| (name, Level::INFO)));
    let lines = tracing_subscriber::fmt::layer()
        .with_writer(io::stderr)
        .with_ansi(false)
        .with_target(false);
    let log = tracing_subscriber::registry().with(levels);
    // With `--debug` there is a log already.
    let _ = log.with(WarningRateLimit::start()?).with(lines).try_init();
    Ok(())
}
