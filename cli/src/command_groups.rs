//! The groups in which `--help` lists the commands.

use std::fmt::Write as _;

use clap::Command;

/// The headings, and the commands below each, in the order of the help.
#[rustfmt::skip]
const GROUPS: &[(&str, &str)] = &[
    ("Start a cluster",            "serve init cert"),
    ("Read and write keys",        "get put del txn watch export import"),
    ("Coordinate applications",    "lock once queue elect lease"),
    ("Discover services",          "register resolve services maintenance dns xds template"),
    ("Monitor and troubleshoot",   "status top history undo ui"),
    ("Operate the cluster",        "member endpoint move-leader alarm compaction defrag hashkv downgrade check"),
    ("Back up and migrate data",   "backup snapshot recover standby make-mirror"),
    ("Manage users",               "auth user role"),
    ("About this program",         "version completion manual help"),
];

/// Lists the commands by task. Clap has one heading for all commands, so each group is rendered as
/// a separate `Command`.
pub fn with_groups(program: Command) -> Command {
    if program.get_name() == "etcdutl" {
        return program;
    }
    let header = *program.get_styles().get_header();
    let mut template = "{about-with-newline}\n{usage-heading} {usage}\n\n".to_owned();
    for (heading, names) in GROUPS {
        let commands = names
            .split(' ')
            .filter_map(|it| program.find_subcommand(it));
        let entries = commands.map(|command| {
            let about = command.get_about().cloned().unwrap_or_default();
            Command::new(command.get_name().to_owned()).about(about)
        });
        let list = Command::new("group")
            .disable_help_subcommand(true)
            .help_template("{subcommands}")
            .subcommands(entries)
            .render_help();
        // Writing to a String never fails.
        let _ = writeln!(template, "{header}{heading}:{header:#}\n{}", list.ansi());
    }
    let usage = format!("{} [OPTIONS] <COMMAND>", program.get_name());
    program
        .mut_subcommands(|command| command.hide(true))
        .override_usage(usage)
        .help_template(template + "{all-args}{after-help}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command_line::definition;

    #[test]
    fn every_command_is_listed_once_below_a_heading() {
        let mut program = definition("keystead");
        program.build();
        let help = with_groups(program.clone()).render_help().to_string();
        for name in program.get_subcommands().map(Command::get_name) {
            let entries = help.matches(&format!("\n  {name} ")).count();
            assert_eq!(entries, 1, "{name} must be in one of GROUPS:\n{help}");
        }
    }
}
