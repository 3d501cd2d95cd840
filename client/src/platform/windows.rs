//! The client's system calls on Windows.

use std::io;
use std::os::windows::io::{AsRawSocket as _, RawSocket};
use std::path::Path;
use std::time::Duration;

use tokio::net::TcpStream;
use windows_sys::Win32::System::Performance::{QueryPerformanceCounter, QueryPerformanceFrequency};
use windows_sys::Win32::System::SystemInformation::{
    ComputerNamePhysicalDnsHostname, GetComputerNameExW,
};

/// Why endpoints cannot be Unix sockets here. `None` if they can.
pub const NO_UNIX_SOCKETS: Option<&str> =
    Some("Unix sockets are not supported on Windows; use http:// or https://");

/// Reads a clock that continues while the machine is suspended and cannot be set. The performance
/// counter includes standby and hibernation.
pub fn time_with_suspend() -> Duration {
    let (mut ticks, mut per_sec) = (0, 0);
    // SAFETY: each call writes one number. Neither can fail.
    unsafe {
        QueryPerformanceCounter(&mut ticks);
        QueryPerformanceFrequency(&mut per_sec);
    }
    let (ticks, per_sec) = (ticks.unsigned_abs(), per_sec.unsigned_abs());
    let nanos = u128::from(ticks % per_sec) * 1_000_000_000 / u128::from(per_sec);
    Duration::new(ticks / per_sec, nanos as u32)
}

/// The name of this machine. Empty if Windows does not report it.
pub fn host_name() -> String {
    // A name in DNS has at most 255 characters.
    let mut name = [0; 256];
    let mut len = name.len() as u32;
    // SAFETY: `name` has room for `len` characters.
    match unsafe {
        GetComputerNameExW(ComputerNamePhysicalDnsHostname, name.as_mut_ptr(), &mut len)
    } {
        0 => String::new(),
        _ => String::from_utf16_lossy(&name[..len as usize]),
    }
}

/// Whether a lookup failed because the name has no address.
pub fn is_unknown_name(error: &io::Error) -> bool {
    const WSAHOST_NOT_FOUND: i32 = 11001;
    const WSANO_DATA: i32 = 11004;
    matches!(error.raw_os_error(), Some(WSAHOST_NOT_FOUND | WSANO_DATA))
}

/// Always fails: see [`NO_UNIX_SOCKETS`].
pub async fn connect_unix(_path: &Path) -> io::Result<TcpStream> {
    Err(io::ErrorKind::Unsupported.into())
}

/// The number by which the system knows a socket.
pub type Descriptor = RawSocket;

pub fn descriptor(socket: &TcpStream) -> Descriptor {
    socket.as_raw_socket()
}

/// Always `None`: Windows does not report the length of a socket's send queue.
pub fn unacknowledged_bytes(_socket: Descriptor) -> Option<u64> {
    None
}

/// On Unix, marks a socket that a forked child must close. Windows has no `fork`.
#[derive(Debug)]
pub struct RegisteredDescriptor(());

impl RegisteredDescriptor {
    /// Does nothing.
    pub fn new<S>(_socket: &S) -> RegisteredDescriptor {
        RegisteredDescriptor(())
    }
}
