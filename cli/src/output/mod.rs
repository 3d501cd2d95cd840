//! Prints the results of commands. There is one file per output format, and `answer.rs` defines the
//! results.
//!
//! When the output is a pipe or file, it is identical to etcdctl's. On a terminal, `simple` and
//! `table` use colours and other tables, and all formats escape control characters.

pub mod answer;
mod backup;
mod certificates;
pub mod coordination;
mod fields;
mod history;
mod json;
mod member_tables;
mod protobuf;
mod registry;
mod simple;
mod standby;
mod table;
pub mod top;
mod verdict;

use std::io::{self, IsTerminal, Write};
use std::process::ExitCode;

use anstream::{AutoStream, ColorChoice};
use anstyle::Style;

use crate::command_error::{CommandError, Exit, Result};
use crate::terminal::Output;
use answer::Answer;

/// The output formats of `--write-out`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// Text lines for people and simple scripts.
    Simple,
    /// etcd's messages as Go encodes them in JSON.
    Json,
    /// One line per field.
    Fields,
    /// Tables, only for results about members.
    Table,
    /// etcd's messages in protobuf.
    Protobuf,
}

/// Prints results to the standard output.
#[derive(Clone, Copy, Debug)]
pub struct Printer {
    /// The output format.
    pub format: Format,
    /// Print keys, values and ids in hexadecimal.
    pub hex: bool,
    /// Print only values, in the simple format.
    pub value_only: bool,
    /// The output is a terminal.
    terminal: bool,
    /// The output is a terminal with colours, and the user has not turned them off.
    colours: bool,
}

impl Printer {
    /// Creates a printer for the standard output.
    ///
    /// # Errors
    /// The format is unknown.
    pub fn new(format: &str, hex: bool) -> Result<Printer> {
        let format = match format {
            "simple" => Format::Simple,
            "json" => Format::Json,
            "fields" => Format::Fields,
            "table" => Format::Table,
            "protobuf" => Format::Protobuf,
            _ => {
                return Err(CommandError::new(
                    Exit::BadFeature,
                    "unsupported output format",
                ));
            }
        };
        let stdout = io::stdout();
        Ok(Printer {
            format,
            hex,
            value_only: false,
            terminal: stdout.is_terminal(),
            colours: AutoStream::choice(&stdout) != ColorChoice::Never,
        })
    }

    /// Prints a result.
    ///
    /// # Errors
    /// The format does not support this result, or the output could not be written.
    pub fn print(&self, answer: &Answer) -> Result<()> {
        let mut out = Output::new(self.terminal);
        let written = match self.format {
            Format::Simple => simple::write(&mut out, self, answer)?,
            Format::Json => json::write(&mut out, self, answer)?,
            Format::Fields => fields::write(&mut out, self, answer)?,
            Format::Table => table::write(&mut out, self, answer)?,
            Format::Protobuf => protobuf::write(&mut out, answer)?,
        };
        out.flush()?;
        match written {
            Written::Yes => Ok(()),
            Written::Unsupported => {
                let format = self.format.name();
                let message = format!("{format} not supported as output format");
                Err(CommandError::new(Exit::BadFeature, message))
            }
        }
    }

    /// Prints a line that is the same in all formats.
    ///
    /// # Errors
    /// The output could not be written.
    pub fn line(&self, line: &str) -> Result<()> {
        let mut out = Output::new(self.terminal);
        writeln!(out, "{line}")?;
        Ok(out.flush()?)
    }

    /// Whether this is the simple format on a terminal.
    pub fn is_interactive(&self) -> bool {
        self.terminal && self.format == Format::Simple
    }

    /// Returns `style`, or no style if colours are off.
    fn style(&self, style: Style) -> Style {
        if self.colours { style } else { Style::new() }
    }
}

impl Format {
    fn name(self) -> &'static str {
        match self {
            Format::Simple => "simple",
            Format::Json => "json",
            Format::Fields => "fields",
            Format::Table => "table",
            Format::Protobuf => "protobuf",
        }
    }
}

/// Prints a text. It is no error if the reader has closed the pipe, as `head` does.
pub fn print(text: &[u8]) -> ExitCode {
    let mut out = io::stdout().lock();
    match out.write_all(text).and_then(|()| out.flush()) {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => {
            CommandError::from(error).report(&[])
        }
        _ => ExitCode::SUCCESS,
    }
}

/// Whether a format supports a result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Written {
    Yes,
    Unsupported,
}
