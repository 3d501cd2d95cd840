//! The client's log records. The I/O thread puts them into a bounded queue and never blocks; a
//! thread of the language takes them and passes them to the language's own logging.

use std::collections::VecDeque;
use std::ffi::c_int;
use std::fmt::{self, Write};
use std::io;
use std::sync::Once;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::SystemTime;

use keystead_client::mutex::{Condvar, Mutex};
use tracing::field::{Field, Visit};
use tracing::metadata::LevelFilter;
use tracing::span::{Attributes, Id, Record as SpanRecord};
use tracing::subscriber::Interest;
use tracing::{Event, Level, Metadata, Subscriber};

use crate::fork::{self, OnePerProcess};
use crate::mistakes;
pub use crate::mistakes::is_new_mistake;
use crate::notifier::Notifier;

/// The queue's limit. Connections that open and close log a few records a second, so this lasts for
/// minutes.
const MAX_RECORDS: usize = 1000;

/// One log record.
#[derive(Clone, Debug)]
pub struct LogRecord {
    /// The record's level.
    pub severity: Severity,
    /// When it was logged.
    pub at: SystemTime,
    /// The message, followed by the event's fields as `name=value`.
    pub message: String,
    /// The module that logged it, followed by `::mistake` for a programming mistake.
    pub module: &'static str,
    /// The number of records that were dropped before this one because the queue was full.
    pub lost_before: u64,
}

/// The level of a log record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Severity {
    /// Details for debugging.
    Debug,
    /// Normal operation.
    Info,
    /// A problem that the client handles itself.
    Warning,
    /// A failure.
    Error,
}

/// The queue of this process. A forked child starts with an empty one.
static WAITING: OnePerProcess<Waiting> = OnePerProcess::new();

static IS_COLLECTING: AtomicBool = AtomicBool::new(false);
static IS_SILENCED: AtomicBool = AtomicBool::new(false);

#[derive(Default)]
struct Waiting {
    queue: Mutex<Queue>,
    changed: Condvar,
}

#[derive(Default)]
struct Queue {
    records: VecDeque<LogRecord>,
    lost: u64,
    ended: bool,
    /// Exists once [`descriptor`] was called.
    notifier: Option<Notifier>,
}

/// Starts to collect the client's log records for [`next`]. Calling it again does nothing. If the
/// process already has a global `tracing` subscriber, that one stays and no records are collected.
pub fn collect() {
    IS_COLLECTING.store(true, Ordering::Relaxed);
    subscribe();
}

/// Starts to receive the client's log records. Until [`collect`] or [`silence`] is called,
/// programming mistakes go to stderr and other records are dropped.
pub fn subscribe() {
    static SET: Once = Once::new();
    fork::call_once(&SET, || {
        let _ = tracing::subscriber::set_global_default(LogCollector);
    });
}

/// Keeps programming mistakes off stderr.
pub fn silence() {
    IS_SILENCED.store(true, Ordering::Relaxed);
}

/// Blocks until there is a record and returns it. After [`end`] it returns the remaining records,
/// then `None`.
pub fn next() -> Option<LogRecord> {
    WAITING.with(|waiting| {
        let nothing_yet = |queue: &mut Queue| queue.records.is_empty() && !queue.ended;
        let queue = waiting.queue.lock();
        let mut queue = waiting.changed.wait_while(queue, nothing_yet);
        queue.records.pop_front()
    })
}

/// A descriptor for event loops, which cannot block in [`next`]. It is readable from the next
/// record on, until [`try_next`] has returned `None`. It stays open as long as the process runs.
/// Never read from it.
///
/// # Errors
/// The process has no free file descriptor.
pub fn descriptor() -> io::Result<c_int> {
    WAITING.with(|waiting| {
        let mut queue = waiting.queue.lock();
        let notifier = queue.notifier.take().map_or_else(Notifier::new, Ok)?;
        Ok(queue.notifier.insert(notifier).descriptor())
    })
}

/// Returns a record if there is one, without blocking.
pub fn try_next() -> Option<LogRecord> {
    WAITING.with(|waiting| {
        let mut queue = waiting.queue.lock();
        if let (true, Some(notifier)) = (queue.records.is_empty(), &queue.notifier) {
            notifier.reset();
        }
        queue.records.pop_front()
    })
}

/// Ends the waiting in [`next`] for good. Records that are in the queue can still be taken.
pub fn end() {
    WAITING.with(|waiting| {
        waiting.queue.lock().ended = true;
        waiting.changed.notify_all();
    });
}

/// Logs a warning of a binding.
pub fn warn(message: &str) {
    tracing::warn!("{message}");
}

/// Logs a programming mistake that a binding has detected.
pub fn mistake(message: &str) {
    tracing::warn!(target: concat!(module_path!(), "::mistake"), "{message}");
}

fn put(record: LogRecord) {
    WAITING.with(|waiting| {
        let mut queue = waiting.queue.lock();
        if queue.records.len() == MAX_RECORDS {
            queue.lost += 1;
            return;
        }
        let lost_before = std::mem::take(&mut queue.lost);
        queue.records.push_back(LogRecord {
            lost_before,
            ..record
        });
        if let Some(notifier) = &queue.notifier {
            notifier.notify();
        }
        drop(queue);
        waiting.changed.notify_one();
    });
}

/// The `tracing` subscriber that collects events. It ignores spans.
struct LogCollector;

impl Subscriber for LogCollector {
    fn register_callsite(&self, metadata: &'static Metadata<'static>) -> Interest {
        if self.enabled(metadata) {
            Interest::always()
        } else {
            Interest::never()
        }
    }

    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        let ours = metadata.target().starts_with("keystead");
        ours && metadata.is_event() && *metadata.level() <= Level::DEBUG
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        Some(LevelFilter::DEBUG)
    }

    fn event(&self, event: &Event<'_>) {
        let metadata = event.metadata();
        if !IS_COLLECTING.load(Ordering::Relaxed) {
            if metadata.target().ends_with("::mistake") && !IS_SILENCED.load(Ordering::Relaxed) {
                mistakes::print(&Message::of(event));
            }
            return;
        }

        put(LogRecord {
            severity: match *metadata.level() {
                Level::ERROR => Severity::Error,
                Level::WARN => Severity::Warning,
                Level::INFO => Severity::Info,
                _ => Severity::Debug,
            },
            at: SystemTime::now(),
            message: Message::of(event),
            module: metadata.target(),
            lost_before: 0,
        });
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &SpanRecord<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}

/// Formats an event: its message, then its other fields.
#[derive(Default)]
struct Message {
    text: String,
    fields: String,
}

impl Message {
    fn of(event: &Event<'_>) -> String {
        let mut message = Message::default();
        event.record(&mut message);
        message.text + &message.fields
    }
}

impl Visit for Message {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        // Writing to a string cannot fail.
        let _ = if field.name() == "message" {
            write!(self.text, "{value:?}")
        } else {
            write!(self.fields, " {}={value:?}", field.name())
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_queue_is_bounded_and_counts_dropped_records() {
        let record = |number: usize| LogRecord {
            severity: Severity::Debug,
            at: SystemTime::now(),
            message: number.to_string(),
            module: "test",
            lost_before: 0,
        };
        (0..MAX_RECORDS + 3).for_each(|number| put(record(number)));
        let first = next().expect("it was put in");
        assert_eq!((first.message.as_str(), first.lost_before), ("0", 0));
        put(record(7000));
        end();
        let rest: Vec<LogRecord> = std::iter::from_fn(next).collect();
        assert_eq!(rest.len(), MAX_RECORDS);
        let last = rest.last().expect("there are many");
        assert_eq!((last.message.as_str(), last.lost_before), ("7000", 3));
    }
}
