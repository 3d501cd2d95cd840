//! The error of a command: its message, etcdctl's exit code and advice for the user.

use std::io::{self, Write};
use std::process::ExitCode;

use anstyle::{AnsiColor, Style};
use keystead_client::{Error, Kind, Outcome};
use keystead_status::{PROFILE_ADVICE, tells_of_ended_certificate, tells_of_missing_profile};
use keystead_supervisor::{die_of_sigint, is_ctrl_c};
use rustix::process::Signal;

use keystead_server::tls::redact;

use crate::terminal::escape;

const RED: Style = AnsiColor::Red.on_default().bold();
const BOLD: Style = Style::new().bold();

/// Part of etcd's message for an unknown user or a wrong password.
const WRONG_PASSWORD: &str = "authentication failed, invalid user ID or password";
/// Part of the client's message for a call that a standby or a demoted cluster has refused.
const NOT_PRIMARY: &str = "(etcdserver: rpc not supported for learner)";
/// The message of a learner, which has no such explanation around it.
const LEARNER: &str = "etcdserver: rpc not supported for learner";
/// Part of the message of a member that knows no leader.
const NO_LEADER: &str = "etcdserver: no leader";
/// Part of the message for a call that the alarm CORRUPT has stopped.
const CORRUPT: &str = "etcdserver: corrupt cluster";
/// The endpoint that commands use if no option or environment variable specifies one.
pub const DEFAULT_ENDPOINT: &str = "127.0.0.1:2379";

/// The exit codes. Those up to 6 and 128 are etcdctl's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    /// The call failed, or the arguments could not be parsed.
    Error,
    /// No member could be reached.
    BadConnection,
    /// The standard input has no valid transaction or watch.
    InvalidInput,
    /// An option has an unknown value.
    BadFeature,
    /// The command was interrupted.
    Interrupted,
    /// The output could not be written.
    Io,
    /// The service has no healthy endpoint. The number is that of EX_UNAVAILABLE.
    NoEndpoint,
    /// The lock is held. The number is that of EX_TEMPFAIL, which says to try again later.
    NotFree,
    /// The command was called with the wrong arguments.
    BadArgs,
    /// The exit code of the program that the command ran.
    Program(u8),
    /// The command dies of SIGINT, so that the script that runs it stops too.
    Sigint,
}

impl Exit {
    /// The number that the shell sees.
    pub fn code(self) -> u8 {
        match self {
            Exit::Error => 1,
            Exit::BadConnection => 2,
            Exit::InvalidInput => 3,
            Exit::BadFeature => 4,
            Exit::Interrupted => 5,
            Exit::Io => 6,
            Exit::NoEndpoint => 69,
            Exit::NotFree => 75,
            Exit::BadArgs => 128,
            Exit::Program(code) => code,
            Exit::Sigint => 130,
        }
    }

    /// For a command that got `signal` while it waited to run a program.
    pub fn of_ended_wait(signal: Signal) -> Exit {
        match is_ctrl_c(signal) {
            true => Exit::Sigint,
            false => Exit::Error,
        }
    }
}

/// The error that caused a command to fail.
#[derive(Debug)]
pub struct CommandError {
    exit: Exit,
    /// Empty if the error has already been reported.
    message: String,
    /// The kind and outcome of the call that failed, if it was one.
    call: Option<(Kind, Outcome)>,
    /// A line below a message that must stay etcdctl's.
    note: Option<String>,
}

/// The result of a command.
pub type Result<T, E = CommandError> = std::result::Result<T, E>;

impl CommandError {
    /// An error that did not come from a call.
    pub fn new(exit: Exit, message: impl Into<String>) -> CommandError {
        CommandError {
            exit,
            message: message.into(),
            call: None,
            note: None,
        }
    }

    /// An error in the command's arguments.
    pub fn arguments(message: impl Into<String>) -> CommandError {
        CommandError::new(Exit::BadArgs, message)
    }

    /// Adds a hint to the error of a command that lists the keys under `prefix`: few users may read
    /// the whole store.
    pub fn of_listing(error: Error, prefix: &[u8]) -> CommandError {
        let needs_prefix = prefix.is_empty() && error.kind == Kind::PermissionDenied;
        CommandError::from(error).map_message(|it| match needs_prefix {
            true => {
                format!("{it}; without a prefix such as services/, the command reads every key")
            }
            false => it.to_owned(),
        })
    }

    /// An error that has already been reported to the user.
    pub fn already_reported() -> CommandError {
        CommandError::new(Exit::Error, "")
    }

    /// Advises a profile if one of the `causes`, which were already printed, calls for it.
    pub fn caused_by<'a>(self, causes: impl IntoIterator<Item = &'a String>) -> CommandError {
        let needs_profile = causes.into_iter().any(|it| tells_of_missing_profile(it));
        let note = needs_profile.then(|| PROFILE_ADVICE.to_owned());
        CommandError { note, ..self }
    }

    /// Replaces the exit code.
    pub fn exit(self, exit: Exit) -> CommandError {
        CommandError { exit, ..self }
    }

    /// Changes the message.
    pub fn map_message(self, around: impl FnOnce(&str) -> String) -> CommandError {
        CommandError {
            message: around(&self.message),
            ..self
        }
    }

    /// The message.
    pub fn message(&self) -> &str {
        &self.message
    }

    /// Prints the message as etcdctl does, followed by advice. With [`Exit::Sigint`], it then
    /// terminates the process.
    pub fn report(self, endpoints: &[String]) -> ExitCode {
        if !self.message.is_empty() {
            let message = escape(redact(&self.message).as_bytes());
            // The error output may be the one that failed.
            let _ = writeln!(anstream::stderr(), "{RED}Error:{RED:#} {message}");
        }
        for line in self.note.iter().chain(&self.advice(endpoints)) {
            anstream::eprintln!("  {BOLD}->{BOLD:#} {}", escape(redact(line).as_bytes()));
        }
        if self.exit == Exit::Sigint {
            die_of_sigint();
        }
        ExitCode::from(self.exit.code())
    }

    fn advice(&self, endpoints: &[String]) -> Vec<String> {
        let Some((kind, outcome)) = self.call else {
            let help = "use --help to see the command's arguments and an example";
            let help = (self.exit == Exit::BadArgs).then(|| help.to_owned());
            return help.into_iter().collect();
        };
        let mut lines = Vec::new();
        if outcome == Outcome::Unknown {
            lines.push("the change may have been applied: check before you repeat it".to_owned());
        }
        let advice = match kind {
            _ if tells_of_ended_certificate(&self.message) => {
                "renew the certificate: for a cluster of `keystead init`, run `keystead cert renew DIRECTORY`"
            }
            _ if tells_of_missing_profile(&self.message) => PROFILE_ADVICE,
            Kind::Unavailable if self.message.contains("is out of service") => {
                "give the endpoint of another member with --endpoints; `keystead status` lists them"
            }
            Kind::Unavailable if self.message.contains(NOT_PRIMARY) => {
                "`keystead standby status` shows the cluster's role and its source"
            }
            Kind::Unavailable if self.message.contains(LEARNER) => {
                "this member is a learner: give the endpoint of a voting member with --endpoints"
            }
            Kind::Unavailable if self.message.contains(NO_LEADER) => {
                "the member is not part of a quorum: `keystead status` shows which members are down, and what to do"
            }
            Kind::Unavailable | Kind::DeadlineExceeded if endpoints.is_empty() => return lines,
            Kind::Unavailable => {
                let tried = endpoints.join(", ");
                lines.push(format!(
                    "tried: {tried}; use --endpoints or ETCDCTL_ENDPOINTS for other endpoints"
                ));
                match endpoints == [DEFAULT_ENDPOINT] && self.message.contains("Connection refused")
                {
                    true => {
                        "if this machine has a member, start it again; for a first try, `keystead serve` starts an empty one"
                    }
                    false => {
                        "`keystead status` shows which members respond, and whether they have a quorum"
                    }
                }
            }
            Kind::DeadlineExceeded => {
                "--command-timeout allows more time; `keystead status` checks every member, and their quorum"
            }
            Kind::Unauthenticated if self.message.contains("invalid auth token") => {
                "the token is wrong or has expired: get a new one, or log in with --user instead"
            }
            Kind::Unauthenticated => {
                "log in with --user NAME:PASSWORD, or set ETCDCTL_USER and ETCDCTL_PASSWORD"
            }
            Kind::PermissionDenied => {
                "`keystead user get NAME --detail` shows a user's permissions; root can add some with `keystead role grant-permission`"
            }
            Kind::NoSpace => {
                "free space with `keystead compaction REVISION` and `keystead defrag --cluster`, then run `keystead alarm disarm`; \
                 `keystead status` prints these commands"
            }
            Kind::Compacted => {
                "older revisions have been compacted: use a newer one with --rev, or omit it"
            }
            Kind::FutureRevision => {
                "this revision does not exist yet: `keystead get KEY -w json` shows the newest one in its header"
            }
            Kind::LeaseNotFound => "`keystead lease list` shows all leases",
            Kind::NotLeader => {
                "use the leader's endpoint: `keystead endpoint status --cluster` shows the leader"
            }
            Kind::Unimplemented => {
                "this server does not support the call: `keystead status` shows its version"
            }
            Kind::TooManyRequests => "the server is overloaded: try again later",
            _ if self.message.contains(CORRUPT) => {
                "a member's store is damaged, or the alarm CORRUPT is raised: `keystead status` shows why, and what to do"
            }
            _ => return lines,
        };
        lines.push(advice.to_owned());
        lines
    }
}

impl From<Error> for CommandError {
    fn from(error: Error) -> CommandError {
        // etcdctl reports a failed login as a failed connection.
        let exit = match error.message.contains(WRONG_PASSWORD) {
            true => Exit::BadConnection,
            false => Exit::Error,
        };
        let details = error.message[error.server_message().len()..].strip_prefix(" (");
        CommandError {
            exit,
            message: error.server_message().to_owned(),
            call: Some((error.kind, error.outcome)),
            note: details
                .and_then(|it| it.strip_suffix(')'))
                .map(|it| format!("denied {it}")),
        }
    }
}

impl From<keystead_setup::Error> for CommandError {
    fn from(error: keystead_setup::Error) -> CommandError {
        match error {
            keystead_setup::Error::Cluster(error) => error.into(),
            error => CommandError::new(Exit::Error, error.to_string()),
        }
    }
}

impl From<keystead_supervisor::Error> for CommandError {
    fn from(error: keystead_supervisor::Error) -> CommandError {
        use keystead_supervisor::{CANNOT_START, Error, NOT_FOUND};
        let exit = match error {
            Error::Io(error) => return error.into(),
            Error::NoSuchFile(_) | Error::NotInPath(..) => Exit::Program(NOT_FOUND),
            Error::NotExecutable(_) => Exit::Program(CANNOT_START),
            Error::Spawn(..) | Error::Watchdog(_) => Exit::Error,
        };
        CommandError::new(exit, error.to_string())
    }
}

impl From<io::Error> for CommandError {
    fn from(error: io::Error) -> CommandError {
        // The reader of the output has closed it, as `head` does. Print no error.
        let message = match error.kind() {
            io::ErrorKind::BrokenPipe => String::new(),
            _ => error.to_string(),
        };
        CommandError::new(Exit::Io, message)
    }
}
