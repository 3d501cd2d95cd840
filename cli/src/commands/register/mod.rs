//! `register`: keeps an address in the registry while an application runs and its health check
//! passes, or until `register` is stopped. `--file` does the same for many addresses, without
//! running an application.

mod check_options;

use std::ffi::{OsStr, OsString};
use std::io::{self, IsTerminal};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;

use clap::Args;
use keystead_client::{Endpoint, Register};
use keystead_register::{Error, Registrar, WITHOUT_TCP, file, supervise, until_listening, values};
use keystead_supervisor::{
    CANNOT_START, Role, StopSignals, Supervisor, check_installed, is_ignored, shell_code,
};
use rustix::process::Signal;
use serde_json::Value;
use tracing::Level;
use tracing_subscriber::filter::filter_fn;
use tracing_subscriber::prelude::*;

use crate::arguments::refuse_missing_program;
use crate::command_error::{CommandError, Exit, Result};
use crate::context::Context;
use crate::error_output::ErrorOutput;
use crate::terminal::notice;
use check_options::CheckOptions;

/// Resolvers learn of a change at once, and proxies that ask DNS within a few seconds. The program
/// keeps half of the ten seconds that `docker stop` allows.
const DEFAULT_DRAIN: Duration = Duration::from_secs(5);

/// Keeps an address in the service registry while an application runs and is healthy
#[derive(Args)]
#[command(after_help = "\
Without a health check, the address of an application is registered when it first accepts a TCP connection. SIGTERM and Ctrl-C deregister the address, wait for --drain, and then stop the application. `register` exits with the application's exit code. Without an application, it runs until it is stopped. With --file, it reloads the file when it changes, or immediately on SIGHUP.

Example: keystead register services/api 10.0.0.1:8080 --check http://127.0.0.1:8080/health -- ./api --port 8080")]
pub struct RegisterCommand {
    /// The name of the service, such as services/api
    #[arg(value_parser = values::service, required_unless_present = "file")]
    service: Option<String>,
    /// The address at which callers reach it, such as 10.0.0.1:8080
    #[arg(required_unless_present = "file")]
    address: Option<String>,
    /// Extra positional arguments, which indicate a missing `--`
    #[arg(hide = true)]
    stray: Vec<OsString>,
    /// The application to run, and its arguments
    #[arg(last = true)]
    program: Vec<OsString>,
    /// JSON metadata to store with the address. Clients use its `weight` and `zone` fields for load
    /// balancing
    #[arg(long, value_name = "JSON", value_parser = metadata)]
    metadata: Option<Value>,
    /// A tag by which clients can select this address, such as primary. May be repeated
    #[arg(long = "tag", value_name = "TAG")]
    tags: Vec<String>,
    /// How long the address stays registered after this command is killed or its host fails
    #[arg(long, value_name = "DURATION", value_parser = values::ttl, default_value = "10s")]
    ttl: Duration,
    /// How long to wait after deregistering the address
    /// [default: 5s with an application, otherwise 0]
    #[arg(long, value_name = "DURATION", value_parser = keystead_duration::parse)]
    drain: Option<Duration>,
    /// Register all services that this YAML file lists, instead of one
    #[arg(long, value_name = "FILE", conflicts_with_all = ["service", "program", "metadata", "tags", "ttl", "CheckOptions"])]
    file: Option<PathBuf>,
    /// This host's name or IP address, for the file's entries with only a port. Environment
    /// variable: KEYSTEAD_REGISTER_HOST
    #[arg(long, value_name = "ADDRESS", value_parser = values::host, requires = "file", conflicts_with = "service")]
    host: Option<String>,
    /// Only validate the file
    #[arg(long, requires = "file", conflicts_with = "service")]
    validate: bool,
    #[command(flatten)]
    check: CheckOptions,
    /// Register the address as soon as the application starts, without waiting for a TCP connection
    #[arg(long, conflicts_with_all = ["checks", "file"])]
    no_check: bool,
}

impl RegisterCommand {
    pub async fn run(self, context: Context) -> Result<()> {
        if let Some(word) = self.stray.first() {
            return Err(CommandError::arguments(format!(
                "register takes a service and one address; if {word:?} is a program, put `--` before it"
            )));
        }
        refuse_missing_program(&self.program, "to register a server that runs already")?;
        show_client_errors();
        let (service, address) = match (self.file, self.service.zip(self.address)) {
            (Some(path), _) if self.validate => {
                return validate(&context, path, host(self.host)?).await;
            }
            (Some(path), _) => {
                let (host, drain) = (host(self.host)?, self.drain.unwrap_or_default());
                return Ok(file::run(context.client.clone(), path, host, drain, notice).await?);
            }
            (None, instance) => instance.expect("clap requires both without --file"),
        };
        let endpoint = Endpoint {
            address: values::address(&address).map_err(CommandError::arguments)?,
            metadata: self.metadata.unwrap_or_default(),
        };
        let endpoint = endpoint.with_tags(self.tags);
        let endpoint = endpoint.map_err(|error| CommandError::arguments(error.message))?;
        let check = match self.check.into_check()? {
            None if !self.program.is_empty() && !self.no_check => {
                let no_port = format!("{} has no TCP port; {WITHOUT_TCP}", endpoint.address);
                Some(until_listening(&endpoint).ok_or_else(|| CommandError::arguments(no_port))?)
            }
            check => check,
        };
        let register = Register {
            ttl: self.ttl,
            ..Register::new(service, endpoint)
        };
        let client = context.client_for(self.program.first())?;
        let registrar = Registrar::new(client, register, check, notice);
        let mut signals = match self.program.is_empty() {
            // Scripts withdraw the address of a background job with `kill -INT`.
            true => StopSignals::listen()?,
            false => StopSignals::for_program()?,
        };
        if self.program.is_empty() && !is_ignored(Signal::HUP) {
            signals.include_hangup()?;
        }
        let (program, drain) = match &self.program[..] {
            [] => (None, Duration::ZERO),
            [name, arguments @ ..] => (Some(start(name, arguments)?), DEFAULT_DRAIN),
        };
        let drain = self.drain.unwrap_or(drain);
        match shell_code(supervise(registrar, program, signals, drain).await?) {
            0 => Ok(()),
            // The program has reported its own error.
            code => Err(CommandError::new(Exit::Program(code), "")),
        }
    }
}

/// clap does not read the variable, because it would then require `--file` wherever that is set.
fn host(option: Option<String>) -> Result<Option<String>> {
    let variable = std::env::var(file::HOST_VARIABLE).unwrap_or_default();
    if option.is_some() || variable.is_empty() {
        return Ok(option);
    }
    let invalid = |why| CommandError::arguments(format!("{}: {why}", file::HOST_VARIABLE));
    values::host(&variable).map(Some).map_err(invalid)
}

async fn validate(context: &Context, path: PathBuf, host: Option<String>) -> Result<()> {
    let count = file::validate(path.clone(), host).await?;
    let line = format!("{} is valid: {count} listed", path.display());
    let json = serde_json::json!({ "endpoints": count });
    context.printer.text_or_json(&line, &json)
}

/// Shows the client's warnings that carry an error, such as a refused write or the output of a
/// failed check. The others repeat a change of the state.
fn show_client_errors() {
    let has_error =
        filter_fn(|event| *event.level() <= Level::WARN && event.fields().field("error").is_some());
    let lines = tracing_subscriber::fmt::layer().with_writer(|| ErrorOutput);
    let lines = lines.without_time().with_ansi(false).with_filter(has_error);
    // This fails if --debug shows the whole log already.
    let _ = tracing_subscriber::registry().with(lines).try_init();
}

/// Starts the program. The exit code of a failure is a shell's.
fn start(name: &OsStr, arguments: &[OsString]) -> Result<Supervisor> {
    check_installed(name)?;
    let mut command = Command::new(name);
    command.args(arguments);
    // A program that reads the terminal takes it, and would get Ctrl-C before its address is
    // drained.
    if io::stdin().is_terminal() {
        command.stdin(Stdio::null());
    }
    let started = Supervisor::start(command, Role::Server, notice);
    started.map_err(|error| CommandError::from(error).exit(Exit::Program(CANNOT_START)))
}

fn metadata(text: &str) -> Result<Value, String> {
    let metadata: Value = serde_json::from_str(text).map_err(|error| {
        format!(r#"expected JSON, such as '{{"zone": "a"}}' with both kinds of quotes: {error}"#)
    })?;
    Ok(values::metadata(metadata)?)
}

impl From<Error> for CommandError {
    fn from(error: Error) -> CommandError {
        match error {
            Error::Cluster(error) => error.into(),
            Error::File(message) => CommandError::new(Exit::Error, message),
            Error::Io(error) => error.into(),
        }
    }
}
