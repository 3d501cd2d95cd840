//! The rules of Go's pflag for options, so that command lines for etcd's tools work unchanged.

use clap::builder::Resettable;
use clap::{Arg, ArgAction};

/// Makes options behave as in Go's pflag: the last one wins, switches may have a value, and values
/// may begin with a dash. Global options also read their environment variables, unless those are
/// empty.
pub fn with_pflag_rules(command: clap::Command) -> clap::Command {
    command
        .args_override_self(true)
        .infer_subcommands(true)
        // A group without a subcommand prints its help, also if no variable sets an option.
        .arg_required_else_help(false)
        .mut_args(|arg| {
            let arg = match arg.get_action() {
                ArgAction::SetTrue => switch(arg),
                ArgAction::Set | ArgAction::Append if !arg.is_positional() => {
                    arg.allow_hyphen_values(true)
                }
                _ => return arg,
            };
            if !arg.is_global_set() {
                return arg;
            }
            let name = arg.get_id().as_str().to_ascii_uppercase();
            let variable = match name.as_str() {
                "PROFILE" => keystead_client::profile::VARIABLE.to_owned(),
                _ => format!("ETCDCTL_{name}"),
            };
            let set = std::env::var_os(&variable).is_some_and(|value| !value.is_empty());
            arg.env(
                set.then_some(variable)
                    .map_or(Resettable::Reset, |name| Resettable::Value(name.into())),
            )
            .hide_env(true)
        })
        .mut_subcommands(with_pflag_rules)
}

/// The name of a switch's value in messages.
const SWITCH_VALUE: &str = "true|false";

/// A switch is on without a value. Otherwise its value may have any of Go's spellings of true and
/// false.
fn switch(arg: Arg) -> Arg {
    let arg = match arg.get_default_values() {
        [] => arg.default_value("false").hide_default_value(true),
        _ => arg,
    };
    arg.action(ArgAction::Set)
        .num_args(0..=1)
        .require_equals(true)
        .default_missing_value("true")
        .value_parser(keystead_config::parse_bool)
        .hide_possible_values(true)
        .value_name(SWITCH_VALUE)
}

/// Shows a switch without the value that it may have.
pub fn plain_switch(arg: Arg) -> Arg {
    match arg.get_value_names() {
        Some([name]) if name == SWITCH_VALUE => arg
            .action(ArgAction::SetTrue)
            .num_args(0)
            .require_equals(false),
        _ => arg,
    }
}
