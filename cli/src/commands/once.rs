//! `once`: runs a scheduled command on exactly one of the hosts that start it. It also lists such
//! jobs.

use std::convert::Infallible;
use std::ffi::{OsStr, OsString};
use std::future::pending;
use std::io::{self, IsTerminal};
use std::os::unix::ffi::OsStrExt;
use std::pin::pin;
use std::process::Command;
use std::time::{Duration, SystemTime};

use clap::Args;
use keystead_client::{Client, Cron, Job, JobRun, Kind, Tick};
use keystead_supervisor::{
    CANNOT_START, ProgramOutput, StopSignals, StopTiming, check_installed, run_while_held,
    shell_code,
};
use tokio::time::sleep;

use crate::command_error::{CommandError, Exit, Result};
use crate::context::{Context, bytes};
use crate::output::Format;
use crate::output::coordination::job_line;
use crate::output::response::Response;
use crate::terminal::{notice, report};
use crate::timestamp;

/// When another run may begin, the program gets a fifth of the TTL to stop, and at most this. Then
/// it is killed.
const MAX_GRACE: Duration = Duration::from_secs(5);

/// The environment variable in which the program gets its scheduled time.
const TICK_VARIABLE: &str = "KEYSTEAD_TICK";

const USAGE: &str =
    "once takes --cron EXPRESSION or --every DURATION, the name of a job, `--` and a program";

/// How long the job may take to start before the command checks whether an outage is the cause.
const EXPLAIN_AFTER: Duration = Duration::from_secs(2);

/// Runs a scheduled command on only one of the hosts that start it
#[derive(Args)]
#[command(after_help = "\
Run `once` on every host, for example from cron with the same expression. One host runs the command for each scheduled time, and the others do nothing.
While the run is due, `once` waits for an earlier run to finish and for an unavailable cluster to recover. It fails if it has to skip the run.
The exit code is the command's, or 0 if there was nothing to do.

Example: keystead once --cron '0 3 * * *' --zone Europe/Berlin report -- make report")]
pub struct Once {
    /// The name of the job. With --list, a prefix of job names
    job: Option<OsString>,
    /// Extra positional arguments, which indicate a missing `--`
    #[arg(hide = true)]
    stray: Vec<OsString>,
    /// The command to run, and its arguments
    #[arg(last = true)]
    program: Vec<OsString>,
    /// The schedule as a cron expression, such as '0 3 * * *' or @monthly
    #[arg(long, value_name = "EXPRESSION", conflicts_with_all = ["every", "tick", "offset"])]
    cron: Option<String>,
    /// The time zone of --cron, such as Europe/Berlin [default: this host's]
    #[arg(long, value_name = "ZONE", requires = "cron", conflicts_with = "every")]
    zone: Option<String>,
    /// Instead of --cron: the length of a period, such as 10m, 1h or 7d
    #[arg(long, value_name = "DURATION", value_parser = period)]
    every: Option<Duration>,
    /// Align periods to multiples of --every in UTC, using this host's clock, instead of the start
    /// of the last run
    #[arg(long)]
    tick: bool,
    /// With --tick, the offset from those multiples at which the scheduler fires, such as 30m
    #[arg(long, value_name = "DURATION", value_parser = keystead_duration::parse_with_days, requires = "tick")]
    offset: Option<Duration>,
    /// Run once for the tick at exactly this time, such as 2026-01-05T02:00:00Z, regardless of the
    /// current time
    #[arg(long, value_name = "TIME", value_parser = scheduled, conflicts_with = "offset")]
    scheduled: Option<SystemTime>,
    /// Run again for the same scheduled time or period if the last run failed or its host died
    #[arg(long)]
    retry: bool,
    /// Seconds until the run of a crashed or disconnected host expires
    #[arg(long, value_name = "SECONDS", default_value_t = JobRun::TTL.as_secs(), value_parser = crate::seconds::positive)]
    ttl: u64,
    /// Show the jobs with the results and output of their last runs, and their skipped times
    #[arg(long, conflicts_with_all = ["stray", "program"])]
    list: bool,
}

impl Once {
    pub async fn run(self, context: Context) -> Result<()> {
        if self.list {
            let prefix = self.job.as_deref().map(bytes);
            let jobs = context.client.jobs(prefix.unwrap_or_default()).await?;
            return context.print(&Response::Jobs(&jobs));
        }
        let (Some(name), [], [program, arguments @ ..]) =
            (&self.job, &self.stray[..], &self.program[..])
        else {
            return Err(CommandError::arguments(USAGE));
        };
        // A format from the environment is meant for other commands, and must not stop a job.
        if context.printer.format != Format::Simple && context.has_format_option {
            let message =
                "once forwards the command's output unchanged: --write-out applies only to --list";
            return Err(CommandError::arguments(message));
        }
        let client = context.client_for(Some(program))?;
        let job = self.job(&client, name)?;
        // A host that lacks the program must not use up the run.
        check_installed(program)?;
        if let Some(warning) = job.schedule_warning(self.named_tick()) {
            report(&format!("Warning: {warning}"));
        }
        let mut signals = StopSignals::for_program()?;
        let mut start = pin!(async {
            match self.named_tick() {
                Some(tick) => job.start_tick(tick).await,
                None => job.start().await,
            }
        });
        let run = tokio::select! {
            started = &mut start => started?,
            never = explain_outage(&client, name) => match never {},
            signal = signals.next_signal() => {
                // Later ticks would wait behind this one's place in the queue until its lease
                // expires.
                client.end_sessions().await.ok();
                let message = "interrupted while waiting for the cluster, another run or the end of the period";
                return Err(CommandError::new(Exit::of_ended_wait(signal), message));
            }
        };
        let Some(run) = run else {
            explain_skipped_run(&client, name).await;
            return Ok(());
        };
        let mut command = Command::new(program);
        command.args(arguments);
        match run.tick() {
            Some(tick) => command.env(TICK_VARIABLE, timestamp::format(tick)),
            None => command.env_remove(TICK_VARIABLE),
        };
        let executed = execute(command, &run, Duration::from_secs(self.ttl), &mut signals).await;
        let outcome = executed.unwrap_or_else(RunOutcome::not_started);
        if let Err(error) = run.finish(i32::from(outcome.code), outcome.output).await {
            let lost = |why: &str| {
                format!("the result was not recorded, so the run may count as lost: {why}")
            };
            match outcome.code {
                0 => return Err(CommandError::new(Exit::Error, lost(&error.message))),
                _ => report(&lost(&error.message)),
            }
        }
        match outcome.code {
            0 => Ok(()),
            _ if outcome.was_interrupted => Err(CommandError::new(Exit::Sigint, outcome.message)),
            code => Err(CommandError::new(Exit::Program(code), outcome.message)),
        }
    }

    fn job(&self, client: &Client, name: &OsStr) -> Result<Job> {
        let job = match (&self.cron, self.every) {
            (Some(expression), _) => {
                let cron = Cron::new(expression, self.zone.as_deref());
                let cron = cron.map_err(|error| CommandError::arguments(error.message))?;
                client.cron_job(bytes(name), cron)
            }
            (None, Some(every)) => {
                if self.tick && matches!(every.as_secs() / 86_400, 30 | 31) {
                    return Err(CommandError::arguments(
                        "no period fits a calendar month, so a monthly job would miss runs; use --cron @monthly, \
                         or omit --tick to count the period from the last run",
                    ));
                }
                client.job(bytes(name), every)
            }
            (None, None) => return Err(CommandError::arguments(USAGE)),
        };
        let job = job.with_ttl(Duration::from_secs(self.ttl));
        Ok(if self.retry { job.with_retry() } else { job })
    }

    fn named_tick(&self) -> Option<Tick> {
        let of_clock = self
            .tick
            .then(|| Tick::clock(self.offset.unwrap_or_default()));
        self.scheduled.map(Tick::scheduled).or(of_clock)
    }
}

fn scheduled(text: &str) -> Result<SystemTime, &'static str> {
    let time = timestamp::parse_universal(text);
    time.and_then(|it| it.try_into().ok()).ok_or(
        "all hosts must specify the same tick, so include its date and its time zone, as in 2026-01-05T02:00:00Z",
    )
}

fn period(text: &str) -> Result<Duration, &'static str> {
    let period = keystead_duration::parse_with_days(text).ok();
    let period = period.filter(|period| period.as_secs() > 0);
    period.ok_or("expected a second or more, such as 30s, 10m, 1h30m or 7d")
}

/// Warns if the job waits for the cluster, because a wrong endpoint would otherwise look like a
/// hang.
async fn explain_outage(client: &Client, name: &OsStr) -> Infallible {
    sleep(EXPLAIN_AFTER).await;
    if let Err(error) = client.jobs(bytes(name)).await
        && matches!(error.kind, Kind::Unavailable | Kind::DeadlineExceeded)
    {
        report(&format!(
            "Warning: waiting for the cluster while the run is due: {error}"
        ));
    }
    pending().await
}

/// Tells people at a terminal about the run because of which there is nothing to do.
async fn explain_skipped_run(client: &Client, name: &OsStr) {
    if io::stderr().is_terminal() {
        // The user may be allowed to read only the one key.
        let jobs = client.jobs(bytes(name)).await.unwrap_or_default();
        if let Some(job) = jobs.iter().find(|job| job.name == name.as_bytes()) {
            anstream::eprintln!("nothing to do: {}", job_line(job, false));
        }
    }
}

/// How a program ended.
struct RunOutcome {
    code: u8,
    /// It died of a SIGINT that was also meant for this process.
    was_interrupted: bool,
    /// The end of its output.
    output: Vec<u8>,
    /// What to tell the user. Empty unless `once` itself failed, because a program reports its own
    /// errors.
    message: String,
}

impl RunOutcome {
    fn not_started(error: CommandError) -> RunOutcome {
        RunOutcome {
            code: CANNOT_START,
            was_interrupted: false,
            output: error.message().as_bytes().to_vec(),
            message: error.message().to_owned(),
        }
    }
}

/// Runs the program and passes its output on. A run whose output was lost has failed, and so has
/// one that was stopped because another run may begin.
async fn execute(
    mut command: Command,
    run: &JobRun,
    ttl: Duration,
    signals: &mut StopSignals,
) -> Result<RunOutcome> {
    let output = ProgramOutput::of(&mut command)?;
    let timing = StopTiming::new(ttl, MAX_GRACE.min(ttl / 5));
    let result = run_while_held(command, run, timing, signals, notice).await?;
    let (output, failure) = output.finish(signals, result.was_asked_to_stop).await;
    let mut outcome = RunOutcome {
        code: result.status.map_or(Exit::Error.code(), shell_code),
        was_interrupted: result.was_interrupted,
        output,
        message: String::new(),
    };
    if let Err(loss) = result.status {
        outcome.message = format!("the job was lost, so the command was stopped: {loss}");
        outcome
            .output
            .extend(format!("\n{}", outcome.message).bytes());
    }
    if let Some(failure) = failure {
        let message = format!("part of the command's output was lost: {failure}");
        outcome.output.extend(format!("\n{message}").bytes());
        if outcome.code == 0 {
            outcome.code = Exit::Io.code();
        }
        // The reader that did not keep up may also be that of the error output.
        if failure.kind() != io::ErrorKind::Interrupted {
            outcome.message = message;
        }
    }
    Ok(outcome)
}
