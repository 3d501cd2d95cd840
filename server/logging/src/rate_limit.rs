//! Bounds the rate of a server's warnings and errors. Clients and peers cause many of them, and
//! must not fill the disk or bury other lines.

use std::collections::HashMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use std::{io, mem, thread};

use tracing::field::Field;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::layer::{Context, Layer};

/// How many lines with the same message are written in each period. A short burst, as when a member
/// loses its clients, stays whole.
const LINES_PER_PERIOD: u64 = 100;
const PERIOD: Duration = Duration::from_secs(10);

/// Counts the lines of each message in the current period. It is a layer and not a layer's
/// `Filter`: with one of those, tracing-subscriber keeps a stale verdict after a refused line.
#[derive(Clone, Default)]
pub struct WarningRateLimit(Arc<Mutex<HashMap<String, u64>>>);

impl WarningRateLimit {
    /// Starts the thread that resets the counts after each period. Like the log, it lasts as long
    /// as the process.
    ///
    /// # Errors
    /// The thread could not be started.
    pub fn start() -> io::Result<WarningRateLimit> {
        let rate = WarningRateLimit::default();
        let counted = rate.clone();
        let periods = move || {
            loop {
                thread::sleep(PERIOD);
                counted.end_period();
            }
        };
        let name = "warning-rate".to_owned();
        thread::Builder::new().name(name).spawn(periods)?;
        Ok(rate)
    }

    fn end_period(&self) {
        let counts = mem::take(&mut *self.counts());
        for (repeated, lines) in counts {
            if lines > LINES_PER_PERIOD {
                let count = lines - LINES_PER_PERIOD;
                tracing::warn!(repeated, count, "left out repeated lines");
            }
        }
    }

    fn counts(&self) -> MutexGuard<'_, HashMap<String, u64>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<S: Subscriber> Layer<S> for WarningRateLimit {
    fn event_enabled(&self, event: &Event<'_>, _: Context<'_, S>) -> bool {
        if *event.metadata().level() > Level::WARN {
            return true;
        }
        let mut message = String::new();
        event.record(&mut |field: &Field, value: &dyn fmt::Debug| {
            if field.name() == "message" {
                message = format!("{value:?}");
            }
        });
        let mut counts = self.counts();
        let lines = counts.entry(message).or_default();
        *lines += 1;
        *lines <= LINES_PER_PERIOD
    }
}
