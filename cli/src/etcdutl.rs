//! The command line of the program when it is called as `etcdutl`: commands on files and data
//! directories, without a server. It reads no environment variables.

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::builder::Resettable;
use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use keystead_config::Defaults;
use keystead_supervisor::exit_on_signal_as_pid_1;

use crate::command_error::{CommandError, Exit, Result};
use crate::commands::completion::Completion;
use crate::commands::hashkv::Hashkv;
use crate::commands::snapshot::{Restore, Status};
use crate::commands::{block_on, defrag};
use crate::etcdutl_texts::log_defragmentation;
use crate::option_order::command_first;
use crate::output::{Printer, print};
use crate::pflag::with_pflag_rules;
use crate::{help, version};

const NAME: &str = "etcdutl";

/// Works on snapshot files, and on the data directories of stopped Keystead members.
#[derive(Parser)]
#[command(
    name = NAME,
    bin_name = NAME,
    subcommand_required = true,
    version,
    after_help = "Example: etcdutl snapshot restore backup.db && etcd"
)]
struct CommandLine {
    /// Output format: simple, json, fields or table
    #[arg(
        long,
        short = 'w',
        global = true,
        value_name = "FORMAT",
        default_value = "simple"
    )]
    write_out: String,
    /// How long to wait for a member to release its data directory; 0 means no limit
    /// [default: do not wait]
    #[arg(long, global = true, value_name = "DURATION", value_parser = keystead_duration::parse)]
    timeout: Option<Duration>,
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    #[command(subcommand)]
    Snapshot(Snapshot),
    #[command(after_help = "Example: etcdutl hashkv default.etcd/member/snap/db")]
    Hashkv(Hashkv),
    /// Returns free space in the data file of a stopped member to the file system
    #[command(after_help = "Example: etcdutl defrag --data-dir default.etcd")]
    Defrag {
        /// The member's data directory
        #[arg(long, value_name = "DIRECTORY")]
        data_dir: PathBuf,
    },
    /// Not supported; prints the reason
    #[command(hide = true)]
    Migrate {
        #[arg(num_args = 0.., allow_hyphen_values = true)]
        _args: Vec<OsString>,
    },
    /// Prints the version
    #[command(after_help = "Example: etcdutl version")]
    Version,
    #[command(after_help = "Example: source <(etcdutl completion bash)")]
    Completion(Completion),
}

/// Inspects snapshot files, and restores members from them
#[derive(Subcommand)]
#[command(after_help = "Example: etcdutl snapshot status backup.db")]
enum Snapshot {
    #[command(after_help = "Example: etcdutl snapshot status backup.db -w table")]
    Status(Status),
    #[command(
        after_help = "Example: etcdutl snapshot restore backup.db --data-dir m1.etcd && etcd --data-dir m1.etcd"
    )]
    Restore(Box<Restore>),
}

fn definition() -> clap::Command {
    with_pflag_rules(CommandLine::command()).mut_args(|arg| arg.env(Resettable::Reset))
}

/// Parses the arguments, which start with the program's name, and runs the command.
pub fn run(args: &[OsString]) -> ExitCode {
    let read = definition()
        .try_get_matches_from(args)
        .and_then(|matches| CommandLine::from_arg_matches(&matches));
    let CommandLine {
        write_out,
        timeout,
        command,
    } = match read {
        Ok(read) => read,
        Err(error) => {
            return match command_first(definition(), args, &error) {
                Some(args) => run(&args),
                None => help::refuse(definition(), args, error),
            };
        }
    };
    let printer = || Printer::new(&write_out, false);
    let done = match command {
        Command::Snapshot(Snapshot::Status(status)) => {
            printer().and_then(|printer| block_on(status.run(printer)))
        }
        Command::Snapshot(Snapshot::Restore(restore)) => {
            block_on(restore.run(NAME, Defaults::Etcd))
        }
        Command::Hashkv(hashkv) => {
            printer().and_then(|printer| block_on(hashkv.run(printer, timeout)))
        }
        Command::Defrag { data_dir } => exit_on_signal_as_pid_1()
            .map_err(CommandError::from)
            .and_then(|()| defrag::of_stopped_member(&data_dir, timeout))
            .map(|size_bytes| log_defragmentation(&data_dir, size_bytes)),
        Command::Migrate { .. } => refuse_migration(),
        Command::Version => return print(version::of(NAME).as_bytes()),
        Command::Completion(completion) => return print(&completion.script(definition())),
    };
    done.map_or_else(|failure| failure.report(&[]), |()| ExitCode::SUCCESS)
}

fn refuse_migration() -> Result<()> {
    let message = "a data directory of Keystead is the same for all versions of etcd's API, and etcd cannot read it. To migrate \
                   to etcd, save a snapshot and restore it with etcd's own etcdutl";
    Err(CommandError::new(Exit::Error, message))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_definition_is_valid_and_its_examples_are_etcdutls() {
        fn check(command: &clap::Command) {
            let help = command.get_after_help().map(ToString::to_string);
            assert!(
                help.is_some_and(|help| help.contains(NAME)) || command.is_hide_set(),
                "{}",
                command.get_name()
            );
            command.get_subcommands().for_each(check);
        }
        check(&definition());
        definition().debug_assert();
    }
}
