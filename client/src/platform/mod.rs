//! What the client does differently on each operating system. The files for Unix and for Windows
//! define the same names.

#![allow(unsafe_code, reason = "system calls")]

#[cfg(unix)]
mod descriptors;
#[cfg_attr(unix, path = "process_unix.rs")]
#[cfg_attr(windows, path = "process_windows.rs")]
pub mod process;
#[cfg_attr(unix, path = "unix.rs")]
#[cfg_attr(windows, path = "windows.rs")]
mod system;

pub(crate) use system::{
    Descriptor, NO_UNIX_SOCKETS, connect_unix, descriptor, host_name, is_unknown_name,
    time_with_suspend, unacknowledged_bytes,
};

/// The part that the crate exports, for language bindings.
pub(crate) mod public {
    #[cfg(unix)]
    pub use super::descriptors::{RegisteredDescriptor, forget_descriptors};
    #[cfg(windows)]
    pub use super::system::RegisteredDescriptor;
}
