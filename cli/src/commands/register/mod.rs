//! `register`: keeps an address in the registry while an application runs and its health check passes, or until
//! `register` is stopped. The application does not depend on the cluster: it starts and keeps running while no member responds.
//! `file` does the same for many addresses, without running an application.

mod check_options;
mod checks;
mod file;
mod presence;
mod values;

use std::ffi::{OsStr, OsString};
use std::future::pending;
use std::io::{self, IsTerminal};
use std::path::PathBuf;
use std::pin::pin;
use std::process::{Command, ExitStatus, Stdio};
use std::time::Duration;

use clap::Args;
use keystead_client::{Endpoint, Register};
use rustix::process::Signal;
use serde_json::Value;

use crate::child::{
    CANNOT_START, Role, StopSignals, Supervisor, check_installed, is_ignored, shell_code,
};
use crate::command_error::{CommandError, Exit, Result};
use crate::context::Context;
use crate::terminal::notice;
use check_options::CheckOptions;
use presence::{Presence, show_client_errors};

/// Resolvers learn of a change at once, and proxies that ask DNS within a few seconds. The program keeps half of the ten
/// seconds that `docker stop` allows.
const DEFAULT_DRAIN: Duration = Duration::from_secs(5);

/// Keeps an address in the service registry while an application runs and is healthy
#[derive(Args)]
#[command(after_help = "\
SIGTERM and Ctrl-C deregister the address, wait for --drain, and then stop the application. `register` exits with the application's exit code. Without an application, it runs until it is stopped. With --file, it reloads the file when it changes, or immediately on SIGHUP.

Example: keystead register services/api 10.0.0.1:8080 --check http://127.0.0.1:8080/health -- ./api --port 8080")]
pub struct RegisterCommand {
    /// The name of the service, such as services/api
    #[arg(value_parser = values::service, required_unless_present = "file")]
    service: Option<String>,
    /// The address at which callers reach it, such as 10.0.0.1:8080
    #[arg(value_parser = address, required_unless_present = "file")]
    address: Option<String>,
    /// Extra positional arguments, which indicate a missing `--`
    #[arg(hide = true)]
    stray: Vec<OsString>,
    /// The application to run, and its arguments
    #[arg(last = true)]
    program: Vec<OsString>,
    /// JSON metadata to store with the address. Clients use its `weight` and `zone` fields for load balancing
    #[arg(long, value_name = "JSON", value_parser = metadata)]
    metadata: Option<Value>,
    /// A tag by which clients can select this address, such as primary. May be repeated
    #[arg(long = "tag", value_name = "TAG")]
    tags: Vec<String>,
    /// How long the address stays registered after this command is killed or its host fails
    #[arg(long, value_name = "DURATION", value_parser = values::ttl, default_value = "10s")]
    ttl: Duration,
    /// How long to wait after deregistering the address [default: 5s with an application, otherwise 0]
    #[arg(long, value_name = "DURATION", value_parser = keystead_duration::parse)]
    drain: Option<Duration>,
    /// Register all services that this YAML file lists, instead of one
    #[arg(long, value_name = "FILE", conflicts_with_all = ["service", "program", "metadata", "tags", "ttl", "CheckOptions"])]
    file: Option<PathBuf>,
    /// Only validate the file
    #[arg(long, requires = "file", conflicts_with = "service")]
    validate: bool,
    #[command(flatten)]
    check: CheckOptions,
}

impl RegisterCommand {
    pub async fn run(self, context: Context) -> Result<()> {
        if let Some(word) = self.stray.first() {
            return Err(CommandError::arguments(format!(
                "register takes a service and one address; if {word:?} is a program, put `--` before it"
            )));
        }
        show_client_errors();
        let (service, address) = match (self.file, self.service.zip(self.address)) {
            (Some(path), _) if self.validate => return file::validate(&context, path).await,
            (Some(path), _) => {
                return file::run(&context, path, self.drain.unwrap_or_default()).await;
            }
            (None, instance) => instance.expect("clap requires both without --file"),
        };
        let check = self.check.into_check()?;
        if let Err(bad) = values::judge_address(&address) {
            notice(&format!("warning: {address} {}", bad.why));
        }
        let endpoint = Endpoint {
            address,
            metadata: self.metadata.unwrap_or_default(),
        };
        let endpoint = endpoint.with_tags(self.tags);
        let endpoint = endpoint.map_err(|error| CommandError::arguments(error.message))?;
        let register = Register {
            ttl: self.ttl,
            ..Register::new(service, endpoint)
        };
        let presence = Presence::new(context.client_for(self.program.first())?, register, check);
        let mut signals = StopSignals::listen()?;
        if self.program.is_empty() && !is_ignored(Signal::HUP) {
            signals.include_hangup()?;
        }
        let (program, drain) = match &self.program[..] {
            [] => (None, Duration::ZERO),
            [name, arguments @ ..] => (Some(start(name, arguments)?), DEFAULT_DRAIN),
        };
        supervise(presence, program, signals, self.drain.unwrap_or(drain)).await
    }
}

/// Starts the program. The exit code of a failure is a shell's.
fn start(name: &OsStr, arguments: &[OsString]) -> Result<Supervisor> {
    check_installed(name)?;
    let mut command = Command::new(name);
    command.args(arguments);
    // A program that reads the terminal takes it, and would get Ctrl-C before its address is drained.
    if io::stdin().is_terminal() {
        command.stdin(Stdio::null());
    }
    let started = Supervisor::start(command, Role::Server);
    started.map_err(|error| error.exit(Exit::Program(CANNOT_START)))
}

/// Runs until a signal arrives, the program ends or the cluster refuses the address. Then it ends the other two.
async fn supervise(
    mut presence: Presence,
    mut program: Option<Supervisor>,
    mut signals: StopSignals,
    drain: Duration,
) -> Result<()> {
    let stop = tokio::select! {
        signal = signals.next_signal() => Ok(Some(signal)),
        ended = ended(&mut program) => ended.map(|_| None),
        refusal = presence.keep() => Err(refusal),
    };
    if let Ok(Some(_)) = stop {
        // Only a second Ctrl-C shortens the wait, because `timeout` and others send SIGTERM twice.
        tokio::select! {
            () = presence.drain(drain) => {}
            () = signals.interrupted() => {}
            _ = ended(&mut program) => {}
        }
    }
    let signal = stop.as_ref().ok().copied().flatten();
    let status = match &mut program {
        // The workers of a program that has crashed may take a while, and callers must not find them meanwhile.
        Some(program) if matches!(stop, Ok(None)) => {
            let mut finished = pin!(program.finish(&mut signals));
            tokio::select! {
                status = &mut finished => status,
                () = presence.drain(Duration::ZERO) => finished.await,
            }
        }
        Some(program) => {
            program.ask_to_stop(signal.unwrap_or(Signal::TERM));
            program.finish(&mut signals).await
        }
        None => Ok(ExitStatus::default()),
    };
    tokio::select! {
        () = presence.leave() => {}
        () = signals.interrupted() => {}
    }
    stop?;
    match shell_code(status?) {
        0 => Ok(()),
        // The program has reported its own error.
        code => Err(CommandError::new(Exit::Program(code), "")),
    }
}

/// Waits for the end of the program, and for ever if there is none.
async fn ended(program: &mut Option<Supervisor>) -> Result<ExitStatus> {
    match program {
        Some(program) => program.ended().await,
        None => pending().await,
    }
}

fn address(text: &str) -> Result<String, String> {
    match values::judge_address(text) {
        Err(bad) if bad.is_certain => Err(format!("it {}", bad.why)),
        _ => Ok(values::word(text)?),
    }
}

fn metadata(text: &str) -> Result<Value, String> {
    let metadata: Value = serde_json::from_str(text).map_err(|error| {
        format!(r#"expected JSON, such as '{{"zone": "a"}}' with both kinds of quotes: {error}"#)
    })?;
    Ok(values::metadata(metadata)?)
}
