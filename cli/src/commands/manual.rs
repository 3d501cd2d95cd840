//! `manual`: writes the help of all commands as man pages.

use std::io;
use std::path::{Path, PathBuf};

use clap::{Args, Command};
use clap_mangen::Man;

use crate::command_error::{CommandError, Exit, Result};

/// Writes a man page for each command into a directory
#[derive(Args)]
#[command(after_help = "Example: keystead manual ~/.local/share/man/man1 && man keystead-lock")]
pub struct Manual {
    /// The directory. It is created if it is missing
    #[arg(value_name = "DIRECTORY")]
    directory: PathBuf,
}

impl Manual {
    /// Writes the pages of a program with this definition.
    pub fn run(self, program: &Command) -> Result<()> {
        let written = std::fs::create_dir_all(&self.directory);
        let written = written.and_then(|()| write(program, &self.directory));
        written.map_err(|error| {
            let message = format!("cannot write to {}: {error}", self.directory.display());
            CommandError::new(Exit::Io, message)
        })
    }
}

fn write(command: &Command, directory: &Path) -> io::Result<()> {
    Man::new(command.clone())
        .source(concat!("Keystead ", env!("CARGO_PKG_VERSION")))
        .generate_to(directory)?;
    let mut commands = command.get_subcommands();
    commands.try_for_each(|command| write(command, directory))
}
