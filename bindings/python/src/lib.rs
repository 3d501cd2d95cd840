//! The native half of the Python package `keystead`: it converts values between Python and the
//! facade, and runs calls in both ways. The public API is written in Python, in `python/keystead`.
//!
//! Only threads of Python run this code. The facade's own threads never touch a Python object, so
//! they never wait for the interpreter's lock and cannot use it while the interpreter exits.

#![allow(unsafe_code, reason = "Python's C API")]

mod args;
mod auth;
mod cache;
mod call;
mod check;
mod cleanup;
mod client;
mod cluster;
mod election;
mod errors;
mod exit;
mod forwarded;
mod guard;
mod job;
mod kv;
mod lease;
mod logs;
mod loops;
mod maintenance;
mod named;
mod notices;
mod objects;
mod once;
mod output;
mod records;
mod registry;
mod reservation;
mod server;
mod session;
mod stm;
mod txn;
mod update;
mod watch;

use pyo3::prelude::*;

/// The native half of `keystead`. Not for direct use.
#[pymodule(gil_used = false)]
mod _native {
    use super::*;

    #[pymodule_export]
    use super::call::Call;
    #[pymodule_export]
    use super::cleanup::CleanupOnError;
    #[pymodule_export]
    use super::loops::Loop;
    #[pymodule_export]
    use super::notices::{Diff, Disconnected, Event, Events, Progress, Reset, Resumed};
    #[pymodule_export]
    use super::objects::{
        Barrier, Cache, CacheSubscription, CheckRunner, Client, Election, Guard, JobRun,
        LeaderObserver, Lock, Queue, Registration, Resolver, RwLock, Scanner, Semaphore, Session,
        Stm, StmRun, Update, Watcher,
    };
    #[pymodule_export]
    use super::records::{DeleteResult, Header, KeyValue, PutResult, RangeResult, TxnResult};
    #[pymodule_export]
    use super::server::Launcher;
    #[pymodule_export]
    use super::txn::{Compare, Op};

    /// Sets the number of I/O threads. Returns false if the runtime is already running.
    #[pyfunction]
    fn set_threads(threads: super::args::Threads) -> bool {
        keystead_facade::runtime::set_threads(threads.0)
    }

    #[pymodule_init]
    fn init(module: &Bound<'_, PyModule>) -> PyResult<()> {
        super::once::fill_cells_of_pyo3(module.py())
    }

    /// The number of forks between the process that imported this module and the current one, also of those that Python did not see.
    #[pyfunction]
    fn forks() -> u64 {
        keystead_facade::fork::generation()
    }

    /// The version of this package.
    #[pyfunction]
    fn version() -> &'static str {
        env!("CARGO_PKG_VERSION")
    }

    /// Starts to collect the client's log records for `next_record`.
    #[pyfunction]
    fn keep_records() {
        keystead_facade::logs::collect();
    }

    /// Queues a warning among the client's log records. Unlike `logging`, it runs no code of the application.
    #[pyfunction]
    fn warn(message: &str) {
        keystead_facade::logs::warn(message);
    }

    /// Whether to show a programming mistake with this message. It is true at most once for each.
    #[pyfunction]
    fn is_new_mistake(message: &str) -> bool {
        keystead_facade::logs::is_new_mistake(message)
    }

    /// Blocks until there is a log record and returns it: level of `logging`, time in seconds, module, message, and the number of records
    /// dropped before it. Returns None after `end_records`.
    #[pyfunction]
    fn next_record(py: Python<'_>) -> Option<super::logs::Logged> {
        py.detach(keystead_facade::logs::next)
            .map(super::logs::logged)
    }

    /// Like `next_record`, but returns None instead of blocking.
    #[pyfunction]
    fn try_next_record() -> Option<super::logs::Logged> {
        keystead_facade::logs::try_next().map(super::logs::logged)
    }

    /// The descriptor that is readable from the next record on, until `try_next_record` has returned None.
    #[pyfunction]
    fn records_fileno() -> PyResult<i32> {
        Ok(keystead_facade::logs::descriptor()?)
    }

    /// Ends the waiting in `next_record` for good.
    #[pyfunction]
    fn end_records() {
        keystead_facade::logs::end();
    }

    /// Makes the runtime revoke its leases and shut down when the interpreter has exited.
    #[pyfunction]
    fn shut_down_at_exit() {
        super::exit::prepare();
    }

    /// The single changes of a watch's notice, or the notice itself if it is a `Reset` that stands for missing changes.
    #[pyfunction]
    fn changes(notice: &Bound<'_, PyAny>) -> PyResult<Py<pyo3::types::PyList>> {
        super::notices::changes(notice)
    }

    /// The host and port of an endpoint, and whether it requires TLS. None if its address has no host or no port.
    #[pyfunction]
    fn dial_target(address: String, metadata: String) -> Option<(String, u16, bool)> {
        let endpoint = keystead_facade::Endpoint { address, metadata };
        let target = endpoint.parse().ok()?.dial_target()?;
        Some((target.host, target.port, target.is_secure))
    }

    /// Converts any accepted form of a duration to seconds.
    #[pyfunction]
    fn seconds(length: super::args::DurationArg) -> f64 {
        length.0.as_secs_f64()
    }
}
