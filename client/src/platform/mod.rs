//! What the client does differently on each operating system. `unix.rs` and `windows.rs` define the same names, and no
//! other file of the client asks which system it runs on.

#[cfg(unix)]
mod descriptors;
#[cfg_attr(unix, path = "unix.rs")]
#[cfg_attr(windows, path = "windows.rs")]
mod system;

pub(crate) use system::{NO_UNIX_SOCKETS, connect_unix, descriptor, host_name, time_with_suspend};

/// The part that the crate exports, for language bindings.
pub(crate) mod public {
    #[cfg(unix)]
    pub use super::descriptors::{RegisteredDescriptor, forget_descriptors};
    #[cfg(windows)]
    pub use super::system::RegisteredDescriptor;
}
