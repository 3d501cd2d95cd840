//! Where a client's background work runs: renewals, loss notices, watches and releases.
//!
//! An application's runtime may be blocked, or end before the client does. Background work
//! therefore runs on the *I/O thread*, which never runs the application's tasks. `io_thread` starts
//! such a thread. Rust applications share the one in `process_wide`; the bindings start their own,
//! because they also run their calls on it. `tasks` has the tasks of one client, and ends them.

mod io_thread;
mod process_wide;
mod tasks;

pub(crate) use io_thread::Leaseholder;
pub use io_thread::{Executor, IoRuntime, IoThread};
pub(crate) use tasks::Tasks;
pub use tasks::use_runtime_of_this_thread;
