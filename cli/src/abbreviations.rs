//! Keeps the abbreviations of commands working when newer commands begin with the same letters.
//! Scripts contain them.

use std::ffi::OsString;

use clap::Command;
use clap::error::{ContextKind, ContextValue};

/// All commands, in the order in which users got them. New commands go into a new row.
const GENERATIONS: [&str; 7] = [
    "alarm auth check compaction completion defrag del downgrade elect endpoint get hashkv help lease lock make-mirror \
     member move-leader once put role serve snapshot txn user version watch",
    "dns register resolve services ui",
    "backup standby",
    "cert export history import init maintenance manual status template top undo",
    "recover",
    "queue",
    "xds",
];

/// Gives each command, as hidden aliases, the abbreviations that a newer command has made
/// ambiguous.
pub fn with_old_abbreviations(program: Command) -> Command {
    program.mut_subcommands(|command| {
        let name = command.get_name().to_owned();
        let starts = (1..name.len()).map(|length| &name[..length]);
        let kept = starts.filter(|start| is_kept(start, &name));
        command.aliases(kept.map(str::to_owned))
    })
}

/// Whether `start` once meant only `name`, and now fits other commands too.
fn is_kept(start: &str, name: &str) -> bool {
    let fitting =
        |row: &'static str| Vec::from_iter(row.split(' ').filter(|it| it.starts_with(start)));
    let mut generations = GENERATIONS.into_iter().map(fitting);
    let oldest = generations.find(|names| !names.is_empty());
    oldest.is_some_and(|names| names == [name]) && generations.any(|names| !names.is_empty())
}

/// Keeps `h` the abbreviation of `help`, which is clap's own command and cannot have an alias.
/// Returns true if it replaced that word.
pub fn expand_help(args: &mut [OsString], error: &clap::Error) -> bool {
    let unknown = error.get(ContextKind::InvalidSubcommand);
    let is_ambiguous = matches!(unknown, Some(ContextValue::String(word)) if word == "h");
    let word = args.iter_mut().find(|arg| *arg == "h");
    let word = word.filter(|_| is_ambiguous);
    word.map(|word| *word = "help".into()).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command_line::definition;

    #[test]
    fn every_command_belongs_to_a_generation() {
        let listed = Vec::from_iter(GENERATIONS.iter().flat_map(|row| row.split(' ')));
        for command in definition("keystead").get_subcommands() {
            let name = command.get_name();
            assert!(listed.contains(&name), "add {name} to GENERATIONS");
        }
    }
}
