//! `init`: writes the directories of a new cluster with mTLS and RBAC, and prints the commands that
//! start it.

use std::path::{self, Path, PathBuf};
use std::time::Duration;

use clap::Args;
use keystead_setup::{
    CONFIGURATION, ClusterDir, DEFAULT_VALIDITY, Host, NewMember, check_validity,
};

use crate::command_error::Result;
use crate::output::Printer;
use crate::terminal::report;

/// Generates the certificates and configuration files for a new cluster with mutual TLS (mTLS) and
/// RBAC
#[derive(Args)]
#[command(after_help = "Example: keystead init cluster 10.0.0.1 10.0.0.2 10.0.0.3")]
pub struct Init {
    /// The directory to create. It will contain a directory for each member, the `admin` profile,
    /// and the certificate authorities
    directory: PathBuf,
    /// The name or address of each member's host, as [NAME=]HOST[:PORT]. A member uses PORT
    /// (default 2379) and the next two ports
    #[arg(value_name = "HOST", required = true, value_delimiter = ',')]
    hosts: Vec<Host>,
    #[command(flatten)]
    validity: ValidityOption,
}

/// The option `--validity` of new certificates.
#[derive(Args)]
pub struct ValidityOption {
    /// How long the certificates are valid [default: 365d]
    #[arg(long, value_name = "DURATION", value_parser = validity)]
    validity: Option<Duration>,
}

impl ValidityOption {
    pub fn or_default(&self) -> Duration {
        self.validity.unwrap_or(DEFAULT_VALIDITY)
    }
}

impl Init {
    pub fn run(self, printer: &Printer) -> Result<()> {
        let members = ClusterDir::create(&self.directory, &self.hosts, self.validity.or_default())?;
        if members.len().is_multiple_of(2) {
            report(
                "Warning: an even number of members tolerates no more failures than one member fewer",
            );
        }
        let admin = path::absolute(ClusterDir::admin(&self.directory))?;
        printer.line(&format!(
            "Wrote {}. Keep it secret, and keep a copy: it has the keys that sign all certificates.\n{}{}\
             Then use the cluster:\n  export KEYSTEAD_PROFILE={}\n  keystead member list",
            self.directory.display(),
            start_commands(&members),
            service_commands(&members),
            quoted(&admin),
        ))
    }
}

/// Parses how long a certificate is valid.
///
/// # Errors
/// The text is not a duration, or is out of range.
pub fn validity(text: &str) -> Result<Duration, String> {
    let validity = keystead_duration::parse_with_days(text)
        .map_err(|why| format!("{why}; write it like 365d"))?;
    check_validity(validity).map_err(|error| error.to_string())
}

/// The instructions for copying the members' directories to their hosts and starting the members.
pub fn start_commands(members: &[NewMember]) -> String {
    let (mut copies, mut starts) = (String::new(), String::new());
    for member in members {
        let mut directory = member.dir.as_path();
        if !member.host.is_loopback() {
            copies += &format!(
                "  scp -r {} {}:\n",
                quoted(directory),
                member.host.bracketed()
            );
            directory = Path::new(&member.name);
        }
        starts += &format!(
            "  keystead serve --config-file {}\n",
            quoted(&directory.join(CONFIGURATION))
        );
    }
    match (copies.is_empty(), members.len()) {
        (true, 1) => format!("Start it:\n{starts}"),
        (true, _) => format!("Start each member in a terminal of its own:\n{starts}"),
        (false, 1) => format!("Copy its directory to the host:\n{copies}Start it there:\n{starts}"),
        (false, _) => format!(
            "Copy each member's directory to its host:\n{copies}Start each member there:\n{starts}"
        ),
    }
}

/// The lines that run the first member under systemd.
fn service_commands(members: &[NewMember]) -> String {
    let Some(NewMember { name, .. }) = members.first().filter(|it| !it.host.is_loopback()) else {
        return String::new();
    };
    format!(
        "Or with the Debian package, here for {name}:\n  \
         sudo install -D -o keystead -m 600 -t /var/lib/keystead {name}/*\n  \
         echo ETCD_CONFIG_FILE=/var/lib/keystead/{CONFIGURATION} | sudo tee -a /etc/default/keystead\n  \
         sudo systemctl enable --now keystead\n"
    )
}

/// Quotes a path as a single shell argument.
pub fn quoted(path: &Path) -> String {
    let text = path.to_string_lossy();
    let is_plain = |letter: char| letter.is_alphanumeric() || "/-_.@+".contains(letter);
    match text.chars().all(is_plain) {
        true => text.into_owned(),
        false => format!("'{}'", text.replace('\'', r"'\''")),
    }
}
