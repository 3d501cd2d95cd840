//! `register`: keeps an address in the registry while a program runs and its check passes, or until the command is
//! stopped. The program does not depend on the cluster: it starts and continues while no member answers.

mod check_options;
mod presence;

use std::ffi::{OsStr, OsString};
use std::future::pending;
use std::io::{self, IsTerminal};
use std::net::SocketAddr;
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
use crate::duration;
use crate::terminal::notice;
use check_options::CheckOptions;
use presence::{Presence, show_client_errors};

/// Resolvers learn of a change at once, and proxies that ask DNS within a few seconds. The program keeps half of the ten
/// seconds that `docker stop` allows.
const DEFAULT_DRAIN: Duration = Duration::from_secs(5);

/// Keeps an address in the service registry while a program runs and is healthy
#[derive(Args)]
#[command(after_help = "\
SIGTERM and Ctrl-C withdraw the address, wait for --drain, and then stop the program. The command ends with the program's exit code. Without a program, it runs until it is stopped.

Example: keystead register services/api 10.0.0.1:8080 --check http://127.0.0.1:8080/health -- ./api --port 8080")]
pub struct RegisterCommand {
    /// The name of the service, such as services/api
    #[arg(value_parser = service)]
    service: String,
    /// The address at which callers reach it, such as 10.0.0.1:8080
    #[arg(value_parser = word)]
    address: String,
    /// Words that are no option, if `--` was forgotten
    #[arg(hide = true)]
    stray: Vec<OsString>,
    /// The program to run, and its arguments
    #[arg(last = true)]
    program: Vec<OsString>,
    /// JSON to store with the address. Clients choose by its fields `weight` and `zone`
    #[arg(long, value_name = "JSON", value_parser = metadata)]
    metadata: Option<Value>,
    /// A tag by which callers can choose this address, such as primary. It may be repeated
    #[arg(long = "tag", value_name = "TAG")]
    tags: Vec<String>,
    /// How long the address stays after this command was killed or its host died
    #[arg(long, value_name = "DURATION", value_parser = ttl, default_value = "10s")]
    ttl: Duration,
    /// How long to wait after withdrawing the address [default: 5s with a program, otherwise 0]
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    drain: Option<Duration>,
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
        let check = self.check.into_check()?;
        warn_if_unreachable(&self.address);
        let endpoint = Endpoint {
            address: self.address,
            metadata: self.metadata.unwrap_or_default(),
        };
        let endpoint = endpoint.with_tags(self.tags);
        let endpoint = endpoint.map_err(|error| CommandError::arguments(error.message))?;
        let register = Register {
            ttl: self.ttl,
            ..Register::new(self.service, endpoint)
        };
        show_client_errors();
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

/// People often give the address on which the program listens. It is no error, because only the callers interpret it.
fn warn_if_unreachable(address: &str) {
    let port = address.strip_prefix(':').unwrap_or(address);
    let socket = address.parse::<SocketAddr>();
    if port.parse::<u16>().is_ok() || socket.is_ok_and(|socket| socket.ip().is_unspecified()) {
        notice(&format!(
            "warning: {address} names no host, so callers on other hosts cannot reach it"
        ));
    }
}

fn service(text: &str) -> Result<String, &'static str> {
    match text.ends_with('/') {
        true => Err("the name of a service must not end with a slash"),
        false => word(text),
    }
}

/// An unset variable gives an empty word, and `$(hostname -I)` one with spaces.
fn word(text: &str) -> Result<String, &'static str> {
    if text.is_empty() {
        Err("it is empty")
    } else if text.contains(|letter: char| letter.is_whitespace() || letter.is_control()) {
        Err("it contains a space or a control character")
    } else {
        Ok(text.to_owned())
    }
}

/// Resolvers ignore a weight or zone of the wrong type, so the mistake must show here.
fn metadata(text: &str) -> Result<Value, String> {
    let metadata: Value = serde_json::from_str(text).map_err(|error| {
        format!(r#"expected JSON, such as '{{"zone": "a"}}' with both kinds of quotes: {error}"#)
    })?;
    let is_weight = |weight: &Value| weight.as_f64().is_some_and(|weight| weight >= 0.0);
    if !metadata.get("weight").is_none_or(is_weight) {
        return Err("`weight` must be a number of at least 0".to_owned());
    }
    if !metadata.get("zone").is_none_or(Value::is_string) {
        return Err("`zone` must be a string".to_owned());
    }
    Ok(metadata)
}

/// A plain number means seconds, as in `lock --ttl`.
fn ttl(text: &str) -> Result<Duration, &'static str> {
    let ttl = duration::parse(text).or_else(|_| duration::parse(&format!("{text}s")));
    let ttl = ttl.ok().filter(|ttl| ttl.as_secs() > 0);
    ttl.ok_or("expected a second or more, such as 10s or 1m")
}
