//! `once`: runs a program once in each period, on whichever host starts it first. It also lists such jobs.

use std::ffi::{OsStr, OsString};
use std::io::{self, IsTerminal};
use std::os::unix::ffi::OsStrExt;
use std::process::Command;
use std::time::{Duration, SystemTime};

use clap::Args;
use keystead_client::{Client, JobRun, Tick};

use crate::child::{
    CANNOT_START, StopSignals, StopTiming, check_installed, run_while_held, shell_code,
};
use crate::command_error::{CommandError, Exit, Result};
use crate::context::{Context, bytes};
use crate::duration;
use crate::moment;
use crate::output::answer::Answer;
use crate::output::coordination::job_line;
use crate::program_output::ProgramOutput;
use crate::terminal::report;

/// How long the program may take to stop when another run may begin. Then it is killed.
const GRACE: Duration = Duration::from_secs(5);

/// Runs a program once in each period, on whichever host starts it first
#[derive(Args)]
#[command(after_help = "\
Start it on every host, for example from cron. The first one runs the program, and the others do nothing. The server measures the period, so the hosts' clocks may differ.
Under a scheduler add --tick: each of its ticks then runs once, however late the one before was.
The command ends with the program's exit code, or with 0 if it had nothing to do.

Example: keystead once --every 1h --tick report -- make report")]
pub struct Once {
    /// The name of the job. With --list, the beginning of the jobs' names
    job: Option<OsString>,
    /// Words that are no option, if `--` was forgotten
    #[arg(hide = true)]
    stray: Vec<OsString>,
    /// The program to run, and its arguments
    #[arg(last = true)]
    program: Vec<OsString>,
    /// The length of the period, such as 10m, 1h or 7d
    #[arg(long, value_name = "DURATION", value_parser = period)]
    every: Option<Duration>,
    /// Count periods by this host's clock, from multiples of --every in UTC, and not from the start of the last run
    #[arg(long)]
    tick: bool,
    /// With --tick, how long after these multiples the scheduler fires, such as 30m
    #[arg(long, value_name = "DURATION", value_parser = duration::parse_with_days, requires = "tick")]
    offset: Option<Duration>,
    /// Run once for the tick at exactly this time, such as 2026-01-05T02:00:00Z, whatever the clock says
    #[arg(long, value_name = "TIME", value_parser = scheduled, conflicts_with = "offset")]
    scheduled: Option<SystemTime>,
    /// Run again in the same period if the last run failed or its host died
    #[arg(long)]
    retry: bool,
    /// Show the jobs with the results and the last output of their last runs
    #[arg(long)]
    list: bool,
}

impl Once {
    pub async fn run(self, context: Context) -> Result<()> {
        if self.list {
            let prefix = self.job.as_deref().map(bytes);
            let jobs = context.client.jobs(prefix.unwrap_or_default()).await?;
            return context.print(&Answer::Jobs(&jobs));
        }
        let (Some(every), Some(name), [], [program, arguments @ ..]) =
            (self.every, &self.job, &self.stray[..], &self.program[..])
        else {
            let usage = "once takes --every DURATION, the name of a job, `--` and a program";
            return Err(CommandError::arguments(usage));
        };
        // A host that lacks the program must not use up the period.
        check_installed(program)?;
        let mut signals = StopSignals::listen()?;
        let client = context.client_for(Some(program))?;
        let job = client.job(bytes(name), every);
        let job = if self.retry { job.with_retry() } else { job };
        let start = async {
            match self.named_tick() {
                Some(tick) => job.start_tick(tick).await,
                None => job.start().await,
            }
        };
        let run = tokio::select! {
            started = start => started?,
            () = signals.next() => {
                let message = "interrupted while waiting for the end of the period or of another run";
                return Err(CommandError::new(Exit::Error, message));
            }
        };
        let Some(run) = run else {
            return say_why(&client, name).await;
        };
        let mut command = Command::new(program);
        command.args(arguments);
        let executed = execute(command, &run, &mut signals).await;
        let ending = executed.unwrap_or_else(Ending::not_started);
        if let Err(error) = run.finish(i32::from(ending.code), ending.output).await {
            report(&format!(
                "Warning: the result was not recorded: {}",
                error.message
            ));
        }
        match ending.code {
            0 => Ok(()),
            code => Err(CommandError::new(Exit::Program(code), ending.message)),
        }
    }

    fn named_tick(&self) -> Option<Tick> {
        let of_clock = self
            .tick
            .then(|| Tick::clock(self.offset.unwrap_or_default()));
        self.scheduled.map(Tick::scheduled).or(of_clock)
    }
}

fn scheduled(text: &str) -> Result<SystemTime, &'static str> {
    moment::parse_universal(text).map(Into::into).ok_or(
        "all hosts must name the same tick, so give its date and its zone, as in 2026-01-05T02:00:00Z",
    )
}

fn period(text: &str) -> Result<Duration, &'static str> {
    let period = duration::parse_with_days(text).ok();
    let period = period.filter(|period| period.as_secs() > 0);
    period.ok_or("expected a second or more, such as 30s, 10m, 1h30m or 7d")
}

/// Tells people at a terminal about the run because of which there is nothing to do.
async fn say_why(client: &Client, name: &OsStr) -> Result<()> {
    if io::stderr().is_terminal() {
        let jobs = client.jobs(bytes(name)).await?;
        if let Some(job) = jobs.iter().find(|job| job.name == name.as_bytes()) {
            anstream::eprintln!("nothing to do: {}", job_line(job, false));
        }
    }
    Ok(())
}

/// How a program ended.
struct Ending {
    code: u8,
    /// The end of its output.
    output: Vec<u8>,
    /// What to tell the user. Empty unless `once` itself failed, because a program reports its own errors.
    message: String,
}

impl Ending {
    fn not_started(error: CommandError) -> Ending {
        Ending {
            code: CANNOT_START,
            output: error.message().as_bytes().to_vec(),
            message: error.message().to_owned(),
        }
    }
}

/// Runs the program and passes its output on. A run whose output was lost has failed, and so has one that was
/// stopped because another run may begin.
async fn execute(mut command: Command, run: &JobRun, signals: &mut StopSignals) -> Result<Ending> {
    let output = ProgramOutput::of(&mut command)?;
    let timing = StopTiming::new(JobRun::TTL, GRACE);
    let ran = run_while_held(command, run, timing, signals).await?;
    let (output, failure) = output.finish(signals, ran.was_asked_to_stop).await;
    let mut ending = Ending {
        code: ran.status.map_or(Exit::Error.code(), shell_code),
        output,
        message: String::new(),
    };
    if let Err(loss) = ran.status {
        ending.message = format!("the job was lost, so the command was stopped: {loss}");
        ending
            .output
            .extend(format!("\n{}", ending.message).bytes());
    }
    if let Some(failure) = failure {
        let message = format!("a part of the program's output was lost: {failure}");
        ending.output.extend(format!("\n{message}").bytes());
        if ending.code == 0 {
            ending.code = Exit::Io.code();
        }
        // The reader that did not keep up may also be that of the error output.
        if failure.kind() != io::ErrorKind::Interrupted {
            ending.message = message;
        }
    }
    Ok(ending)
}
