//! What the JVM's threads of `Threads.kt` need: log records, and the means to end.

use keystead_facade::logs::{self, LogRecord, Severity};
use keystead_facade::runtime;

use crate::calls;
use crate::method::Method;
use crate::reply::{Output, Reply};

impl Output for LogRecord {
    fn write(&self, reply: &mut Reply<'_>) {
        // The names of `System.Logger.Level`.
        reply.bytes(match self.severity {
            Severity::Debug => b"DEBUG",
            Severity::Info => b"INFO",
            Severity::Warning => b"WARNING",
            Severity::Error => b"ERROR",
        });
        self.message.write(reply);
        reply.long(self.lost_before.cast_signed());
    }
}

/// All of these methods block.
pub(crate) fn method(method: &str) -> Option<Method> {
    Some(match method {
        "Threads.nextRecord" => Method::now(logs::next()),
        "Threads.stopRuntime" => {
            runtime::stop();
            Method::done()
        }
        "Threads.wakeReplies" => {
            calls::interrupt();
            Method::done()
        }
        _ => return None,
    })
}
