//! The health checks of one endpoint: URLs and commands, which run concurrently and must all pass.

use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use keystead_client::Check;
use keystead_probes::{OutputLog, Probe};
use keystead_supervisor::{run_health_command, shell_code};
use tokio::task::JoinSet;
use tokio::time::timeout;

/// Each of several checks has the timeout by itself, so that the reason can name it. Their sum has
/// this much more.
const TIMEOUT_MARGIN: Duration = Duration::from_secs(1);

/// One check.
#[derive(Clone)]
pub enum HealthCheck {
    /// An HTTP, TCP or gRPC probe.
    Url(Probe),
    /// A script for `sh -c`.
    Script(String),
    /// A program and its arguments, without a shell.
    Program(String, Vec<String>),
}

/// When the checks of an endpoint run, and how many results count. `None` stands for the client's
/// default.
#[derive(Clone, Copy, Default, PartialEq)]
pub struct Timing {
    /// The interval between checks.
    pub interval: Option<Duration>,
    /// The timeout of each check.
    pub timeout: Option<Duration>,
    /// The consecutive failures that take the address out of rotation.
    pub failure_threshold: Option<u32>,
    /// The consecutive successes that put it back.
    pub success_threshold: Option<u32>,
}

/// The check that passes if all `checks` do; `None` if there is none.
pub fn combine(checks: Vec<HealthCheck>, timing: Timing) -> Option<Check> {
    let checks = checks
        .into_iter()
        .map(|check| (check, OutputLog::default()));
    let checks = Arc::<[_]>::from_iter(checks);
    let (first, log) = checks.first()?.clone();
    let alone = Check::new(move || first.clone().run(log.clone()));
    let limit = timing.timeout.unwrap_or(alone.timeout);
    let (check, timeout) = match checks.len() {
        1 => (alone, limit),
        _ => (
            Check::new(move || run_all(checks.clone(), limit)),
            limit + TIMEOUT_MARGIN,
        ),
    };
    Some(Check {
        interval: timing.interval.unwrap_or(check.interval),
        timeout,
        failure_threshold: timing.failure_threshold.unwrap_or(check.failure_threshold),
        success_threshold: timing.success_threshold.unwrap_or(check.success_threshold),
        ..check
    })
}

/// The reason has those of all failed checks, in their order.
async fn run_all(checks: Arc<[(HealthCheck, OutputLog)]>, limit: Duration) -> Result<(), String> {
    let mut running = JoinSet::new();
    for (index, (check, log)) in checks.iter().cloned().enumerate() {
        let late = format!("{}: did not finish within {limit:?}", check.name());
        running.spawn(async move {
            (
                index,
                timeout(limit, check.run(log)).await.unwrap_or(Err(late)),
            )
        });
    }
    let mut results = running.join_all().await;
    results.sort();
    let reasons = results.into_iter().filter_map(|(_, result)| result.err());
    match Vec::from_iter(reasons).join("; ") {
        none if none.is_empty() => Ok(()),
        reasons => Err(reasons),
    }
}

impl HealthCheck {
    /// `log` gets the output of a command. A probe has a log of its own.
    async fn run(self, log: OutputLog) -> Result<(), String> {
        let (program, arguments) = match &self {
            HealthCheck::Url(probe) => return probe.run().await,
            HealthCheck::Script(script) => ("/bin/sh", vec!["-c".to_owned(), script.clone()]),
            HealthCheck::Program(program, arguments) => (program.as_str(), arguments.clone()),
        };
        let mut command = Command::new(program);
        command.args(arguments);
        let reason = match run_health_command(command).await {
            Ok((status, _)) if status.success() => {
                log.passed();
                return Ok(());
            }
            Ok((status, output)) => {
                log.failed(self.name(), &String::from_utf8_lossy(&output));
                format!("exit code {}", shell_code(status))
            }
            Err(error) => format!("cannot start: {error}"),
        };
        Err(format!("{}: {reason}", self.name()))
    }

    /// Every reader of the registry sees it in reasons, so it has neither a command's arguments nor
    /// its variables.
    fn name(&self) -> &str {
        match self {
            HealthCheck::Url(probe) => probe.name(),
            HealthCheck::Script(script) => {
                let first = script.split_whitespace().next();
                first.filter(|word| !word.contains('=')).unwrap_or("sh")
            }
            HealthCheck::Program(program, _) => program,
        }
    }
}
