//! `lock`: holds a lock while a program runs, or until the command is stopped. It also lists locks,
//! and takes them away.

mod foreign_keys;
mod release;

use std::ffi::{OsStr, OsString};
use std::io::{self, IsTerminal};
use std::os::unix::ffi::OsStrExt;
use std::process::Command;
use std::time::{Duration, Instant};

use clap::Args;
use keystead_client::bytes::Bytes;
use keystead_client::{Client, KeyRange, Lock as ClientLock, LockGuard, Range};
use keystead_supervisor::{StopSignals, StopTiming, run_while_held};

use crate::arguments::{refuse_empty, refuse_missing_program, refuse_surplus};
use crate::command_error::{CommandError, Exit, Result};
use crate::context::{Context, bytes};
use crate::output::response::Response;
use crate::terminal::notice;

/// By default a program may take this part of the TTL to stop. That leaves the client the time to
/// replace a silent member, which it notices before half of the TTL has passed.
const DEFAULT_GRACE_DIVISOR: u32 = 5;

/// A program may take at most this part of the TTL to stop, because renewals come only every third
/// of it.
const MAX_GRACE_DIVISOR: u32 = 3;

/// Holds a lock while a program runs, or until the command is stopped
#[derive(Args)]
#[command(after_help = "\
The program gets the lock's key in ETCD_LOCK_KEY, and in ETCD_LOCK_REV a fencing token: a number that grows with every holder.
If the lock is lost, the program and its process group are stopped before the lease ends. The command ends with the program's exit code, or with 75 if --try or --timeout found that another client holds the lock. Put `--` before the program's options.

Example: keystead lock --timeout 10s locks/report -- make report")]
pub struct Lock {
    /// The lock, and the program to run while holding it. With --list, the beginning of the locks'
    /// names
    #[arg(value_names = ["NAME", "PROGRAM"], num_args = 0..)]
    args: Vec<OsString>,
    /// Seconds until the lock of a dead holder is released
    #[arg(long, value_name = "SECONDS", default_value_t = 10, value_parser = crate::seconds::parse)]
    ttl: u64,
    /// Do not wait if the lock is held: exit with 75
    #[arg(long = "try")]
    no_wait: bool,
    /// Wait at most this long for the lock, then exit with 75
    #[arg(long, value_name = "DURATION", value_parser = keystead_duration::parse_with_days)]
    timeout: Option<Duration>,
    /// Show who holds the locks whose names begin with NAME, and who waits for them
    #[arg(long)]
    list: bool,
    /// Take the lock NAME away: notify the holder, and wait for the release or the grace period
    #[arg(long, conflicts_with_all = ["list", "no_wait", "timeout", "ttl"])]
    release: bool,
    /// The holder's time to stop [default: a fifth of --ttl; with --release, twice the holder's
    /// TTL]
    #[arg(long, value_name = "DURATION", value_parser = keystead_duration::parse_with_days)]
    grace: Option<Duration>,
}

impl Lock {
    pub async fn run(self, context: Context) -> Result<()> {
        if self.list {
            refuse_surplus(&self.args, 1)?;
            let prefix = self.args.first().map(|prefix| bytes(prefix));
            return list(&context, prefix.unwrap_or_default()).await;
        }
        if let Some((name, program)) = self.args.split_first() {
            refuse_empty(name, "the name of a lock")?;
            refuse_missing_program(program, "to hold the lock until the command is stopped")?;
        }
        if self.release {
            let [name] = &self.args[..] else {
                return Err(CommandError::arguments(
                    "lock --release takes the name of one lock",
                ));
            };
            return release::release(&context, name, self.grace).await;
        }
        let Some((name, program)) = self.args.split_first() else {
            return Err(CommandError::arguments(
                "lock takes a lock name argument and an optional command to execute",
            ));
        };
        let ttl = Duration::from_secs(self.ttl);
        if self
            .grace
            .is_some_and(|grace| grace > ttl / MAX_GRACE_DIVISOR)
        {
            return Err(CommandError::arguments(format!(
                "the time to stop must lie inside the lease: --ttl must be at least {MAX_GRACE_DIVISOR} times --grace"
            )));
        }
        let mut signals = match program {
            // Scripts for etcdctl release the lock of a background job with `kill -INT`.
            [] => StopSignals::listen()?,
            _ => StopSignals::for_program()?,
        };
        let client = context.client_for(program.first())?;
        let lock = client.lock(bytes(name)).with_ttl(ttl);
        let acquired = tokio::select! {
            acquired = self.acquire(&lock) => acquired,
            never = foreign_keys::warn_while_waiting(&client, name.as_bytes()) => match never {},
            signal = signals.next_signal() => {
                let exit = if program.is_empty() { Exit::Error } else { Exit::of_ended_wait(signal) };
                Err(CommandError::new(exit, "interrupted while waiting for the lock"))
            }
        };
        let guard = match acquired {
            Ok(Some(guard)) => guard,
            not_acquired => {
                let closed = client.end_sessions().await;
                not_acquired?;
                closed?;
                return Err(not_free(&client, name));
            }
        };
        let done = match program {
            [] => hold(&context, &guard, &mut signals).await,
            program => {
                let grace = self.grace.unwrap_or(guard.ttl() / DEFAULT_GRACE_DIVISOR);
                let timing = StopTiming::new(guard.ttl(), grace);
                run(program, &guard, timing, &mut signals).await
            }
        };
        let released = guard.unlock().await;
        let closed = client.end_sessions().await;
        done?;
        released?;
        Ok(closed?)
    }

    /// Waits for the lock for as long as the options say. `None` if another client holds it.
    async fn acquire(&self, lock: &ClientLock) -> Result<Option<LockGuard>> {
        let Some(limit) = self.no_wait.then_some(Duration::ZERO).or(self.timeout) else {
            return Ok(Some(lock.lock().await?));
        };
        // The first attempt has all of --command-timeout, so that a short limit gets a free lock
        // from a slow server.
        let began = Instant::now();
        let guard = lock.try_lock().await?;
        let left = limit.saturating_sub(began.elapsed());
        if guard.is_some() || left.is_zero() {
            return Ok(guard);
        }
        Ok(lock.try_lock_for(left).await?)
    }
}

/// The error for a lock that is held. It has a message only on a terminal, because cron would send
/// it by mail, or if a foreign key blocks the lock, because that needs an operator.
fn not_free(client: &Client, name: &OsStr) -> CommandError {
    let message = match client.foreign_key(name.as_bytes()) {
        Some(key) => foreign_keys::explain(name.as_bytes(), &key),
        None if io::stderr().is_terminal() => {
            format!("the lock {:?} is not free", name.to_string_lossy())
        }
        None => String::new(),
    };
    CommandError::new(Exit::NotFree, message)
}

async fn list(context: &Context, prefix: Bytes) -> Result<()> {
    let locks = context.client.locks(prefix.clone()).await?;
    context.print(&Response::Locks(&locks))?;
    if !prefix.is_empty() {
        foreign_keys::warn_below(&context.client, prefix, &locks).await?;
    }
    Ok(())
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
    context.print(&Response::Range(&own))?;
    tokio::select! {
        () = signals.next() => Ok(()),
        loss = guard.lost() => {
            Err(CommandError::new(Exit::Error, format!("session expired: {loss}")))
        }
    }
}

/// Runs the program. If the lock is lost, it stops the program.
async fn run(
    program: &[OsString],
    guard: &LockGuard,
    timing: StopTiming,
    signals: &mut StopSignals,
) -> Result<()> {
    let mut command = Command::new(&program[0]);
    command
        .args(&program[1..])
        .env("ETCD_LOCK_KEY", OsStr::from_bytes(guard.key()))
        .env("ETCD_LOCK_REV", guard.fencing_token().to_string());
    let result = run_while_held(command, &**guard, timing, signals, notice).await?;
    let status = result.status.map_err(|loss| {
        let message = format!("the lock was lost, so the command was stopped: {loss}");
        CommandError::new(Exit::Error, message)
    })?;
    match status.code() {
        Some(0) => Ok(()),
        None if result.was_interrupted => Err(CommandError::new(Exit::Sigint, status.to_string())),
        // Go reports -1 for a program that was ended by a signal.
        code => Err(CommandError::new(
            Exit::Program(code.and_then(|code| u8::try_from(code).ok()).unwrap_or(255)),
            status.to_string().replace("exit status: ", "exit status "),
        )),
    }
}
