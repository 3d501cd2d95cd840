//! The results of `top`, which etcdctl does not have: a view for people, and JSON.

mod json;
mod view;

use std::io::Write as _;

use keystead_client::bytes::Bytes;
use keystead_proto::top::SpaceResponse;
use terminal_size::{Height, Width, terminal_size};

use super::{Format, Printer, write_line};
use crate::command_error::{CommandError, Exit, Result};
use crate::terminal::Output;

/// The rows of a table where no terminal limits them.
const DEFAULT_ROWS: usize = 20;

/// The load of a cluster at one moment.
#[derive(Default)]
pub struct Sample {
    /// The names of the members whose clients are counted.
    pub members: Vec<String>,
    /// Messages that explain which data is missing from the sample.
    pub missing: Vec<String>,
    /// The busiest first.
    pub clients: Vec<ClientRates>,
    /// The busiest first.
    pub paths: Vec<PathRates>,
    pub space: Option<Space>,
}

/// The load of one client, summed over all members. Floating-point fields are rates per second.
#[derive(Default)]
pub struct ClientRates {
    /// Empty for the sum of the clients that are not listed.
    pub host: String,
    /// 0 for a sum of connections.
    pub port: u32,
    pub user: String,
    pub program: String,
    pub members: Vec<String>,
    pub connections: u64,
    pub calls: f64,
    pub errors: f64,
    pub received_bytes: f64,
    pub sent_bytes: f64,
    pub watches: u64,
    pub granted_leases: u64,
    pub renewed_leases: u64,
}

/// The per-second load on a key or a prefix, summed over all members.
#[derive(Default)]
pub struct PathRates {
    /// Empty for all keys that are not listed.
    pub path: Bytes,
    pub reads: f64,
    pub writes: f64,
    pub bytes: f64,
}

/// The storage usage under a prefix.
pub struct Space {
    pub prefix: Bytes,
    pub measured: SpaceResponse,
}

impl Sample {
    /// An empty sample that reports only why no member responded.
    pub fn failed(cause: &str) -> Sample {
        Sample {
            missing: vec![format!("No member responds: {cause}")],
            ..Sample::default()
        }
    }

    /// Keeps the earlier measurement while the member makes a new one.
    pub fn with_space_of(mut self, earlier: Sample) -> Sample {
        if self.space.as_ref().is_some_and(|it| !it.measured.done) {
            let done = earlier.space.filter(|it| it.measured.done);
            self.space = done.or(self.space);
        }
        self
    }
}

impl ClientRates {
    /// A client usually renews the leases that it was granted, so their sum would count them twice.
    pub fn leases(&self) -> u64 {
        self.granted_leases.max(self.renewed_leases)
    }
}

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
            let text = view::cut(&line.text, width.into());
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
