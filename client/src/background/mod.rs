//! Where a client's background work runs: renewals, loss notices, watches and releases.
//!
//! An application's runtime may be blocked, or end before the client does. Background work
//! therefore runs on the *I/O thread*, which never runs the application's tasks. `io_thread` starts
//! such a thread. Rust applications share the one in `process_wide`; the bindings start their own,
//! because they also run their calls on it. `tasks` has the tasks of one client, and ends them.
//! `waiting_thread` marks the work that may begin on its caller's thread instead.

mod io_thread;
mod process_wide;
mod tasks;
mod waiting_thread;

pub(crate) use io_thread::Leaseholder;
pub use io_thread::{Executor, IoRuntime, IoThread};
pub(crate) use tasks::Tasks;
pub use tasks::use_runtime_of_this_thread;
pub(crate) use waiting_thread::is_on_waiting_thread;
pub use waiting_thread::on_waiting_thread;
