//! Parses the arguments of `serve` and the `ETCD_*` environment variables into one set of flag
//! values, as Go's flag package and etcd do. It knows the table of flags, but not what their values
//! mean.

use std::collections::BTreeMap;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Arg, ArgAction, ArgMatches, Command};
use keystead_server::config::is_secret_flag;

use crate::file;
use crate::flag::Effect;
use crate::flag_set::{self, ConfigError, FlagSet, Origin, variable};
use crate::flags::{CONFIG_FILE, REPORTED_VERSION, TABLE, VERSION};
use crate::security_settings::concerns_security;
use crate::unknown_settings::intended_flag;
use crate::value::{self, Kind};

/// The environment variables with which a package changes the default of a flag. The flag's
/// `ETCD_*` variable cannot do that, because it stops the start if the operator sets the flag too.
const DEFAULTS: [(&str, &str); 2] = [
    ("KEYSTEAD_DEFAULT_DATA_DIR", "data-dir"),
    ("KEYSTEAD_DEFAULT_DRAIN_TIMEOUT", "drain-timeout"),
];

/// The flags with which other servers take their address.
const ADDRESS_FLAGS: [&str; 7] = ["port", "p", "host", "bind", "listen", "addr", "address"];

/// All flags that a server needs to avoid the default ports.
pub const OTHER_PORTS: &str = "--listen-client-urls http://127.0.0.1:22379 --advertise-client-urls http://127.0.0.1:22379 \
                               --listen-peer-urls http://127.0.0.1:22380 --initial-advertise-peer-urls http://127.0.0.1:22380";

/// The reason why the arguments do not start a member.
#[derive(Debug)]
pub enum ParseError {
    /// The user asked for this help.
    Help(clap::Error),
    /// The arguments are invalid.
    Invalid(ConfigError),
}

/// Defines the flags and the help of `serve` for the given program name.
pub fn command(program: &'static str) -> Command {
    let mut command = Command::new(program)
        .about("Runs one member: etcd's v3 API on Raft, with the data in one directory")
        .after_help(
            "Every flag can also be set by an environment variable: ETCD_ and the flag's name in capitals, with _ for -.\n\
             Flags of etcd that have no effect here are accepted with a warning. Flags for missing features are refused.\n\
             Example: serve --name m1 --data-dir /var/lib/keystead --listen-client-urls http://127.0.0.1:2379 \
             --advertise-client-urls http://127.0.0.1:2379",
        )
        // Clap chooses this layout itself, but not if a flag is wider than the terminal.
        .next_line_help(true)
        .disable_version_flag(true);
    let mut hidden = Vec::new();
    for group in TABLE.0 {
        for flag in group.flags() {
            let kind = flag.kind();
            let named = arg(flag.name, kind);
            if let Effect::Configures(text) = flag.effect {
                let named = named.help(help(text, &flag.default_text()));
                command = command.arg(named.help_heading(group.heading));
            } else {
                hidden.push(named);
            }
            hidden.extend(flag.aliases.iter().map(|alias| arg(alias, kind)));
        }
    }
    command.args(hidden.into_iter().map(|arg| arg.hide(true)))
}

fn help(text: &str, default: &str) -> String {
    if default.is_empty() {
        text.to_owned()
    } else {
        format!("{text} [default: {default}]")
    }
}

fn arg(name: &'static str, kind: Kind) -> Arg {
    let arg = Arg::new(name).long(name).action(ArgAction::Append);
    match kind {
        Kind::Switch | Kind::Ignored => arg
            .num_args(0..=1)
            .require_equals(true)
            .default_missing_value("true")
            .value_name("true|false"),
        Kind::Text | Kind::Choice(_) | Kind::List => {
            arg.value_name(placeholder(name)).allow_hyphen_values(true)
        }
        Kind::Urls => arg.value_name("URLS").allow_hyphen_values(true),
        Kind::Unsigned | Kind::Seconds | Kind::Integer => {
            arg.value_name("N").allow_hyphen_values(true)
        }
        Kind::Duration => arg.value_name("DURATION").allow_hyphen_values(true),
    }
}

/// What the help shows for a text value. It follows from the last word of the flag's name.
fn placeholder(flag: &str) -> &'static str {
    match flag.rsplit_once('-').unwrap_or(("", flag)) {
        (_, "file" | "cacert" | "cert" | "key") => "FILE",
        (_, "dir") => "DIR",
        (_, "urls" | "endpoints" | "cors") | ("standby", "of") => "URLS",
        ("initial", "cluster") => "NAME=URL,...",
        (_, "gates") => "NAME=BOOL,...",
        (_, "name" | "user") => "NAME",
        (_, "cn" | "suites") => "NAMES",
        (_, "hostname" | "whitelist") => "HOSTS",
        (_, "srv") => "DOMAIN",
        (_, "address") => "HOST:PORT",
        (_, "password") => "PASSWORD",
        (_, "version") => "VERSION",
        (_, "json") => "JSON",
        _ => "VALUE",
    }
}

/// Parses the arguments (without the program's name) and the environment, or the configuration file
/// that they specify.
///
/// # Errors
/// See [`ParseError`].
pub fn read(
    program: &'static str,
    args: impl Iterator<Item = String>,
    environment: impl Iterator<Item = (String, String)>,
) -> Result<FlagSet, ParseError> {
    let args = Vec::from_iter(std::iter::once(program.to_owned()).chain(args.map(long_form)));
    let matches = command(program)
        .try_get_matches_from(&args)
        .map_err(|error| parse_error(error, &args))?;
    let (mut variables, others): (BTreeMap<String, String>, _) = environment
        .filter(|(_, value)| !value.is_empty())
        .partition(|(name, _)| name.starts_with("ETCD_"));
    // Kubernetes and container images often set this variable. It must not turn the start into
    // `--version`.
    variables.remove(&variable(VERSION));
    let mut flags = read_all(&matches, variables, &others).map_err(ParseError::Invalid)?;
    flags.read_password_files().map_err(ParseError::Invalid)?;
    Ok(flags)
}

fn read_all(
    matches: &ArgMatches,
    mut variables: BTreeMap<String, String>,
    other_variables: &BTreeMap<String, String>,
) -> Result<FlagSet, ConfigError> {
    let mut arguments = Vec::new();
    for (name, flag) in TABLE.names() {
        for text in matches.get_many::<String>(name).into_iter().flatten() {
            // Go's flag package checks every flag before etcd reads the configuration file, so an
            // invalid one is always an error.
            flag_set::check(name, flag.kind(), text, Origin::Flag)?;
            arguments.push((name, text.as_str()));
        }
    }
    let last = |wanted| arguments.iter().rfind(|(name, _)| *name == wanted);
    let mut flags = FlagSet::new(TABLE);
    if last(VERSION).is_some_and(|(_, text)| value::switch(text) == Ok(true)) {
        flags.version = true;
        let reported = last(REPORTED_VERSION).map(|(_, text)| (*text).to_owned());
        if let Some(text) = reported.or_else(|| variables.remove(&variable(REPORTED_VERSION))) {
            flags.take(REPORTED_VERSION, &text, Origin::Flag)?;
        }
        return Ok(flags);
    }
    let file = last(CONFIG_FILE).map(|(_, path)| (*path).to_owned());
    if let Some(path) = file.or_else(|| variables.remove(&variable(CONFIG_FILE))) {
        let mut flags = file::read(&path)?;
        refuse_ignored_security(&flags, &arguments, &variables)?;
        let mistakes = overridden(&flags, &arguments, &variables);
        flags.mistakes.extend(mistakes);
        return Ok(flags);
    }
    for (name, text) in arguments {
        flags.take(name, text, Origin::Flag)?;
    }
    read_variables(&mut flags, matches, variables)?;
    read_defaults(&mut flags, other_variables)?;
    Ok(flags)
}

/// Beside a configuration file, flags and variables have no effect. Refuses those that ask for a
/// protection which the file does not set. Images export such variables with their defaults, or
/// with the values that the file has too.
fn refuse_ignored_security(
    file: &FlagSet,
    arguments: &[(&str, &str)],
    variables: &BTreeMap<String, String>,
) -> Result<(), ConfigError> {
    // The kind of token protects nothing, and Bitnami's chart always exports it.
    let protects = |name: &str| concerns_security(name) && !name.starts_with("auth-token");
    for (name, flag) in TABLE.names().filter(|(name, _)| protects(name)) {
        let Some((written, text)) = flag_or_variable(name, arguments, variables) else {
            continue;
        };
        let mut ignored = FlagSet::new(TABLE);
        ignored.take(name, text, Origin::Flag).ok();
        let is_missing = match flag.kind() {
            Kind::Switch => !file.is_changed(flag.name),
            _ => file.text(flag.name).is_none(),
        };
        if ignored.is_changed(flag.name) && is_missing {
            return Err(format!("{written} would be ignored with --config-file; move this security setting into the file").into());
        }
    }
    Ok(())
}

/// A message for each flag or environment variable that asks for something else than the
/// configuration file.
fn overridden(
    file: &FlagSet,
    arguments: &[(&str, &str)],
    variables: &BTreeMap<String, String>,
) -> Vec<String> {
    // The container image always passes the last one.
    let exempt = [CONFIG_FILE, VERSION, "default-listen-client-urls"];
    let names = TABLE.names().filter(|(name, flag)| {
        matches!(flag.effect, Effect::Configures(_)) && !exempt.contains(name)
    });
    let messages = names.filter_map(|(name, flag)| {
        let (written, text) = flag_or_variable(name, arguments, variables)?;
        let in_file = file.get_or_default(flag.name);
        let is_same = match flag.kind() {
            Kind::Switch => value::switch(text) == value::switch(&in_file),
            _ => text == in_file,
        };
        let advice = match name {
            "force-new-cluster" => "use `keystead recover --config-file`",
            _ => "move it into the file, or remove it",
        };
        (!is_same).then(|| format!("{written} has no effect with a configuration file: {advice}"))
    });
    messages.collect()
}

/// The flag `name` as it was written, or else its environment variable, with its last value.
fn flag_or_variable<'a>(
    name: &str,
    arguments: &[(&str, &'a str)],
    variables: &'a BTreeMap<String, String>,
) -> Option<(String, &'a str)> {
    let as_flag = arguments.iter().rfind(|(it, _)| *it == name);
    let as_flag = as_flag.map(|(_, text)| (format!("--{name}"), *text));
    as_flag.or_else(|| Some((variable(name), variables.get(&variable(name))?.as_str())))
}

/// Adds the environment variables. As in etcd, a flag and its variable must not both be set.
fn read_variables(
    flags: &mut FlagSet,
    matches: &ArgMatches,
    mut variables: BTreeMap<String, String>,
) -> Result<(), ConfigError> {
    for (name, _) in TABLE.names() {
        let variable = variable(name);
        let Some(text) = variables.remove(&variable) else {
            continue;
        };
        if matches.contains_id(name) {
            let text = if is_secret_flag(name) { "..." } else { &text };
            return Err(ConfigError::Invalid(format!(
                "conflicting environment variable \"{variable}\" is shadowed by corresponding command-line flag \
                 (either unset environment variable or disable flag): {variable}={text}"
            )));
        }
        flags.take(name, &text, Origin::Variable)?;
    }
    for name in variables.into_keys() {
        let unknown = format!("unrecognized environment variable {name}");
        match name
            .strip_prefix("ETCD_")
            .and_then(intended_flag)
            .map(variable)
        {
            Some(known) => flags
                .mistakes
                .push(format!("{unknown}: correct it to {known}, or unset it")),
            None => flags.warnings.push(unknown),
        }
    }
    Ok(())
}

/// Applies the [`DEFAULTS`] to the flags that have no value yet.
fn read_defaults(
    flags: &mut FlagSet,
    variables: &BTreeMap<String, String>,
) -> Result<(), ConfigError> {
    for (variable, name) in DEFAULTS {
        if let (Some(text), None) = (variables.get(variable), flags.get(name)) {
            let taken = flags.take(name, text, Origin::Variable);
            taken.map_err(|_| format!("invalid value {text:?} for {variable}"))?;
        }
    }
    Ok(())
}

/// Converts clap's error to Go's message.
fn parse_error(error: clap::Error, args: &[String]) -> ParseError {
    let named = |kind| match error.get(kind) {
        Some(ContextValue::String(text)) => text.as_str(),
        _ => "",
    };
    // The flag as the user wrote it (`--name=x`) or as the help shows it (`--name <NAME>`).
    let argument = named(ContextKind::InvalidArg);
    let flag = argument
        .trim_start_matches('-')
        .split(['=', ' ', '['])
        .next()
        .unwrap_or_default();
    let has_secret = |arg: &String| is_secret_flag(arg.split('=').next().unwrap_or_default());
    match error.kind() {
        ErrorKind::DisplayHelp => ParseError::Help(error),
        ErrorKind::UnknownArgument if !argument.starts_with('-') && args.iter().any(has_secret) => {
            let message = "an argument is not a valid flag; put a password with spaces in quotes";
            ParseError::Invalid(ConfigError::Invalid(message.to_owned()))
        }
        ErrorKind::UnknownArgument if !argument.starts_with('-') || argument == "-" => {
            ParseError::Invalid(ConfigError::Invalid(format!(
                "{argument:?} is not a valid flag"
            )))
        }
        ErrorKind::UnknownArgument => {
            let advice = match named(ContextKind::SuggestedArg) {
                _ if ADDRESS_FLAGS.contains(&flag) => {
                    format!("; addresses are URLs, as in: {OTHER_PORTS}")
                }
                _ if flag.contains("enable-v2") => {
                    "; there is no v2 API, so remove the flag".to_owned()
                }
                "" => String::new(),
                nearest => format!("; did you mean {nearest}?"),
            };
            let message = format!("flag provided but not defined: -{flag}{advice}");
            ParseError::Invalid(ConfigError::Usage(message))
        }
        ErrorKind::InvalidValue => ParseError::Invalid(ConfigError::Usage(format!(
            "flag needs an argument: -{flag}"
        ))),
        _ => ParseError::Invalid(ConfigError::Usage(error.to_string())),
    }
}

/// Go's flag package accepts `-name` for `--name`.
fn long_form(arg: String) -> String {
    let bare = arg
        .strip_prefix('-')
        .filter(|rest| rest.len() > 1 && !rest.starts_with('-'));
    match bare {
        Some(rest) if rest.starts_with(|c: char| c.is_ascii_alphabetic()) => format!("--{rest}"),
        _ => arg,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn flags(args: &[&str], variables: &[(&str, &str)]) -> Result<FlagSet, ConfigError> {
        let read = read(
            "serve",
            args.iter().map(|arg| (*arg).to_owned()),
            variables
                .iter()
                .map(|(name, value)| ((*name).to_owned(), (*value).to_owned())),
        );
        read.map_err(|error| match error {
            ParseError::Invalid(error) => error,
            ParseError::Help(_) => panic!("the arguments do not ask for help"),
        })
    }

    fn usage(message: &str) -> Result<(), ConfigError> {
        Err(ConfigError::Usage(message.to_owned()))
    }

    #[test]
    fn a_security_setting_beside_the_file_is_refused_unless_the_file_has_it() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        std::fs::write(&file, "client-transport-security: {cert-file: a}").expect("written");
        let with_file = format!("--config-file={}", file.path().display());
        for (flag, variable, is_refused) in [
            ("--require-auth", ("ETCD_NAME", "m1"), true),
            ("--name=m1", ("ETCD_CLIENT_CRL_FILE", "a"), true),
            ("--cert-file=a", ("ETCD_CLIENT_CERT_AUTH", "false"), false),
            ("--name=m1", ("ETCD_AUTH_TOKEN", "jwt"), false),
        ] {
            let read = flags(&[&with_file, flag], &[variable]);
            assert_eq!(read.is_err(), is_refused, "{flag} {variable:?}");
        }
    }

    #[test]
    fn the_operator_overrides_the_defaults_of_the_systemd_unit() {
        let unit = include_str!("../../../packaging/keystead.service");
        assert!(!unit.contains("Environment=ETCD_"));
        let lines = unit
            .lines()
            .filter_map(|it| it.strip_prefix("Environment="));
        let packaged = Vec::from_iter(lines.filter_map(|it| it.split_once('=')));
        for (name, default, own) in [
            ("data-dir", "/var/lib/keystead", "/data"),
            ("drain-timeout", "30s", "60s"),
        ] {
            let check = |args: &[&str], variables: &[(&str, &str)], expected| {
                // systemd lets an environment file override the variables of a drop-in.
                let read = flags(args, &[variables, &packaged].concat());
                assert_eq!(read.expect("valid").get(name), Some(expected));
            };
            check(&[], &[], default);
            check(&[&format!("--{name}={own}")], &[], own);
            check(&[], &[(&variable(name), own)], own);
        }
    }

    #[test]
    fn the_table_of_flags_is_a_valid_command_definition() {
        command("serve").debug_assert();
    }

    #[test]
    fn flags_may_have_one_or_two_dashes_and_an_equals_sign() {
        for args in [
            &["-name", "m1"][..],
            &["--name", "m1"],
            &["--name=m1"],
            &["-name=m1"],
            &["--name", "m0", "--name", "m1"],
        ] {
            assert_eq!(
                flags(args, &[]).expect("valid").get("name"),
                Some("m1"),
                "{args:?}"
            );
        }
    }

    #[test]
    fn a_variable_sets_its_flag() {
        let flags = flags(&[], &[("ETCD_MAX_TXN_OPS", "5"), ("ETCD_NAME", "")]).expect("valid");
        assert_eq!(flags.get("max-txn-ops"), Some("5"));
        assert_eq!(flags.get("name"), None, "an empty variable is ignored");
    }

    #[test]
    fn a_flag_and_its_variable_together_are_refused() {
        assert!(
            matches!(flags(&["--name", "a"], &[("ETCD_NAME", "b")]), Err(ConfigError::Invalid(text)) if text.contains("ETCD_NAME"))
        );
    }

    #[test]
    fn unknown_variables_and_flags_without_effect_cause_warnings() {
        let flags = flags(
            &["--snapshot-count=10000", "--snapshot-count=5"],
            &[("ETCD_SERVICE_HOST", "x"), ("ETCD_VERSION", "y")],
        )
        .expect("valid");
        assert_eq!(flags.warnings.len(), 2, "{:?}", flags.warnings);
    }

    #[test]
    fn a_misspelled_variable_is_a_mistake_but_those_of_other_software_are_not() {
        for (name, is_mistake) in [
            ("ETCD_DATADIR", true),
            ("ETCD_DATA_DRI", true),
            ("ETCD_CLIENT_CERT_AUHT", true),
            ("ETCD_LISTEN_CLIENT_URL", true),
            ("ETCD_PORT", false),
            ("ETCD_HOME", false),
            ("ETCD_LOG_OUTPUT", false),
            ("ETCD_LOCK_KEY", false),
        ] {
            let mistakes = flags(&[], &[(name, "a")]).expect(name).mistakes;
            assert_eq!(!mistakes.is_empty(), is_mistake, "{name}: {mistakes:?}");
        }
    }

    #[test]
    fn a_setting_alongside_the_file_is_no_mistake_if_it_would_change_nothing() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        std::fs::write(&file, "name: m1\nenable-ui: false").expect("written");
        let with_file = format!("--config-file={}", file.path().display());
        let args = [
            &with_file,
            "--name=m1",
            "--snapshot-count=5",
            "--default-listen-client-urls=http://0.0.0.0:2379",
        ];
        let flags = flags(&args, &[("ETCD_ENABLE_UI", "False")]).expect("valid");
        assert_eq!(flags.mistakes, [""; 0]);
    }

    #[test]
    fn invalid_flags_are_refused_with_gos_messages() {
        for (args, message) in [
            (
                &["--no-such-flag"][..],
                "flag provided but not defined: -no-such-flag",
            ),
            (
                &["--enable-v2=true"],
                "flag provided but not defined: -enable-v2; there is no v2 API, so remove the flag",
            ),
            (&["-nope=5"], "flag provided but not defined: -nope"),
            (
                &["--max-txn-ops=many", "--max-txn-ops=5"],
                "invalid value \"many\" for flag -max-txn-ops: parse error",
            ),
            (&["--name"], "flag needs an argument: -name"),
            (
                &["--max-txn-ops", "many", "--config-file", "none.yml"],
                "invalid value \"many\" for flag -max-txn-ops: parse error",
            ),
        ] {
            assert_eq!(flags(args, &[]).map(drop), usage(message), "{args:?}");
        }
        for args in [&["word"][..], &["-"], &["--pre-vote", "true"]] {
            let arg = args[args.len() - 1];
            let message = format!("{arg:?} is not a valid flag");
            assert_eq!(
                flags(args, &[]).map(drop),
                Err(ConfigError::Invalid(message)),
                "{args:?}"
            );
        }
    }

    #[test]
    fn the_error_for_an_invalid_variable_names_the_variable() {
        assert_eq!(
            flags(&[], &[("ETCD_MAX_TXN_OPS", "many")]).map(drop),
            Err(ConfigError::Invalid(
                "invalid value \"many\" for ETCD_MAX_TXN_OPS: parse error".to_owned()
            ))
        );
    }

    #[test]
    fn the_flag_version_takes_precedence_over_all_others() {
        let args = ["--version", "--auto-tls", "--config-file", "none.yml"];
        assert!(flags(&args, &[]).expect("valid").version);
        assert!(!flags(&["--version=false"], &[]).expect("valid").version);
        assert!(!flags(&[], &[("ETCD_VERSION", "3")]).expect("valid").version);
    }

    #[test]
    fn a_configuration_file_replaces_all_flags_and_variables() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        std::fs::write(&file, "max-txn-ops: 9").expect("written");
        let path = file.path().to_str().expect("a name of text");
        let args = ["--name", "m1", "--force-new-cluster"];
        let variables = [("ETCD_CONFIG_FILE", path), ("ETCD_NAME", "m2")];
        let flags = flags(&args, &variables).expect("valid");
        assert_eq!(
            (flags.get("name"), flags.get("max-txn-ops")),
            (None, Some("9"))
        );
        assert_eq!(flags.file.as_deref(), Some(path));
        let named = Vec::from_iter(flags.mistakes.iter().filter_map(|it| it.split(' ').next()));
        assert_eq!(named, ["--name", "--force-new-cluster"]);
    }

    #[test]
    fn old_names_of_renamed_flags_are_accepted() {
        let flags =
            flags(&["--experimental-watch-progress-notify-interval=5s"], &[]).expect("valid");
        assert_eq!(flags.get("watch-progress-notify-interval"), Some("5s"));
    }
}
