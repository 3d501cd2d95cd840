//! The output for arguments that do not run a command: help, and errors that suggest the most
//! similar command or option.

use std::ffi::OsString;
use std::process::ExitCode;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Arg, Command};

use keystead_server::tls::{REDACTED, redact};

use crate::command_groups::with_groups;
use crate::output::print;
use crate::pflag::plain_switch;
use crate::version;

/// Commands of Redis, ZooKeeper and etcdctl 2, and the commands that do the same here.
const SYNONYMS: [(&str, &str); 4] = [("set", "put"), ("rm", "del"), ("ls", "get"), ("ls", "list")];

/// Reports why the arguments run no command. The exit code is etcdctl's: 0 if help was printed,
/// also for a command group without a subcommand.
pub fn refuse(definition: Command, args: &[OsString], mut error: clap::Error) -> ExitCode {
    match error.kind() {
        ErrorKind::DisplayVersion => return print(version::text(None).as_bytes()),
        // Parsed again, because only now it is worth the time to prepare the help.
        ErrorKind::DisplayHelp => {
            let help = with_groups(with_short_help(definition)).try_get_matches_from(args);
            let help = help
                .err()
                .filter(|help| help.kind() == ErrorKind::DisplayHelp);
            error = help.unwrap_or(error);
        }
        ErrorKind::MissingSubcommand => return print_group(definition, &error),
        ErrorKind::InvalidSubcommand | ErrorKind::UnknownArgument => {
            suggest(&definition, args, &mut error)
        }
        _ => {}
    }
    hide_secrets(&mut error);
    // Printing fails only if the output is closed.
    let _ = error.print();
    match error.kind() {
        ErrorKind::DisplayHelp => ExitCode::SUCCESS,
        _ => ExitCode::FAILURE,
    }
}

/// Clap quotes the words that it refuses. A header's value may be any token.
fn hide_secrets(error: &mut clap::Error) {
    let option = error.get(ContextKind::InvalidArg).map(ToString::to_string);
    let is_header = option.is_some_and(|it| it.starts_with("--check-header"));
    for kind in [
        ContextKind::InvalidValue,
        ContextKind::InvalidArg,
        ContextKind::InvalidSubcommand,
    ] {
        let Some(ContextValue::String(text)) = error.get(kind) else {
            continue;
        };
        let shown = match kind {
            ContextKind::InvalidValue if is_header && !text.is_empty() => REDACTED.to_owned(),
            _ => redact(text),
        };
        if shown != *text {
            error.insert(kind, ContextValue::String(shown));
            // Clap's advice repeats the word.
            error.remove(ContextKind::Suggested);
        }
    }
}

/// Prints the help of a command group.
fn print_group(definition: Command, error: &clap::Error) -> ExitCode {
    let Some(ContextValue::String(group)) = error.get(ContextKind::InvalidSubcommand) else {
        return ExitCode::FAILURE;
    };
    let mut definition = with_groups(with_short_help(definition));
    let mut command = &mut definition;
    for name in group.split(' ').skip(1) {
        match command.find_subcommand_mut(name) {
            Some(found) => command = found,
            None => return ExitCode::FAILURE,
        }
    }
    match command.print_help() {
        Ok(()) => ExitCode::SUCCESS,
        Err(_) => ExitCode::FAILURE,
    }
}

/// Lists the global options only in the help of the program, because they are longer than the help
/// of any command.
pub fn with_short_help(mut program: Command) -> Command {
    fn shorten(command: Command, more: &str) -> Command {
        let example = command.get_after_help().map(ToString::to_string);
        command
            .mut_args(|arg| match arg.is_global_set() {
                true => arg.hide(true),
                false => plain_switch(arg),
            })
            .after_help(more.to_owned() + &example.unwrap_or_default())
            .mut_subcommands(|command| shorten(command, more))
    }
    let more = format!(
        "`{} --help` lists the global options.\n\n",
        program.get_name()
    );
    // Copies the global options to the commands.
    program.build();
    let program = program.mut_subcommands(|command| match command.get_name() {
        "serve" => command.mut_args(|arg| {
            let is_hidden = arg.is_hide_set() || arg.is_global_set();
            arg.hide(is_hidden)
        }),
        _ => shorten(command, &more),
    });
    program.mut_args(plain_switch)
}

/// Adds the nearest command or option to the error. Clap itself finds none for short names such as
/// `gte` or `--tyr`.
fn suggest(definition: &Command, args: &[OsString], error: &mut clap::Error) {
    let unknown = error.get(ContextKind::InvalidSubcommand);
    let Some(ContextValue::String(unknown)) = unknown.or(error.get(ContextKind::InvalidArg)) else {
        return;
    };
    let before = args.iter().take_while(|arg| *arg != unknown.as_str());
    let command = before.fold(definition, |command, arg| {
        command.find_subcommand(arg).unwrap_or(command)
    });
    if error.kind() == ErrorKind::InvalidSubcommand {
        if let Some(name) = nearest_command(command, unknown) {
            let suggestion = ContextValue::Strings(vec![name.to_owned()]);
            error.insert(ContextKind::SuggestedSubcommand, suggestion);
        } else if let Some(ContextValue::Strings(mut names)) =
            error.remove(ContextKind::SuggestedSubcommand)
        {
            // Clap also suggests the abbreviations that are aliases.
            names.retain(|name| {
                command
                    .find_subcommand(name)
                    .is_none_or(|found| found.get_name() == name)
            });
            if !names.is_empty() {
                error.insert(
                    ContextKind::SuggestedSubcommand,
                    ContextValue::Strings(names),
                );
            }
        }
    } else if error.get(ContextKind::SuggestedArg).is_none()
        && let Some(unknown) = unknown.strip_prefix("--")
        && let Some(name) = nearest(unknown, command.get_arguments().filter_map(Arg::get_long))
    {
        let suggestion = ContextValue::String(format!("--{name}"));
        error.insert(ContextKind::SuggestedArg, suggestion);
        // Clap's advice to pass the word as a value.
        error.remove(ContextKind::Suggested);
    }
}

fn nearest_command<'a>(group: &'a Command, unknown: &str) -> Option<&'a str> {
    let synonym = SYNONYMS
        .iter()
        .find(|(word, name)| *word == unknown && group.find_subcommand(name).is_some());
    let names = group.get_subcommands().map(Command::get_name);
    synonym
        .map(|(_, name)| *name)
        .or_else(|| nearest(unknown, names))
}

/// The name that differs from `word` by the fewest letters, if a third of them at most.
fn nearest<'a>(word: &str, names: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let distances = names.map(|name| {
        let distance = match word.starts_with(name) {
            true => 0,
            false => strsim::damerau_levenshtein(word, name),
        };
        (distance, name)
    });
    let (distance, name) = distances.min()?;
    (distance <= 1.max(word.len() / 3)).then_some(name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command_line::definition;

    #[test]
    fn an_unknown_command_or_option_suggests_the_nearest() {
        for (line, suggested) in [
            ("gte k", "'get'"),
            ("lokc x", "'lock'"),
            ("delete k", "'del'"),
            ("set k v", "'put'"),
            ("member ls", "'list'"),
            ("lease grnt 5", "'grant'"),
            ("--hex member lits", "'list'"),
            ("re", "'register', 'resolve', 'recover'\n"),
            ("frobnicate", ""),
            ("lock --tyr x", "'--try'"),
            ("get k --limti 3", "'--limit'"),
            ("get k --frobnicate", ""),
        ] {
            let args: Vec<OsString> = std::iter::once("keystead")
                .chain(line.split(' '))
                .map(Into::into)
                .collect();
            let refused = definition("keystead").try_get_matches_from(&args);
            let mut error = refused.expect_err("a word is unknown");
            suggest(&definition("keystead"), &args, &mut error);
            let text = error.to_string();
            assert!(text.contains(suggested), "{line}: {text}");
            assert_eq!(text.contains("similar"), !suggested.is_empty(), "{text}");
        }
    }

    #[test]
    fn the_help_of_serve_fits_a_narrow_terminal() {
        let mut serve = keystead_config::command("serve").term_width(60);
        let help = serve.render_help().to_string();
        // A single word cannot be wrapped, so only its beginning must fit.
        let too_wide = |line: &&str| line.rfind(' ').is_some_and(|last_space| last_space > 60);
        assert_eq!(help.lines().find(too_wide), None);
    }

    #[test]
    fn the_help_of_a_command_is_short_and_ends_with_an_example() {
        for line in ["lock", "lease grant", "member list"] {
            let args = std::iter::once("keystead")
                .chain(line.split(' '))
                .chain(["--help"]);
            let help = with_short_help(definition("keystead")).try_get_matches_from(args);
            let help = help.expect_err("it is the help").to_string();
            let unwanted = ["--cacert", "true|false"]
                .iter()
                .any(|word| help.contains(word));
            assert!(!unwanted && help.contains("keystead --help"), "{help}");
            let last = help.trim_end().lines().last();
            assert!(last.is_some_and(|last| last.contains("keystead")), "{help}");
        }
    }
}
