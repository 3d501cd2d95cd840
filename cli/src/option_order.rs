//! Allows the options of a command to precede its name, as in etcd's tools:
//! `etcdutl --data-dir D snapshot restore F`. Clap allows that only for global options, so a
//! command line that it rejects is reordered and parsed again.

use std::ffi::OsString;

use clap::error::ErrorKind;
use clap::{Arg, Command};

/// Returns the arguments with the command's name first, if that may fix `error`.
pub fn command_first(
    mut program: Command,
    args: &[OsString],
    error: &clap::Error,
) -> Option<Vec<OsString>> {
    let (name, words) = args.split_first()?;
    if error.kind() != ErrorKind::UnknownArgument {
        return None;
    }
    // Copies the global options to the commands.
    program.build();
    let sorted = [vec![name.clone()], search(&[&program], words)?].concat();
    (sorted != args).then_some(sorted)
}

/// Tries each command at or below the last one of `path`. Only the command knows whether an option
/// takes the next word.
fn search(path: &[&Command], words: &[OsString]) -> Option<Vec<OsString>> {
    let command = path.last()?;
    if !command.has_subcommands() {
        return sort(path, words);
    }
    let mut commands = command.get_subcommands();
    commands.find_map(|next| search(&[path, &[next]].concat(), words))
}

/// Returns the names of `path` and then all other words, if only options of that command stand
/// among the names.
fn sort(path: &[&Command], words: &[OsString]) -> Option<Vec<OsString>> {
    let command = path.last()?;
    let (mut names, mut options) = (Vec::new(), Vec::new());
    let mut words = words.iter().cloned();
    for step in path.windows(2) {
        let mut word = words.next()?;
        while word.as_encoded_bytes().starts_with(b"-") {
            let has_more = takes_next_word(command, &word.to_string_lossy())?;
            options.push(word);
            if has_more {
                options.push(words.next()?);
            }
            word = words.next()?;
        }
        let name = step[1].get_name();
        if named(step[0], word.to_str()?)?.get_name() != name {
            return None;
        }
        names.push(name.into());
    }
    Some(names.into_iter().chain(options).chain(words).collect())
}

/// None if the command has no such option.
fn takes_next_word(command: &Command, word: &str) -> Option<bool> {
    let mut known = command.get_arguments();
    let (option, has_value) = match word.strip_prefix("--") {
        Some(long) => {
            let name = long.split('=').next();
            (known.find(|it| it.get_long() == name)?, long.contains('='))
        }
        None => {
            let letter = word.chars().nth(1)?;
            let has_letter = |it: &&Arg| it.get_short() == Some(letter);
            (known.find(has_letter)?, word.len() > 2)
        }
    };
    Some(!has_value && option.get_action().takes_values() && !option.is_require_equals_set())
}

/// The command of a group that a word names or abbreviates.
fn named<'a>(group: &'a Command, word: &str) -> Option<&'a Command> {
    group.find_subcommand(word).or_else(|| {
        let commands = group.get_subcommands();
        let mut fitting = commands.filter(|it| it.get_name().starts_with(word));
        fitting.next().filter(|_| fitting.next().is_none())
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command_line::definition;

    #[test]
    fn options_move_behind_the_command_that_has_them() {
        #[rustfmt::skip]
        let cases = [
            ("--data-dir d snapshot restore f",     Some("snapshot restore --data-dir d f")),
            ("snap --data-dir=d -wjson rest f",     Some("snapshot restore --data-dir=d -wjson f")),
            ("--name get -w json snapshot restore", Some("snapshot restore --name get -w json")),
            ("--prefix get k",                      Some("get --prefix k")),
            ("--prefix get dns",                    Some("get --prefix dns")),
            ("--prefix services/ dns",              Some("dns --prefix services/")),
            ("--ttl 5 lock l -- sh -c x",           Some("lock --ttl 5 l -- sh -c x")),
            ("--name m1 serve",                     Some("serve --name m1")),
            ("--limit 1 put k v",                   None),
            ("--frobnicate get k",                  None),
            ("get k --frobnicate",                  None),
            ("--limit",                             None),
        ];
        let args = |line| Vec::from_iter(format!("keystead {line}").split(' ').map(OsString::from));
        for (line, expected) in cases {
            let refused = definition("keystead").try_get_matches_from(args(line));
            let error = refused.expect_err("clap does not know the option there");
            let sorted = command_first(definition("keystead"), &args(line), &error);
            assert_eq!(sorted, expected.map(args), "{line}");
        }
    }
}
