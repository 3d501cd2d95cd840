//! A member's log: JSON lines like those of etcd's logger zap, or readable lines on a terminal.
//! `keystead serve` calls [`start`] before anything else. `rotation` rotates the log file, and
//! `rate_limit` drops repeated warnings.

mod rate_limit;
mod rotation;

use std::fmt;
use std::io::{IsTerminal, stderr, stdout};
use std::path::Path;
use std::sync::Mutex;

use tracing::field::{Field, Visit};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::{FormatTime, SystemTime};
use tracing_subscriber::fmt::writer::BoxMakeWriter;
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::registry::LookupSpan;
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{Layer, Registry};

pub use rate_limit::WarningRateLimit;
pub use rotation::DEFAULT_MEGABYTES;
use rotation::{RotatingFile, Settings};

/// The options of the log.
#[derive(Debug)]
pub struct LogOptions<'a> {
    /// The level, in etcd's words.
    pub level: &'a str,
    /// `json` or `console`. The default is console on a terminal and json otherwise.
    pub format: Option<&'a str>,
    /// Where to write, comma-separated: `default`, `stderr`, `stdout`, `systemd/journal` or file
    /// names.
    pub outputs: &'a str,
    /// etcd's JSON for the rotation of the log file. None turns rotation off.
    pub rotation: Option<&'a str>,
}

impl Default for LogOptions<'_> {
    fn default() -> Self {
        Self {
            level: "info",
            format: None,
            outputs: "default",
            rotation: None,
        }
    }
}

/// Starts the log.
///
/// # Errors
/// An unknown level or format, outputs that cannot be combined, or a log file that cannot be
/// opened.
pub fn start(log: &LogOptions<'_>) -> Result<(), String> {
    let level = level(log.level)?;
    let to_terminal = matches!(log.outputs, "default" | "stderr") && stderr().is_terminal();
    let is_console = match log.format {
        Some("json") => false,
        Some("console") => true,
        None => to_terminal,
        Some(other) => return Err(format!("unknown log format {other:?}; use json or console")),
    };
    let outputs: Vec<_> = log.outputs.split(',').map(str::trim).collect();
    if outputs.len() > 1 && outputs.contains(&"default") {
        return Err("multi logoutput for \"default\" is not supported yet".to_owned());
    }
    let rotation = log.rotation.map(|json| rotation(&outputs, json));
    let rotation = rotation.transpose()?;
    let layers = outputs
        .into_iter()
        .map(|output| layer(output, rotation.as_ref(), is_console, to_terminal))
        .collect::<Result<Vec<_>, _>>()?;
    // At INFO, openraft logs internal details. At WARN, it logs every failed heartbeat to a member
    // that is down. At ERROR, it logs what finds it stopped in a clean stop, and failures that the
    // member logs too.
    let library = if level == LevelFilter::DEBUG {
        level
    } else {
        LevelFilter::OFF
    };
    let filter = Targets::new()
        .with_default(level)
        .with_target("openraft", library);
    let rate = WarningRateLimit::start();
    let rate = rate.map_err(|error| format!("cannot start a thread for the log: {error}"))?;
    tracing_subscriber::registry()
        .with(layers)
        .with(filter)
        .with(rate)
        .init();
    Ok(())
}

/// Parses a level in any case, as etcd does.
fn level(text: &str) -> Result<LevelFilter, String> {
    match text.to_lowercase().as_str() {
        "debug" => Ok(LevelFilter::DEBUG),
        "info" => Ok(LevelFilter::INFO),
        "warn" => Ok(LevelFilter::WARN),
        "error" | "dpanic" | "panic" | "fatal" => Ok(LevelFilter::ERROR),
        _ => Err(format!(
            "unrecognized level: {text:?}; use debug, info, warn, error, panic or fatal"
        )),
    }
}

/// Parses the rotation settings. As in etcd, only a single file can be rotated.
fn rotation(outputs: &[&str], json: &str) -> Result<Settings, String> {
    const STREAMS: [&str; 3] = ["default", "stderr", "stdout"];
    let files = outputs.iter().filter(|output| !STREAMS.contains(output));
    if files.count() != 1 {
        return Err(
            "--log-outputs requires a single file path when --log-rotate-config-json is defined"
                .to_owned(),
        );
    }
    Settings::parse(json)
}

fn layer(
    output: &str,
    rotation: Option<&Settings>,
    is_console: bool,
    colours: bool,
) -> Result<Box<dyn Layer<Registry> + Send + Sync>, String> {
    let writer = match output {
        "default" | "stderr" | "/dev/stderr" => BoxMakeWriter::new(stderr),
        "stdout" | "/dev/stdout" => BoxMakeWriter::new(stdout),
        "systemd/journal" => {
            let journal = tracing_journald::layer();
            return match journal {
                Ok(journal) => Ok(journal.with_field_prefix(None).boxed()),
                Err(error) => Err(format!("can't find journal ({error})")),
            };
        }
        path => {
            let to_error = |error| format!("cannot open the log file {path}: {error}");
            if let Some(settings) = rotation {
                let file = RotatingFile::open(Path::new(path), settings.clone());
                BoxMakeWriter::new(Mutex::new(file.map_err(to_error)?))
            } else {
                let file = rotation::append_to(Path::new(path));
                BoxMakeWriter::new(Mutex::new(file.map_err(to_error)?))
            }
        }
    };
    let layer = tracing_subscriber::fmt::layer().with_writer(writer);
    Ok(if is_console {
        layer.with_ansi(colours).with_target(false).boxed()
    } else {
        layer.with_ansi(false).event_format(Zap).boxed()
    })
}

/// Formats events like zap: one JSON object per line with `level`, `ts`, `caller`, `msg` and the
/// event's fields.
struct Zap;

impl<S, N> FormatEvent<S, N> for Zap
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(
        &self,
        _: &FmtContext<'_, S, N>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let level = match *event.metadata().level() {
            Level::TRACE | Level::DEBUG => "debug",
            Level::INFO => "info",
            Level::WARN => "warn",
            Level::ERROR => "error",
        };
        write!(writer, "{{\"level\":\"{level}\",\"ts\":\"")?;
        SystemTime.format_time(&mut writer)?;
        let (target, line) = (event.metadata().target(), event.metadata().line());
        write!(writer, "\",\"caller\":\"{target}:{}\"", line.unwrap_or(0))?;
        let mut fields = Fields {
            message: String::new(),
            rest: String::new(),
        };
        event.record(&mut fields);
        write!(
            writer,
            ",\"msg\":{}{}}}",
            Quoted(&fields.message),
            fields.rest
        )?;
        writeln!(writer)
    }
}

#[derive(Default)]
struct Fields {
    message: String,
    rest: String,
}

impl Fields {
    fn add(&mut self, name: &str, value: impl fmt::Display) {
        use fmt::Write;
        // Writing to a String never fails.
        let _ = write!(self.rest, ",{}:{value}", Quoted(name));
    }
}

impl Visit for Fields {
    fn record_i64(&mut self, field: &Field, value: i64) {
        self.add(field.name(), value);
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.add(field.name(), value);
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.add(field.name(), value);
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.add(field.name(), Quoted(value));
    }

    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        let text = format!("{value:?}");
        if field.name() == "message" {
            self.message = text;
        } else {
            self.add(field.name(), Quoted(&text));
        }
    }
}

/// A string formatted as JSON.
struct Quoted<'a>(&'a str);

impl fmt::Display for Quoted<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&serde_json::to_string(self.0).map_err(|_| fmt::Error)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_for_invalid_options_give_the_reason() {
        let defaults = LogOptions::default;
        for (log, part) in [
            (
                LogOptions {
                    level: "loud",
                    ..defaults()
                },
                "debug",
            ),
            (
                LogOptions {
                    format: Some("xml"),
                    ..defaults()
                },
                "json",
            ),
            (
                LogOptions {
                    outputs: "default,a.log",
                    ..defaults()
                },
                "multi logoutput",
            ),
            (
                LogOptions {
                    rotation: Some("{}"),
                    ..defaults()
                },
                "a single file path",
            ),
            (
                LogOptions {
                    outputs: "a.log,b.log",
                    rotation: Some("{}"),
                    ..defaults()
                },
                "a single file path",
            ),
            (
                LogOptions {
                    outputs: "stdout,a.log",
                    rotation: Some("{"),
                    ..defaults()
                },
                "improperly formatted",
            ),
        ] {
            let refused = start(&log).expect_err("refused");
            assert!(refused.contains(part), "{refused}");
        }
    }

    #[test]
    fn levels_may_be_in_capitals() {
        for (text, expected) in [
            ("debug", LevelFilter::DEBUG),
            ("Info", LevelFilter::INFO),
            ("WARN", LevelFilter::WARN),
            ("PANIC", LevelFilter::ERROR),
        ] {
            assert_eq!(level(text), Ok(expected), "{text}");
        }
    }
}
