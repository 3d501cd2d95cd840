//! The bindings' system calls on Windows, which has no `fork` and no cancellation of threads.

use std::ffi::c_int;
use std::os::windows::io::{AsRawSocket as _, BorrowedSocket};
use std::path::PathBuf;

/// # Safety
/// Always safe, because `handler` never runs.
pub(crate) unsafe fn in_forked_child(_handler: extern "C" fn()) {}

/// Runs `work`.
pub fn without_cancellation<T>(work: impl FnOnce() -> T) -> T {
    work()
}

/// The `SOCKET` that an event loop waits for. Windows uses only the lower 32 bits of a handle.
pub(crate) fn descriptor_number(descriptor: BorrowedSocket<'_>) -> c_int {
    descriptor.as_raw_socket() as c_int
}

/// The path that a C program means by these bytes. `None` unless they are UTF-8.
pub fn path_from_bytes(path: &[u8]) -> Option<PathBuf> {
    str::from_utf8(path).ok().map(PathBuf::from)
}
