//! `keystead-testbed run`: one command against a new cluster.

use std::ffi::OsString;
use std::os::unix::process::ExitStatusExt;
use std::process::{Command, ExitCode};

use keystead_testbed::{Cluster, Deployment, Kind, MAX_CONSECUTIVE_PORTS, free_ports};

/// The exit code with which the scripts of this repository report a skip.
const SKIPPED: u8 = 77;

#[derive(clap::Args)]
pub struct Options {
    /// Start etcd instead of Keystead
    #[arg(long, conflicts_with = "reference")]
    etcd: bool,
    /// The number of members [default: 1, or 3 with --reference]
    #[arg(long)]
    members: Option<usize>,
    /// Start the reference deployment: `keystead init`, mTLS, authentication and a restricted
    /// profile
    #[arg(long)]
    reference: bool,
    /// The command and its arguments
    #[arg(last = true, required = true)]
    command: Vec<OsString>,
}

pub async fn run(options: Options) -> ExitCode {
    let mut command = Command::new("setpriv");
    command.args(["--pdeathsig", "TERM"]).args(options.command);
    let first_port = free_ports(MAX_CONSECUTIVE_PORTS);
    command.env("KEYSTEAD_FREE_PORT", first_port.to_string());
    command.env_remove("ETCDCTL_ENDPOINTS");
    command.env_remove("KEYSTEAD_PROFILE");

    if options.reference {
        let deployment = Deployment::reference(options.members.unwrap_or(3)).await;
        command.env("KEYSTEAD_PROFILE", deployment.path("app"));
        return exit_code(command.env("KEYSTEAD_DEPLOYMENT", deployment.directory()));
    }
    let members = options.members.unwrap_or(1);
    if members == 0 {
        return exit_code(&mut command);
    }
    let kind = if options.etcd {
        Kind::Etcd
    } else {
        Kind::Keystead
    };
    let Some(cluster) = Cluster::start_direct(kind, members, &[]).await else {
        return ExitCode::from(SKIPPED);
    };
    let endpoints = Vec::from_iter(cluster.members().iter().map(|it| it.address().to_string()));
    exit_code(command.env("ETCDCTL_ENDPOINTS", endpoints.join(",")))
}

/// Runs the command. Like a shell, it reports a signal as 128 plus its number.
fn exit_code(command: &mut Command) -> ExitCode {
    let status = command.status().expect("setpriv starts");
    let code = status.code().or(status.signal().map(|signal| 128 + signal));
    ExitCode::from(code.expect("it has exited") as u8)
}
