//! Captures the members' logs and all panics. Some log lines are counted for the coverage; with
//! `--verbose` all are printed.

use std::cell::{Cell, RefCell};
use std::fmt::{Debug, Write as _};
use std::panic;

use tracing::field::{Field, Visit};
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Metadata, Subscriber};

thread_local! {
    static PANICS: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
    static COUNTS: Cell<LogCounts> = const { Cell::new(LogCounts { tails_truncated: 0, snapshots_cut: 0, snapshots_resumed: 0 }) };
}

/// Starts capturing logs and panics.
pub fn start(verbose: bool) {
    let capture = LogCapture { verbose };
    // This can't fail: a process has one run.
    tracing::subscriber::set_global_default(capture).ok();
    panic::set_hook(Box::new(|info| {
        PANICS.with_borrow_mut(|panics| panics.push(info.to_string()));
    }));
}

/// Returns the panics since the last call.
pub fn take_panics() -> Vec<String> {
    PANICS.take()
}

/// How often members logged certain events.
#[derive(Clone, Copy)]
pub struct LogCounts {
    /// Log truncations after a conflict with the leader.
    pub tails_truncated: u64,
    /// Snapshot transfers that broke off.
    pub snapshots_cut: u64,
    /// Snapshot transfers that continued an interrupted one.
    pub snapshots_resumed: u64,
}

/// The counts of this run.
pub fn counts() -> LogCounts {
    COUNTS.get()
}

struct LogCapture {
    verbose: bool,
}

#[derive(Default)]
struct Fields {
    message: String,
    other: String,
    from: u64,
}

impl Visit for Fields {
    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        if field.name() == "message" {
            self.message = format!("{value:?}");
        } else {
            // Writing to a string can't fail.
            write!(self.other, " {}={value:?}", field.name()).ok();
        }
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        if field.name() == "from" {
            self.from = value as u64;
        }
        self.record_debug(field, &value);
    }
}

impl Subscriber for LogCapture {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.is_event() && metadata.target().starts_with("keystead")
    }

    fn event(&self, event: &Event<'_>) {
        let mut fields = Fields::default();
        event.record(&mut fields);
        let mut counts = COUNTS.get();
        match fields.message.as_str() {
            "truncated log entries that the leader does not have" => counts.tails_truncated += 1,
            "a snapshot transfer was interrupted; keeping the data received so far" => {
                counts.snapshots_cut += 1
            }
            "taking a snapshot" => counts.snapshots_resumed += u64::from(fields.from > 0),
            _ => {}
        }
        COUNTS.set(counts);
        if self.verbose {
            eprintln!("            {}{}", fields.message, fields.other);
        }
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}
