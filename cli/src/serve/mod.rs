//! `keystead serve`: parses the flags, runs a member and stops it on a signal. The exit codes are
//! etcd's.

mod banner;
pub mod container_health;
mod notify;

use std::io::{self, IsTerminal};
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::mpsc::channel;
use std::thread;

use keystead_config::{
    ConfigError, Defaults, FlagSet, OTHER_PORTS, ParseError, REPORTED_VERSION, STOP_WITH_STDIN,
};
use keystead_logging::LogOptions;
use keystead_server::tls::redact;
use keystead_server::{Config, RunningMember, StartError};
use keystead_standby::SourceReplicator;
use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::iterator::Signals;
use tokio::sync::watch;
use tracing::{error, info, warn};

use crate::other_sites::connect_options;
use crate::version;
use banner::Banner;

/// Runs a member with the given arguments. Returns when it has stopped.
pub fn main(program: &'static str, args: impl Iterator<Item = String>) -> ExitCode {
    let environment = std::env::vars_os().map(|(name, value)| {
        let text = |text: std::ffi::OsString| text.to_string_lossy().into_owned();
        (text(name), text(value))
    });
    let flags = match keystead_config::read(program, args, environment) {
        Ok(flags) => flags,
        Err(ParseError::Help(help)) => {
            // Printing fails only if the output is closed.
            let _ = help.print();
            return ExitCode::SUCCESS;
        }
        Err(ParseError::Invalid(error)) => return report_config_error(program, &error),
    };
    if flags.version {
        print!("{}", version::text(flags.get(REPORTED_VERSION)));
        return ExitCode::SUCCESS;
    }
    match prepare(program, &flags) {
        Ok(start) => run(start),
        Err(error) => report_config_error(program, &error),
    }
}

/// The member to start.
struct Start {
    config: Config,
    /// Feeds the member if it has `--standby-of`.
    replicator: Option<Arc<SourceReplicator>>,
    /// Whether the member stops when the standard input ends.
    stops_with_stdin: bool,
    /// Whether it has neither a configuration file nor a list of members, as on a first try.
    is_standalone: bool,
    /// What to tell the person at the terminal, if there is one.
    banner: Option<Banner>,
}

/// Builds the configuration and starts the log.
fn prepare(program: &str, flags: &FlagSet) -> Result<Start, ConfigError> {
    let defaults = Defaults::of(program);
    let mut config = keystead_config::build(flags, defaults)?;
    keystead_config::check_data_dir(flags, &config)?;
    config.commit = version::COMMIT;
    let source = keystead_config::standby_source(flags)?.map(connect_options);
    if let Some(tls) = source.as_ref().map(|source| source.tls.clone()) {
        let own = tls.identity.map(|identity| identity.certificate);
        config.replicator_certificates = own.into_iter().chain(tls.ca).collect();
    }
    let replicator = source.map(SourceReplicator::new).transpose();
    let replicator = replicator.map_err(|error| format!("--standby-of: {error}"))?;
    let replicator = replicator.map(Arc::new);
    config.replicator = replicator.clone().map(|replicator| replicator as _);
    let banner = Banner::of(program, flags, &config, io::stderr().is_terminal());
    let quiets_log = banner.as_ref().is_some_and(|it| it.quiets_log);
    let mut start = Start {
        banner,
        config,
        replicator,
        stops_with_stdin: flags.switch(STOP_WITH_STDIN)?,
        is_standalone: flags.file.is_none() && flags.get("initial-cluster").is_none(),
    };
    let mut log = LogOptions::default();
    if quiets_log {
        log.level = "warn";
    }
    // Called as `etcd`, log in JSON by default: programs may read the log, even from a terminal.
    log.format = (defaults == Defaults::Etcd).then_some("json");
    keystead_logging::start(&keystead_config::log_options(flags, &log)?)?;
    keystead_server::abort_on_panic();
    match (&flags.file, defaults) {
        (Some(path), Defaults::Keystead) => info!(path, "loaded server configuration"),
        (Some(path), Defaults::Etcd) => info!(
            path,
            "loaded server configuration, other configuration command line flags and environment variables will be \
             ignored if provided"
        ),
        (None, _) => {}
    }
    for warning in keystead_config::warnings(flags, &start.config) {
        warn!("{}", redact(&warning));
    }
    container_health::listen(&mut start.config);
    Ok(start)
}

/// Reports why no member was started: in a readable line on a terminal, otherwise in the log.
fn report_config_error(program: &str, error: &ConfigError) -> ExitCode {
    let (message, code) = match error {
        ConfigError::Usage(message) => (message, 2),
        ConfigError::Invalid(message) => (message, 1),
    };
    let message = redact(message);
    if io::stderr().is_terminal() {
        eprintln!("\x1b[31m{program}:\x1b[0m {message}");
    } else if code == 2 || keystead_logging::start(&LogOptions::default()).is_err() {
        eprintln!("{message}");
    } else {
        warn!(error = message, "failed to verify flags");
    }
    if code == 2 {
        eprintln!("Run `{program} --help` for a list of flags.");
    }
    ExitCode::from(code)
}

/// Why a running member stops.
enum StopReason {
    Signal(i32),
    /// The standard input has ended, because the program that started the member is gone.
    StdinEnded,
    /// The member was removed from its cluster.
    Removed,
}

fn run(start: Start) -> ExitCode {
    // Install the handlers before any thread starts, so that no signal has its default effect in
    // between.
    let mut signals = match Signals::new([SIGTERM, SIGINT]) {
        Ok(signals) => signals,
        Err(error) => {
            error!(%error, "could not install signal handlers");
            return ExitCode::from(1);
        }
    };
    let name = start.config.name.clone();
    if let Some(banner) = &start.banner {
        banner.print_start();
    }
    let (signalled, received) = channel();
    let removed = signalled.clone();
    let (stop, stopping) = watch::channel(false);
    if start.stops_with_stdin {
        let (stop, ended) = (stop.clone(), signalled.clone());
        thread::spawn(move || {
            // Ignore the input. An error counts as its end.
            io::copy(&mut io::stdin().lock(), &mut io::sink()).ok();
            stop.send_replace(true);
            ended.send(StopReason::StdinEnded).ok();
        });
    }
    let (repeat, mut repeated) = watch::channel(false);
    thread::spawn(move || {
        for signal in signals.forever() {
            let was_stopping = stop.send_replace(true);
            repeat.send_replace(was_stopping);
            signalled.send(StopReason::Signal(signal)).ok();
        }
    });
    let member = match RunningMember::start(start.config, stopping) {
        Ok(member) => member,
        Err(StartError::Interrupted) => {
            info!("stopped before serving clients");
            return match received.recv() {
                Ok(StopReason::Signal(signal)) => exit_by_signal(signal),
                Ok(StopReason::StdinEnded) => ExitCode::SUCCESS,
                _ => ExitCode::from(1),
            };
        }
        Err(error) => {
            let mut message = redact(&error.to_string());
            if start.is_standalone && error.is_in_use() {
                message += &format!(
                    ". A second server on this host needs its own data and ports: --data-dir second.keystead {OTHER_PORTS}"
                );
            }
            error!("{message}");

            // As in etcd, a removed member exits with 0, so that a service manager does not restart
            // it again and again.
            return match error {
                StartError::Removed => ExitCode::SUCCESS,
                _ => ExitCode::from(1),
            };
        }
    };
    let replication = start.replicator.map(|it| it.start(member.standby()));
    let replication = match replication.transpose() {
        Ok(replication) => replication,
        Err(error) => {
            error!(%error, "could not start replication from the source");
            member.shutdown();
            return ExitCode::from(1);
        }
    };
    let clients: Vec<_> = member
        .client_addresses()
        .iter()
        .map(ToString::to_string)
        .collect();
    info!(
        name,
        clients = clients.join(","),
        "ready to serve client requests"
    );
    if let Some(banner) = &start.banner {
        banner.print_ready(member.client_addresses());
    }
    if let Err(error) = notify::ready() {
        warn!(%error, "could not notify the service manager that the member is ready");
    }
    let was_removed = member.was_removed();
    thread::spawn(move || {
        // This thread also ends when the member stops. The send then fails.
        if was_removed.wait() {
            removed.send(StopReason::Removed).ok();
        }
    });
    let reason = received.recv().unwrap_or(StopReason::Removed);
    match reason {
        StopReason::Signal(signal) => info!(signal, "received signal; shutting down"),
        StopReason::StdinEnded => info!("standard input closed; shutting down"),
        StopReason::Removed => error!(
            "the member has been permanently removed from the cluster: its data directory must not be used again"
        ),
    }
    drop(replication);
    if !matches!(reason, StopReason::Removed) {
        member.drain(repeated.wait_for(|is_repeated| *is_repeated));
    }
    member.shutdown();
    info!("stopped");
    match reason {
        StopReason::Signal(signal) => exit_by_signal(signal),
        StopReason::StdinEnded | StopReason::Removed => ExitCode::SUCCESS,
    }
}

/// Exits as etcd does: by the signal itself, so that the parent process sees it, or with 0 as
/// process 1, for which signals have no default effect.
fn exit_by_signal(signal: i32) -> ExitCode {
    if std::process::id() != 1 && signal_hook::low_level::emulate_default_handler(signal).is_err() {
        return ExitCode::from(1);
    }
    ExitCode::SUCCESS
}
