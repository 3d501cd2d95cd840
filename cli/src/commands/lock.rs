//! `lock`: holds a lock while a program runs, or until the command is stopped. It also lists locks.

use std::ffi::{OsStr, OsString};
use std::io::{self, IsTerminal};
use std::os::unix::ffi::OsStrExt;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use clap::Args;
use keystead_client::{KeyRange, Lock as ClientLock, LockGuard, Range};
use rustix::process::Signal;
use tokio::time::timeout;

use crate::child::{RunningProgram, StopSignals};
use crate::command_error::{CommandError, Exit, Result};
use crate::context::{Context, bytes};
use crate::duration;
use crate::output::answer::Answer;

/// How long the program may take to stop after the lock is lost. Then it is killed.
const GRACE: Duration = Duration::from_secs(5);

/// Holds a lock while a program runs, or until the command is stopped
#[derive(Args)]
#[command(after_help = "\
The program gets the lock's key in ETCD_LOCK_KEY, and in ETCD_LOCK_REV a fencing token: a number that grows with every holder.
If the lock is lost, the program is stopped. The command ends with the program's exit code, or with 75 if --try or --timeout did not get the lock. Put `--` before the program's options.

Example: keystead lock --timeout 10s locks/report -- make report")]
pub struct Lock {
    /// The lock, and the program to run while holding it. With --list, the beginning of the locks' names
    #[arg(value_names = ["NAME", "PROGRAM"], num_args = 0..)]
    args: Vec<OsString>,
    /// Seconds until the lock of a dead holder is released
    #[arg(long, value_name = "SECONDS", default_value_t = 10)]
    ttl: u64,
    /// Do not wait if the lock is held: exit with 75
    #[arg(long = "try")]
    no_wait: bool,
    /// Wait at most this long for the lock, then exit with 75
    #[arg(long, value_name = "DURATION", value_parser = duration::parse_with_days)]
    timeout: Option<Duration>,
    /// Show who holds the locks whose names begin with NAME, and who waits for them
    #[arg(long)]
    list: bool,
}

impl Lock {
    pub async fn run(self, context: Context) -> Result<()> {
        if self.list {
            let prefix = self.args.first().map(|prefix| bytes(prefix));
            let locks = context.client.locks(prefix.unwrap_or_default()).await?;
            return context.print(&Answer::Locks(&locks));
        }
        let Some((name, program)) = self.args.split_first() else {
            return Err(CommandError::arguments(
                "lock takes a lock name argument and an optional command to execute",
            ));
        };
        let mut signals = StopSignals::listen()?;
        let client = context.client_for(program.first())?;
        let session = client.session(Duration::from_secs(self.ttl)).await?;
        let lock = client.lock(bytes(name)).with_session(&session);
        let acquired = tokio::select! {
            acquired = self.acquire(&lock) => acquired,
            () = signals.next() => Err(CommandError::new(Exit::Error, "interrupted while waiting for the lock")),
        };
        let guard = match acquired {
            Ok(Some(guard)) => guard,
            not_acquired => {
                let closed = session.close().await;
                not_acquired?;
                closed?;
                return Err(not_free(name));
            }
        };
        let done = match program {
            [] => hold(&context, &guard, &mut signals).await,
            program => run(program, &guard, &mut signals).await,
        };
        let released = guard.unlock().await;
        let closed = session.close().await;
        done?;
        released?;
        Ok(closed?)
    }

    /// Waits for the lock for as long as the options say. `None` if it was not free.
    async fn acquire(&self, lock: &ClientLock) -> Result<Option<LockGuard>> {
        let Some(limit) = self.no_wait.then_some(Duration::ZERO).or(self.timeout) else {
            return Ok(Some(lock.lock().await?));
        };
        // The limit does not cut the first attempt short, because a slow server would look like a held lock.
        let began = Instant::now();
        let guard = lock.try_lock().await?;
        let left = limit.saturating_sub(began.elapsed());
        if guard.is_some() || left.is_zero() {
            return Ok(guard);
        }
        match timeout(left, lock.lock()).await {
            Ok(acquired) => Ok(Some(acquired?)),
            Err(_) => Ok(None),
        }
    }
}

/// The error for a lock that is held. It has a message only on a terminal, because cron would send it by mail.
fn not_free(name: &OsStr) -> CommandError {
    let message = match io::stderr().is_terminal() {
        true => format!("the lock {:?} is not free", name.to_string_lossy()),
        false => String::new(),
    };
    CommandError::new(Exit::NotFree, message)
}

/// Prints the lock's key and holds the lock until a signal arrives.
async fn hold(context: &Context, guard: &LockGuard, signals: &mut StopSignals) -> Result<()> {
    let own = Range {
        // etcdctl's locks have no value.
        keys_only: true,
        ..Range::new(KeyRange::key(guard.key().clone()))
    };
    let own = context.client.range(own).await?;
    if own.kvs.is_empty() {
        return Err(CommandError::new(Exit::Error, "lock lost on init"));
    }
    context.print(&Answer::Range(&own))?;
    tokio::select! {
        () = signals.next() => Ok(()),
        loss = guard.lost() => {
            Err(CommandError::new(Exit::Error, format!("session expired: {loss}")))
        }
    }
}

/// Runs the program. If the lock is lost, it stops the program.
async fn run(program: &[OsString], guard: &LockGuard, signals: &mut StopSignals) -> Result<()> {
    let mut command = Command::new(&program[0]);
    command
        .args(&program[1..])
        .env("ETCD_LOCK_KEY", OsStr::from_bytes(guard.key()))
        .env("ETCD_LOCK_REV", guard.fencing_token().to_string())
        .stdin(Stdio::null());
    let mut running = RunningProgram::start(command)?;
    let status = tokio::select! {
        status = running.run(signals) => status?,
        loss = guard.lost() => {
            running.send(Signal::TERM);
            if timeout(GRACE, running.ended()).await.is_err() {
                running.send(Signal::KILL);
                running.ended().await?;
            }
            let message = format!("the lock was lost, so the command was stopped: {loss}");
            return Err(CommandError::new(Exit::Error, message));
        }
    };
    match status.code() {
        Some(0) => Ok(()),
        // Go reports -1 for a program that was ended by a signal.
        code => Err(CommandError::new(
            Exit::Program(code.and_then(|code| u8::try_from(code).ok()).unwrap_or(255)),
            status.to_string().replace("exit status: ", "exit status "),
        )),
    }
}
