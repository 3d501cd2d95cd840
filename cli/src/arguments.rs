//! Refuses arguments that would reach more than the user has named. Most come from a shell: an unset
//! variable leaves an empty argument or none, and a missing pair of quotes leaves too many.
//!
//! Under etcd's names, callers skip the checks that contradict etcdctl's documentation.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;

use clap::parser::ValueSource;
use clap::{ArgMatches, Args, Command};
use keystead_history::is_directory;

use crate::command_error::{CommandError, Result};

/// The options that [`refuse_empty_options`] leaves to their command. `*` is every command.
const MAY_BE_EMPTY: [(&str, &str); 11] = [
    // Overrides ETCDCTL_USER.
    ("*", "user"),
    // These ask for --raw-prefix.
    ("cert", "prefix"),
    ("cert", "read-prefix"),
    ("import", "prefix"),
    ("undo", "prefix"),
    ("undo", "within"),
    // These select services whose names have no common prefix.
    ("dns", "prefix"),
    ("xds", "prefix"),
    ("maintenance", "prefix"),
    // These only affect what is displayed.
    ("maintenance", "reason"),
    ("top", "prefix"),
];

/// The switches that say what an empty value of an option may have been meant to say.
const INSTEAD_OF_EMPTY: [(&str, &str); 2] = [
    ("dest-prefix", "--no-dest-prefix"),
    ("new-user-password", "--no-password"),
];

/// Refuses an option with an empty value, which would otherwise select a default: `--endpoints ''`
/// the cluster of the profile, or `--prefix ''` all keys.
///
/// # Errors
/// The command line has such an option.
pub fn refuse_empty_options(program: &Command, matches: &ArgMatches) -> Result<()> {
    let name = matches.subcommand_name().unwrap_or_default();
    let mut level = Some((program, matches));
    while let Some((command, matches)) = level {
        for option in command.get_arguments() {
            let (id, Some(long)) = (option.get_id().as_str(), option.get_long()) else {
                continue;
            };
            // A list may have empty items, as after a trailing comma.
            let mut given = matches.get_raw_occurrences(id).into_iter().flatten();
            let is_empty = given.any(|mut values| values.all(OsStr::is_empty))
                && matches.value_source(id) == Some(ValueSource::CommandLine);
            if is_empty
                && ![name, "*"]
                    .iter()
                    .any(|it| MAY_BE_EMPTY.contains(&(it, long)))
            {
                return Err(empty_option(long));
            }
        }
        level = matches
            .subcommand()
            .and_then(|(name, matches)| Some((command.find_subcommand(name)?, matches)));
    }
    Ok(())
}

fn empty_option(long: &str) -> CommandError {
    let remedy = match INSTEAD_OF_EMPTY.iter().find(|(name, _)| *name == long) {
        Some((_, switch)) => format!("give it a value, omit it, or use {switch}"),
        None => "give it a value, or omit it".to_owned(),
    };
    CommandError::arguments(format!("--{long} must not be empty; {remedy}"))
}

/// Refuses an empty argument. `what` describes it, as in "the name of a lock".
///
/// # Errors
/// It is empty.
pub fn refuse_empty(arg: impl AsRef<OsStr>, what: &str) -> Result<()> {
    match arg.as_ref().is_empty() {
        true => Err(CommandError::arguments(format!("{what} must not be empty"))),
        false => Ok(()),
    }
}

/// Refuses the arguments after the first `accepted` ones. They are not quoted, because they may be
/// the rest of a secret.
///
/// # Errors
/// There are more.
pub fn refuse_surplus(args: &[OsString], accepted: usize) -> Result<()> {
    match args.len() > accepted {
        true => Err(CommandError::arguments(format!(
            "too many arguments: expected at most {accepted}, but got {}; put quotes around a key or value with spaces",
            args.len()
        ))),
        false => Ok(()),
    }
}

/// Refuses a command line that ends with `--`, as `-- $PROGRAM` does if the variable is unset.
/// `purpose` says what the command does without a program.
///
/// # Errors
/// It ends like that.
pub fn refuse_missing_program(program: &[OsString], purpose: &str) -> Result<()> {
    match program.is_empty() && std::env::args_os().next_back().is_some_and(|it| it == "--") {
        true => Err(CommandError::arguments(format!(
            "no program follows `--`; give one, or omit `--` {purpose}"
        ))),
        false => Ok(()),
    }
}

/// Refuses an empty prefix without `--raw-prefix`.
///
/// # Errors
/// It is empty.
pub fn refuse_empty_prefix(prefix: &OsStr, is_raw: bool) -> Result<()> {
    match prefix.is_empty() && !is_raw {
        true => Err(CommandError::arguments(
            "an empty prefix matches every key; give one such as app/, or add --raw-prefix for the whole store",
        )),
        false => Ok(()),
    }
}

/// Refuses a prefix that is no directory without `--raw-prefix`. It does not depend on the stored
/// keys, because a grant or a mirror also reaches those that are written later.
///
/// # Errors
/// It is empty, or may end in the middle of a name.
pub fn require_directory(prefix: &OsStr, is_raw: bool) -> Result<()> {
    refuse_empty_prefix(prefix, is_raw)?;
    if is_raw || is_directory(prefix.as_bytes()) {
        return Ok(());
    }
    let prefix = prefix.display();
    Err(CommandError::arguments(format!(
        "the prefix \"{prefix}\" also matches keys such as \"{prefix}-other/key\"; write \"{prefix}/\", \
         or add --raw-prefix to include them"
    )))
}

/// The switches that extend a single key to a range.
#[derive(Args)]
pub struct RangeFlags {
    /// All keys with this prefix
    #[arg(long)]
    pub prefix: bool,
    /// All keys from this one on
    #[arg(long)]
    pub from_key: bool,
}

/// The switches that confirm a range to delete or to grant.
#[derive(Args)]
pub struct RangeConfirmation {
    /// All keys from KEY up to RANGE_END
    #[arg(long)]
    pub range: bool,
    /// Allow a prefix that is empty or has no trailing slash: `app` also matches `app2/db`
    #[arg(long)]
    raw_prefix: bool,
}

impl RangeConfirmation {
    /// Refuses a range that may be a mistake.
    ///
    /// # Errors
    /// A bound is empty, the prefix is no directory, or the end may be meant as a second key.
    pub fn check(&self, key: &OsStr, end: Option<&OsString>, flags: &RangeFlags) -> Result<()> {
        if flags.prefix {
            return require_directory(key, self.raw_prefix);
        }
        if key.is_empty() {
            return Err(CommandError::arguments(
                "the key must not be empty; the whole store is `'' --prefix --raw-prefix`",
            ));
        }
        match end {
            Some(end) if self.range => refuse_empty(end, "the end of the range"),
            Some(end) => Err(CommandError::arguments(format!(
                "two keys mean all keys from {key:?} up to {end:?}; add --range for that, or use one command for each key"
            ))),
            None => Ok(()),
        }
    }
}
