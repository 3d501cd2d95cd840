//! Prints the results of commands. There is one file per output format, and `response.rs` defines
//! the results.
//!
//! In a pipe or a file, the output of etcdctl's commands is identical to etcdctl's. All other
//! output has its control characters escaped. On a terminal, `simple` and `table` use colours and
//! other tables.

mod backup;
mod certificates;
pub mod coordination;
mod diff;
mod fields;
mod history;
mod json;
mod maintenance;
mod member_tables;
mod protobuf;
mod registry;
pub mod response;
mod simple;
mod standby;
mod status;
mod table;
pub mod top;

use std::io::{self, IsTerminal, Write};
use std::process::ExitCode;

use anstream::{AutoStream, ColorChoice};
use anstyle::Style;
use serde_json::{Value, json};

use crate::command_error::{CommandError, Exit, Result};
use crate::terminal::Output;
use response::Response;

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
    pub fn print(&self, response: &Response) -> Result<()> {
        let is_exact = response.is_exact_in_pipes() || self.format == Format::Protobuf;
        let mut out = Output::new(self.terminal || !is_exact);
        let written = match self.format {
            Format::Simple => simple::write(&mut out, self, response)?,
            Format::Json => json::write(&mut out, self, response)?,
            Format::Fields => fields::write(&mut out, self, response)?,
            Format::Table => table::write(&mut out, self, response)?,
            Format::Protobuf => protobuf::write(&mut out, response)?,
        };
        out.flush()?;
        match written {
            Written::Yes => Ok(()),
            Written::Unsupported => Err(self.unsupported()),
        }
    }

    /// The error of a command that does not have this format.
    pub fn unsupported(&self) -> CommandError {
        let message = format!("{} not supported as output format", self.format.name());
        CommandError::new(Exit::BadFeature, message)
    }

    /// Prints a message: `{"message":…}` in JSON, and its text in the other formats.
    ///
    /// # Errors
    /// The output could not be written.
    pub fn line(&self, message: &str) -> Result<()> {
        self.text_or_json(message, &json!({ "message": message }))
    }

    /// Prints `json` in that format, and `text` in the others.
    ///
    /// # Errors
    /// The output could not be written.
    pub fn text_or_json(&self, text: &str, json: &Value) -> Result<()> {
        match self.format {
            Format::Json => write_line(Output::new(true), &json.to_string()),
            _ => write_line(Output::new(true), text),
        }
    }

    /// Prints a line that etcdctl prints in every format.
    ///
    /// # Errors
    /// The output could not be written.
    pub fn etcdctl_line(&self, line: &str) -> Result<()> {
        write_line(Output::new(self.terminal), line)
    }

    /// Prints exactly these bytes, except that control characters are escaped on a terminal.
    ///
    /// # Errors
    /// The output could not be written.
    pub fn raw(&self, bytes: &[u8]) -> Result<()> {
        let mut out = Output::new(self.terminal);
        out.write_all(bytes)?;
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

fn write_line(mut out: Output, line: &str) -> Result<()> {
    writeln!(out, "{line}")?;
    Ok(out.flush()?)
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
