//! Passes the client's log records to the application's callback, on a thread of their own.

use std::cell::Cell;
use std::ffi::{CString, c_char, c_void};
use std::sync::Arc;

use arc_swap::ArcSwapOption;
use keystead_facade::fork::OnePerProcess;
use keystead_facade::logs::{self, Severity};
use keystead_facade::mutex::Mutex;
use keystead_facade::{Result, runtime};

use crate::arguments::{numbered, optional_text};
use crate::error::{ks_error, now};
use crate::exit::{self, Permit};

/// The levels of log records. The numbers are those of syslog.
#[repr(C)]
#[derive(Clone, Copy)]
pub enum ks_log_level {
    /// A failure.
    Error = 3,
    /// A problem that the client handles itself.
    Warning = 4,
    /// Normal operation.
    Info = 6,
    /// Details for debugging.
    Debug = 7,
}
numbered!(ks_log_level: Error Warning Info Debug);

/// Receives a log record. `message` is valid until the callback returns.
pub type ks_log_callback =
    Option<unsafe extern "C" fn(user: *mut c_void, level: ks_log_level, message: *const c_char)>;

struct Logger {
    function: unsafe extern "C" fn(*mut c_void, ks_log_level, *const c_char),
    /// An address, which only the application reads.
    user: usize,
    level: ks_log_level,
    permit: Permit,
}

/// Without a lock, because a forked child keeps it.
static LOGGER: ArcSwapOption<Logger> = ArcSwapOption::const_empty();
static THREAD: OnePerProcess<LogThread> = OnePerProcess::new();

#[derive(Default)]
struct LogThread {
    started: Mutex<bool>,
    /// Held while the callback runs.
    logging: Mutex<()>,
}

thread_local! {
    static IS_LOG_THREAD: Cell<bool> = const { Cell::new(false) };
}

/// Passes the library's log records of `level`, a `ks_log_level`, and more severe ones to `callback`. After NULL the library logs nothing.
/// Until this function is called, it prints programming mistakes to stderr, each once. When this function returns, an earlier callback no
/// longer runs on another thread.
///
/// The callback runs on a thread of its own. If it falls behind, records are dropped and a warning counts them. A forked child keeps it.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_set_log(
    callback: ks_log_callback,
    user: *mut c_void,
    level: i32,
    error: *mut *mut ks_error,
) -> bool {
    let set = || {
        let logger = match callback {
            None => None,
            Some(function) => Some(Arc::new(Logger {
                function,
                user: user.expose_provenance(),
                level: ks_log_level::read(level)?,
                permit: Permit::new(),
            })),
        };
        LOGGER.store(logger);
        logs::silence();
        if !IS_LOG_THREAD.get() {
            THREAD.with(|thread| drop(thread.logging.lock()));
        }
        start().map(|()| true)
    };
    // SAFETY: `error` is NULL or may be written to, as the header says.
    unsafe { now(error, false, set) }
}

/// Logs `message` as a programming mistake: see `ks_set_log`. It is for wrappers of this library, such as the C++ headers.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_log_mistake(message: *const c_char) {
    // SAFETY: `message` is NULL or a text, as the header says.
    let log =
        || unsafe { optional_text(message) }.map(|it| it.iter().for_each(|it| logs::mistake(it)));
    // SAFETY: the error may be NULL.
    unsafe { now(std::ptr::null_mut(), (), log) }
}

/// Starts this process's log thread if the application has a callback.
pub(crate) fn start() -> Result<()> {
    if LOGGER.load().is_none() {
        logs::subscribe();
        return Ok(());
    }
    THREAD.with(|thread| {
        let mut started = thread.started.lock();
        if !*started {
            exit::prepare();
            logs::collect();
            runtime::spawn("keystead-log", run)?;
            *started = true;
        }
        Ok(())
    })
}

fn run() {
    IS_LOG_THREAD.set(true);
    while let Some(record) = logs::next() {
        if record.lost_before > 0 {
            let lost = format!("{} log records were dropped", record.lost_before);
            log(ks_log_level::Warning, &lost);
        }
        let level = match record.severity {
            Severity::Error => ks_log_level::Error,
            Severity::Warning => ks_log_level::Warning,
            Severity::Info => ks_log_level::Info,
            Severity::Debug => ks_log_level::Debug,
        };
        log(level, &record.message);
    }
}

fn log(level: ks_log_level, message: &str) {
    THREAD.with(|thread| {
        let _logging = thread.logging.lock();
        let logger = LOGGER.load_full();
        let Some(logger) = logger.filter(|logger| level as i32 <= logger.level as i32) else {
            return;
        };
        let message = CString::new(message.replace('\0', "\\0")).expect("it has no zero byte");
        let user = std::ptr::with_exposed_provenance_mut(logger.user);
        // SAFETY: the program passed a function of this type.
        let call = || unsafe { (logger.function)(user, level, message.as_ptr()) };
        logger.permit.run(call);
    });
}
