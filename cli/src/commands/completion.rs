//! `completion`: prints completion scripts for shells.

use clap::builder::PossibleValuesParser;
use clap::{Arg, Args, Command, ValueHint};
use clap_complete::Shell;

use crate::pflag::plain_switch;

/// The values of options. The commands check them themselves, because a wrong one must end as in
/// etcd's programs.
const VALUES: &[(&str, &str)] = &[
    ("auto-compaction-mode", "periodic revision"),
    ("consistency", "l s"),
    ("initial-cluster-state", "new existing auto"),
    ("load", "s m l xl"),
    ("log-format", "json console"),
    ("log-level", "debug info warn error panic fatal"),
    ("metrics", "basic extensive"),
    ("order", "ASCEND DESCEND"),
    ("sort-by", "CREATE KEY MODIFY VALUE VERSION"),
    ("tls-max-version", "TLS1.2 TLS1.3"),
    ("tls-min-version", "TLS1.2 TLS1.3"),
    ("write-out", "simple json fields table protobuf"),
];

/// Prints a completion script for a shell
#[derive(Args)]
#[command(after_help = "\
zsh:  keystead completion zsh > \"${fpath[1]}/_keystead\"
fish: keystead completion fish > ~/.config/fish/completions/keystead.fish

Example: source <(keystead completion bash)")]
pub struct Completion {
    /// Name of the shell
    shell: Shell,
}

impl Completion {
    /// The script for a program with this definition.
    pub fn script(&self, mut definition: Command) -> Vec<u8> {
        let program = definition.get_name().to_owned();
        let mut script = Vec::new();
        // Copies the global options to the commands.
        definition.build();
        clap_complete::generate(
            self.shell,
            &mut with_values(definition),
            program,
            &mut script,
        );
        script
    }
}

fn with_values(command: Command) -> Command {
    command
        .mut_args(|arg| with_value(plain_switch(arg)))
        .mut_subcommands(with_values)
}

/// Tells the shell what follows an option. Without a hint it offers files.
fn with_value(arg: Arg) -> Arg {
    let Some(long) = arg.get_long().filter(|_| arg.get_action().takes_values()) else {
        return arg;
    };
    if let Some((_, values)) = VALUES.iter().find(|(name, _)| *name == long) {
        return arg.value_parser(PossibleValuesParser::new(values.split(' ')));
    }
    let value_name = arg.get_value_names().and_then(<[_]>::first);
    let hint = match value_name.map_or("", |name| name.as_str()) {
        name if name == "DIRECTORY" || long.ends_with("-dir") => ValueHint::DirPath,
        name if name == "FILE" || long.ends_with("-file") => ValueHint::FilePath,
        "N" | "DURATION" | "SECONDS" | "REVISION" | "NAME" | "URL" | "URLS" | "ADDRESS" => {
            ValueHint::Other
        }
        _ => return arg,
    };
    arg.value_hint(hint)
}
