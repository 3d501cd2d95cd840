//! What the member and the command line do differently on Linux and macOS. No other crate of the
//! server asks which system it runs on.
//!
//! The public functions state what holds on every system. `linux.rs` and `macos.rs` make the calls,
//! under the same names and in the same order. `portable.rs` holds the parts of `macos.rs` that are
//! plain POSIX, so that Linux can test them.

#![allow(unsafe_code, reason = "system calls")]

#[cfg(target_os = "linux")]
mod cgroup;
mod clock;
mod files;
mod locked_pages;
mod map_faults;
mod memory;
#[cfg_attr(target_os = "linux", path = "linux.rs")]
#[cfg_attr(target_os = "macos", path = "macos.rs")]
mod os;
#[cfg(any(target_os = "macos", test))]
mod portable;
mod process;
mod sockets;
mod usage;

pub use clock::{time_awake, time_since_boot};
pub use files::{
    SYNCHRONOUS_WRITES_ARE_DURABLE, allocate, drop_cached_pages, open_uncached, overwrite_in_place,
    read_ahead, reserve, sync_all, sync_data, sync_dir,
};
pub use locked_pages::LockedPages;
pub use map_faults::MapFaults;
pub use memory::{
    has_thread_ended, limit_heaps, memory_bytes, reuse_freed_memory, trim_heap_of_thread,
    trim_heaps, trim_heaps_of_ended_threads,
};
pub use process::{
    exit_immediately, is_runnable, lower_priority, major_faults, open_file_limit, process_usage,
    raise_open_file_limit, stop_with_this_thread, thread_id,
};
pub use sockets::{is_option_of_reset_socket, unix_socket_address};
pub use usage::ProcessUsage;
