//! The results of `top`, which etcdctl does not have: a view for people, and JSON.

mod json;
mod view;

use std::io::Write as _;

use keystead_top::Sample;
use terminal_size::{Height, Width, terminal_size};

use super::{Format, Printer, write_line};
use crate::command_error::{CommandError, Exit, Result};
use crate::terminal::Output;

/// The rows of a table where no terminal limits them.
const DEFAULT_ROWS: usize = 20;

impl Printer {
    /// Refuses the formats in which `top` prints nothing.
    ///
    /// # Errors
    /// The format is `fields` or `protobuf`.
    pub fn require_format_of_top(&self) -> Result<()> {
        match self.format {
            Format::Simple | Format::Table | Format::Json => Ok(()),
            other => {
                let message = format!("{} not supported as output format", other.name());
                Err(CommandError::new(Exit::BadFeature, message))
            }
        }
    }

    /// Whether the load and the space may be printed one after the other, as two samples.
    pub fn prints_top_in_parts(&self) -> bool {
        self.format != Format::Json
    }

    /// Prints a sample with at most `limit` rows in each table.
    ///
    /// # Errors
    /// The output could not be written.
    pub fn print_top(&self, sample: &Sample, limit: Option<usize>) -> Result<()> {
        if self.format == Format::Json {
            return write_line(
                Output::new(true),
                &json::sample(sample, limit.unwrap_or(usize::MAX), self.hex),
            );
        }
        let mut out = Output::new(true);
        for line in view::lines(sample, limit.unwrap_or(DEFAULT_ROWS), self.hex) {
            out.styled(self.style(line.style), line.text.as_bytes())?;
            writeln!(out)?;
        }
        Ok(out.flush()?)
    }

    /// Replaces what the terminal shows by a sample.
    ///
    /// # Errors
    /// The output could not be written.
    pub fn redraw_top(&self, sample: &Sample, limit: Option<usize>) -> Result<()> {
        let (Width(width), Height(height)) = terminal_size().unwrap_or((Width(80), Height(24)));
        // The last line is the cursor's.
        let room = usize::from(height).saturating_sub(1);
        let lines = |rows| view::lines(sample, rows, self.hex);
        let fitting = || (1..room).rev().find(|rows| lines(*rows).len() <= room);
        let mut out = Output::new(true);
        write!(out.unescaped(), "\x1b[H")?;
        for line in lines(limit.or_else(fitting).unwrap_or(1)).iter().take(room) {
            write!(out.unescaped(), "\x1b[K")?;
            let text = view::truncate(&line.text, width.into());
            out.styled(self.style(line.style), text.as_bytes())?;
            writeln!(out)?;
        }
        write!(out.unescaped(), "\x1b[J")?;
        Ok(out.flush()?)
    }

    /// Prints the result of `top disconnect`.
    ///
    /// # Errors
    /// The output could not be written.
    pub fn print_disconnected(&self, connections: u64) -> Result<()> {
        let text = format!("Closed {}", view::count(connections, "connection"));
        self.text_or_json(&text, &serde_json::json!({ "connections": connections }))
    }
}

/// A key as one line of text.
fn name(bytes: &[u8], as_hex: bool) -> String {
    match as_hex {
        true => bytes.iter().map(|byte| format!("\\x{byte:02x}")).collect(),
        false => {
            let text = crate::terminal::escape(bytes);
            text.replace('\r', "\\x0d")
                .replace('\n', "\\x0a")
                .replace('\t', "\\x09")
        }
    }
}
