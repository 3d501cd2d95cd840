//! `once`: runs a program once in each period, on whichever host starts it first. It also lists such jobs.

use std::ffi::{OsStr, OsString};
use std::io::{self, IsTerminal, Read, Write};
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::Duration;

use clap::Args;
use keystead_client::Client;
use rustix::fs::{Access, access};
use tokio::sync::oneshot;
use tokio::time::timeout;

use crate::child::{RunningProgram, StopSignals, shell_code};
use crate::command_error::{CommandError, Exit, Result};
use crate::context::{Context, bytes};
use crate::duration;
use crate::output::answer::Answer;
use crate::output::coordination::job_line;

/// How much of the output is passed to the client, which keeps the last 4 KiB.
const KEPT_BYTES: usize = 8192;

/// How long to wait for the rest of the output after the program has ended. A daemon that it left behind may keep its
/// output open for ever.
const REST_OF_OUTPUT: Duration = Duration::from_secs(1);

/// The shell's exit code for a program that it cannot start.
const CANNOT_START: u8 = 126;

/// The shell's exit code for a program that it does not find.
const NOT_FOUND: u8 = 127;

/// Where the C library looks for a program if PATH is not set.
const DEFAULT_PATH: &str = "/bin:/usr/bin";

/// Runs a program once in each period, on whichever host starts it first
#[derive(Args)]
#[command(after_help = "\
Start it on every host, for example from cron. The first one runs the program, and the others do nothing. The server measures the period, so the hosts' clocks may differ.
The command ends with the program's exit code, or with 0 if it had nothing to do.

Example: keystead once --every 1h report -- make report")]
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
        let run = tokio::select! {
            started = job.start() => started?,
            () = signals.next() => {
                let message = "interrupted while waiting for the end of the period";
                return Err(CommandError::new(Exit::Error, message));
            }
        };
        let Some(run) = run else {
            return say_why(&client, name).await;
        };
        let mut command = Command::new(program);
        let (code, output) = execute(command.args(arguments), &mut signals).await;
        if let Err(error) = run.finish(i32::from(code), output).await {
            anstream::eprintln!("Warning: the result was not recorded: {}", error.message);
        }
        match code {
            0 => Ok(()),
            // The program has said why.
            code => Err(CommandError::new(Exit::Program(code), "")),
        }
    }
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

/// Checks that the program is an executable file.
fn check_installed(program: &OsStr) -> Result<()> {
    let path = std::env::var_os("PATH").unwrap_or_else(|| DEFAULT_PATH.into());
    let (mut files, missing) = if program.as_bytes().contains(&b'/') {
        (vec![PathBuf::from(program)], "no such file".to_owned())
    } else {
        let files = std::env::split_paths(&path).map(|directory| directory.join(program));
        (files.collect(), format!("not found in {}", path.display()))
    };
    files.retain(|file| file.is_file());
    if files
        .iter()
        .any(|file| access(file, Access::EXEC_OK).is_ok())
    {
        return Ok(());
    }
    let (code, message) = match files.first() {
        Some(file) => (CANNOT_START, format!("exec: {file:?}: not executable")),
        None => (NOT_FOUND, format!("exec: {program:?}: {missing}")),
    };
    Err(CommandError::new(Exit::Program(code), message))
}

/// Runs the program, passes its output on, and returns its exit code and the end of its output.
async fn execute(command: &mut Command, signals: &mut StopSignals) -> (u8, Vec<u8>) {
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    let kept: Arc<Mutex<Vec<u8>>> = Arc::default();
    let ran = async {
        let mut running = RunningProgram::start(command)?;
        let child = running.child();
        let outputs = (
            child
                .stdout
                .take()
                .map(|from| pass_on(from, io::stdout(), &kept)),
            child
                .stderr
                .take()
                .map(|from| pass_on(from, io::stderr(), &kept)),
        );
        let status = running.run(signals).await?;
        let rest = async {
            for output in [outputs.0, outputs.1].into_iter().flatten() {
                // The sender is dropped at the end of the output.
                let _ = output.await;
            }
        };
        let _ = timeout(REST_OF_OUTPUT, rest).await;
        Ok::<u8, CommandError>(shell_code(status))
    };
    match ran.await {
        Ok(code) => (
            code,
            std::mem::take(&mut kept.lock().unwrap_or_else(PoisonError::into_inner)),
        ),
        Err(error) => {
            anstream::eprintln!("Error: {}", error.message());
            (CANNOT_START, error.message().as_bytes().to_vec())
        }
    }
}

/// Copies an output of the program to one of this process, on a thread, and keeps its end. The result is ready when the
/// output has ended.
fn pass_on(
    mut from: impl Read + Send + 'static,
    to: impl Write + Send + 'static,
    kept: &Arc<Mutex<Vec<u8>>>,
) -> oneshot::Receiver<()> {
    let (ended, end) = oneshot::channel();
    let mut copy = Copy {
        to,
        kept: kept.clone(),
    };
    thread::spawn(move || {
        // The program is not to blame if its output cannot be read.
        let _ = io::copy(&mut from, &mut copy);
        drop(ended);
    });
    end
}

/// Writes to `to` and keeps the end of what was written.
struct Copy<W> {
    to: W,
    kept: Arc<Mutex<Vec<u8>>>,
}

impl<W: Write> Write for Copy<W> {
    fn write(&mut self, part: &[u8]) -> io::Result<usize> {
        // If the output is closed, the program continues, and the record still gets what it says.
        let _ = self.to.write_all(part).and_then(|()| self.to.flush());
        let mut kept = self.kept.lock().unwrap_or_else(PoisonError::into_inner);
        kept.extend_from_slice(part);
        let excess = kept.len().saturating_sub(KEPT_BYTES);
        kept.drain(..excess);
        Ok(part.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
