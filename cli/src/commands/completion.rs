//! `completion`: prints completion scripts for shells.

use clap::{Args, Command};
use clap_complete::Shell;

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
        clap_complete::generate(self.shell, &mut definition, program, &mut script);
        script
    }
}
