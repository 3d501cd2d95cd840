//! Notifies a service manager that the member is ready, using the sd_notify(3) protocol.

use std::env;
use std::io;
use std::os::unix::net::UnixDatagram;
use std::time::Duration;

use keystead_platform::unix_socket_address;

/// How long a manager whose queue is full may delay the member.
const SEND_TIMEOUT: Duration = Duration::from_secs(10);

/// Sends the message to the socket that `NOTIFY_SOCKET` specifies. Does nothing if it is not set.
///
/// # Errors
/// The socket does not exist or does not take the message.
pub fn ready() -> io::Result<()> {
    let Some(name) = env::var_os("NOTIFY_SOCKET").filter(|name| !name.is_empty()) else {
        return Ok(());
    };
    let socket = UnixDatagram::unbound()?;
    socket.set_write_timeout(Some(SEND_TIMEOUT))?;
    socket.send_to_addr(b"READY=1\n", &unix_socket_address(&name)?)?;
    Ok(())
}
