//! The names and errors of sockets.

use std::ffi::OsStr;
use std::io;
use std::os::unix::net::SocketAddr;

use crate::os;

/// The address of a Unix socket. On Linux, a name that begins with `@` is in the abstract
/// namespace. Any other is a path.
///
/// # Errors
/// The name is too long, or contains a zero byte.
pub fn unix_socket_address(name: &OsStr) -> io::Result<SocketAddr> {
    os::unix_socket_address(name)
}

/// Whether an option of an accepted socket was refused only because the peer had already reset the
/// connection.
pub fn is_option_of_reset_socket(error: &io::Error) -> bool {
    os::is_option_of_reset_socket(error)
}
