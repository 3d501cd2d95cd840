//! Defines the command line and dispatches to the commands. Each command defines its own arguments
//! in its file.

use std::ffi::OsString;
use std::process::ExitCode;

use clap::{Args, CommandFactory, FromArgMatches, Parser, Subcommand};
use keystead_config::Defaults;

use crate::abbreviations::{expand_help, with_old_abbreviations};
use crate::arguments::refuse_empty_options;
use crate::command_error::Result;
use crate::commands::alarm::Alarm;
use crate::commands::auth::Auth;
use crate::commands::backup::Backup;
use crate::commands::block_on;
use crate::commands::cert::Cert;
use crate::commands::check::Check;
use crate::commands::compaction::Compaction;
use crate::commands::completion::Completion;
use crate::commands::defrag::Defrag;
use crate::commands::del::Del;
use crate::commands::dns::Dns;
use crate::commands::downgrade::Downgrade;
use crate::commands::elect::Elect;
use crate::commands::endpoint::Endpoint;
use crate::commands::export::Export;
use crate::commands::get::Get;
use crate::commands::hashkv::Hashkv;
use crate::commands::history::History;
use crate::commands::import::{self, Import};
use crate::commands::init::Init;
use crate::commands::lease::Lease;
use crate::commands::lock::Lock;
use crate::commands::maintenance::Maintenance;
use crate::commands::make_mirror::MakeMirror;
use crate::commands::manual::Manual;
use crate::commands::member::MemberCommand;
use crate::commands::move_leader::MoveLeader;
use crate::commands::once::Once;
use crate::commands::put::Put;
use crate::commands::queue::Queue;
use crate::commands::recover::Recover;
use crate::commands::register::RegisterCommand;
use crate::commands::resolve::ResolveCommand;
use crate::commands::role::Role;
use crate::commands::services::Services;
use crate::commands::snapshot::Snapshot;
use crate::commands::standby::Standby;
use crate::commands::status::StatusCommand;
use crate::commands::template::TemplateCommand;
use crate::commands::top::Top;
use crate::commands::txn::Txn;
use crate::commands::ui::Ui;
use crate::commands::undo::Undo;
use crate::commands::user::User;
use crate::commands::watch::Watch;
use crate::commands::xds::Xds;
use crate::context::Context;
use crate::global_options::GlobalOptions;
use crate::option_order::command_first;
use crate::output::{Printer, print};
use crate::pflag::with_pflag_rules;
use crate::{help, serve, version};

/// An etcd-compatible coordination server and its command-line client.
#[derive(Parser)]
#[command(
    infer_subcommands = true,
    subcommand_required = true,
    version,
    after_help = "Every global option can also be set by an environment variable: ETCDCTL_ and the option's name in capitals, with _ for -.\n\
                  Example: keystead put greeting hello && keystead get greeting"
)]
struct CommandLine {
    #[command(flatten)]
    globals: GlobalOptions,
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    Get(Get),
    Put(Put),
    Del(Del),
    Txn(Txn),
    Watch(Watch),
    History(History),
    Undo(Undo),
    Export(Export),
    Import(Import),
    Compaction(Compaction),
    #[command(subcommand)]
    Lease(Lease),
    Lock(Lock),
    Once(Once),
    Queue(Queue),
    Elect(Elect),
    Register(RegisterCommand),
    Resolve(ResolveCommand),
    Services(Services),
    #[command(subcommand)]
    Maintenance(Maintenance),
    Dns(Dns),
    Xds(Xds),
    Init(Init),
    #[command(subcommand)]
    Cert(Cert),
    Template(TemplateCommand),
    #[command(subcommand)]
    Member(MemberCommand),
    Endpoint(Endpoint),
    Status(StatusCommand),
    Top(Top),
    MoveLeader(MoveLeader),
    #[command(subcommand)]
    Snapshot(Snapshot),
    #[command(subcommand)]
    Backup(Backup),
    #[command(subcommand)]
    Standby(Standby),
    Recover(Recover),
    MakeMirror(MakeMirror),
    Defrag(Defrag),
    Hashkv(Hashkv),
    #[command(subcommand)]
    Downgrade(Downgrade),
    #[command(subcommand)]
    Alarm(Alarm),
    #[command(subcommand)]
    Auth(Auth),
    #[command(subcommand)]
    User(User),
    #[command(subcommand)]
    Role(Role),
    #[command(subcommand)]
    Check(Check),
    Ui(Ui),
    /// Prints the version
    #[command(after_help = "Example: keystead version")]
    Version,
    Completion(Completion),
    Manual(Manual),
}

/// The complete command definition for the given program name.
pub fn definition(program: &'static str) -> clap::Command {
    // If `serve` has an option with the name of a global one, giving it the same id makes it
    // replace the global one.
    let serve = keystead_config::command("serve").mut_args(|arg| {
        let id = arg.get_id().as_str().replace('-', "_");
        arg.id(id)
    });
    let commands = with_pflag_rules(CommandLine::command())
        .name(program)
        .bin_name(program)
        .subcommand(serve.display_order(0));
    with_old_abbreviations(commands)
}

/// The part of [`definition`] that scripts call in loops. Building all of it takes longer than
/// one of these commands.
fn frequent_commands(program: &'static str) -> clap::Command {
    let named = clap::Command::new;
    let commands = GlobalOptions::augment_args(named(program))
        .subcommand_required(true)
        .subcommand(Get::augment_args(named("get")))
        .subcommand(Put::augment_args(named("put")))
        .subcommand(Del::augment_args(named("del")));
    // Only the whole definition knows whether an abbreviation is ambiguous.
    with_pflag_rules(commands).infer_subcommands(false)
}

/// Parses the arguments, which start with the program's name, and runs the command.
pub fn run(program: &'static str, mut args: Vec<OsString>) -> ExitCode {
    let parse = |mut commands: clap::Command| {
        let matches = commands.try_get_matches_from_mut(&args)?;
        let mut line = CommandLine::from_arg_matches(&matches)?;
        line.globals.record_sources(&matches);
        line.globals.defaults = Defaults::of(program);
        Ok(match line.globals.defaults {
            Defaults::Keystead => refuse_empty_options(&commands, &matches).map(|()| line),
            Defaults::Etcd => Ok(line),
        })
    };
    let read: Result<_, clap::Error> =
        parse(frequent_commands(program)).or_else(|_| parse(definition(program)));
    let CommandLine { globals, command } = match read {
        Ok(Ok(read)) => read,
        Ok(Err(refusal)) => return refusal.report(&[]),
        Err(error) if expand_help(&mut args, &error) => return run(program, args),
        Err(error) if import::expand_key(definition(program), &mut args, &error) => {
            return run(program, args);
        }
        Err(error) => return run_reordered(program, &args, error),
    };
    match command {
        Command::Version => return print(version::of(program).as_bytes()),
        Command::Completion(completion) => return print(&completion.script(definition(program))),
        Command::Recover(recover) => {
            return recover
                .run()
                .map_or_else(|failure| failure.report(&[]), |()| ExitCode::SUCCESS);
        }
        Command::Manual(manual) => {
            let described =
                help::with_short_help(definition(program).disable_help_subcommand(true));
            let written = manual.run(&described);
            return written.map_or_else(|failure| failure.report(&[]), |()| ExitCode::SUCCESS);
        }
        Command::Import(ref import) => {
            if let Err(failure) = import.check_private_key(&args) {
                return failure.report(&[]);
            }
        }
        _ => {}
    }
    // Endpoints from DNS or a profile are not added here, because the error already names them.
    let has_own_profile = matches!(command, Command::Cert(_));
    let endpoints = if globals.discovery_srv.is_empty() && !has_own_profile {
        globals.endpoints.clone()
    } else {
        Vec::new()
    };
    match block_on(run_command(program, globals, command)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => failure.report(&endpoints),
    }
}

/// Runs a line whose options stand before their command, or else reports `error`.
fn run_reordered(program: &'static str, args: &[OsString], error: clap::Error) -> ExitCode {
    let Some(args) = command_first(definition(program), args, &error) else {
        return help::refuse(definition(program), args, error);
    };
    match &args[..] {
        [_, command, flags @ ..] if command == "serve" => {
            let flags = flags.iter().map(|flag| flag.to_string_lossy().into_owned());
            serve::main("keystead serve", flags)
        }
        _ => run(program, args),
    }
}

async fn run_command(program: &str, globals: GlobalOptions, command: Command) -> Result<()> {
    // These may work without a server.
    let command = match command {
        Command::Snapshot(snapshot) => return snapshot.run(program, globals).await,
        Command::Backup(backup) => return backup.run(program, globals).await,
        Command::Init(init) => return init.run(&Printer::new(&globals.write_out, globals.hex)?),
        Command::Cert(cert) => return cert.run(globals).await,
        Command::Defrag(defrag) => return defrag.run(globals).await,
        Command::Hashkv(hashkv) => {
            return hashkv
                .run(Printer::new(&globals.write_out, globals.hex)?, None)
                .await;
        }
        command => command,
    };
    let context = Context::new(globals).await?;
    match command {
        Command::Get(get) => get.run(context).await,
        Command::Put(put) => put.run(context).await,
        Command::Del(del) => del.run(context).await,
        Command::Txn(txn) => txn.run(context).await,
        Command::Watch(watch) => watch.run(context).await,
        Command::History(history) => history.run(context).await,
        Command::Undo(undo) => undo.run(context).await,
        Command::Export(export) => export.run(context).await,
        Command::Import(import) => import.run(context).await,
        Command::Compaction(compaction) => compaction.run(context).await,
        Command::Lease(lease) => lease.run(context).await,
        Command::Lock(lock) => lock.run(context).await,
        Command::Queue(queue) => queue.run(context).await,
        Command::Once(once) => once.run(context).await,
        Command::Elect(elect) => elect.run(context).await,
        Command::Register(register) => register.run(context).await,
        Command::Resolve(resolve) => resolve.run(context).await,
        Command::Services(services) => services.run(context).await,
        Command::Maintenance(maintenance) => maintenance.run(context).await,
        Command::Dns(dns) => dns.run(context).await,
        Command::Xds(xds) => xds.run(context).await,
        Command::Template(template) => template.run(context).await,
        Command::Member(member) => member.run(context).await,
        Command::Endpoint(endpoint) => endpoint.run(context).await,
        Command::Status(status) => status.run(context).await,
        Command::Top(top) => top.run(context).await,
        Command::MoveLeader(move_leader) => move_leader.run(context).await,
        Command::Standby(standby) => standby.run(context).await,
        Command::MakeMirror(make_mirror) => make_mirror.run(context).await,
        Command::Downgrade(downgrade) => downgrade.run(context).await,
        Command::Alarm(alarm) => alarm.run(context).await,
        Command::Auth(auth) => auth.run(context).await,
        Command::User(user) => user.run(context).await,
        Command::Role(role) => role.run(context).await,
        Command::Check(check) => check.run(context).await,
        Command::Ui(ui) => ui.run(context).await,
        // These have already run.
        Command::Snapshot(_)
        | Command::Backup(_)
        | Command::Init(_)
        | Command::Cert(_)
        | Command::Defrag(_)
        | Command::Hashkv(_)
        | Command::Manual(_)
        | Command::Recover(_)
        | Command::Version
        | Command::Completion(_) => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(args: &[&str]) -> std::result::Result<CommandLine, clap::Error> {
        let args = std::iter::once("keystead").chain(args.iter().copied());
        let matches = definition("keystead").try_get_matches_from(args)?;
        CommandLine::from_arg_matches(&matches)
    }

    #[test]
    fn the_command_definition_is_valid() {
        definition("keystead").debug_assert();
    }

    #[test]
    fn the_frequent_commands_are_parsed_as_by_the_whole_definition() {
        let parse = |it: clap::Command, line: &str| it.try_get_matches_from(line.split(' ')).ok();
        for (line, is_frequent) in [
            ("keystead --user put get k --prefix=t -wjson", true),
            ("keystead put -- k -1", true),
            ("keystead del a b --hex", true),
            ("keystead de k", false),
            ("keystead user get k", false),
        ] {
            let whole = parse(definition("keystead"), line).filter(|_| is_frequent);
            let part = parse(frequent_commands("keystead"), line);
            assert_eq!(part.is_some(), is_frequent, "{line}");
            let command = |mut it: clap::ArgMatches| it.remove_subcommand();
            assert_eq!(part.map(command), whole.map(command), "{line}");
        }
    }

    #[test]
    fn options_are_parsed_as_in_gos_pflag() {
        let Ok(CommandLine {
            command: Command::Get(get),
            globals,
        }) = read(&[
            "get",
            "a",
            "--limit",
            "-1",
            "--prefix=true",
            "--keys-only",
            "--keys-only=false",
            "-w=json",
            "--limit=3",
            "--hex",
        ])
        else {
            panic!("this is a get command");
        };
        assert_eq!((get.limit, get.prefix, get.keys_only), (3, true, false));
        assert_eq!((globals.write_out.as_str(), globals.hex), ("json", true));
    }

    #[test]
    fn commands_may_be_abbreviated_and_global_options_may_be_anywhere() {
        let line = read(&[
            "--endpoints",
            "a:1,b:2",
            "mem",
            "li",
            "--command-timeout=1m",
        ])
        .expect("etcdctl accepts this line");
        assert!(matches!(
            line.command,
            Command::Member(MemberCommand::List { .. })
        ));
        assert_eq!(line.globals.endpoints, ["a:1", "b:2"]);
        assert_eq!(
            line.globals
                .command_timeout
                .map(|timeout| timeout.as_secs()),
            Some(60)
        );
    }

    #[test]
    fn every_command_shows_an_example() {
        fn check(command: &clap::Command) {
            let help = command
                .get_after_help()
                .map(ToString::to_string)
                .unwrap_or_default();
            assert!(help.contains("Example: "), "{}", command.get_name());
            command.get_subcommands().for_each(check);
        }
        check(&definition("keystead"));
    }

    #[test]
    fn invalid_arguments_are_refused() {
        for args in [
            &["nothing"][..],
            &["get", "k", "--no-such"],
            &["get", "k", "--limit=many"],
            &["lease", "nothing"],
        ] {
            let error = read(args).err().expect("the line is refused");
            assert!(error.use_stderr(), "{args:?}");
        }
    }
}
