//! The client's system calls on Linux and macOS.

use std::ffi::CStr;
use std::io;
use std::os::fd::{AsRawFd as _, RawFd};
use std::path::Path;
use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};
use tokio::net::{TcpStream, UnixStream};

/// Why endpoints cannot be Unix sockets here. `None` if they can.
pub const NO_UNIX_SOCKETS: Option<&str> = None;

/// Reads a clock that continues while the machine is suspended and cannot be set.
pub fn time_with_suspend() -> Duration {
    #[cfg(any(target_os = "linux", target_os = "android"))]
    const CLOCK: ClockId = ClockId::Boottime;
    // On macOS the monotonic clock includes the time asleep.
    #[cfg(not(any(target_os = "linux", target_os = "android")))]
    const CLOCK: ClockId = ClockId::Monotonic;
    let now = clock_gettime(CLOCK);
    Duration::new(now.tv_sec.unsigned_abs(), now.tv_nsec as u32)
}

/// The name of this machine.
pub fn host_name() -> String {
    let system = rustix::system::uname();
    system.nodename().to_string_lossy().into_owned()
}

/// Whether a lookup failed because the name has no address. The standard library keeps only the
/// text of the resolver's error.
pub fn is_unknown_name(error: &io::Error) -> bool {
    [libc::EAI_NONAME, libc::EAI_NODATA]
        .into_iter()
        .any(|code| {
            // SAFETY: the function returns a static C string for every code.
            let text = unsafe { CStr::from_ptr(libc::gai_strerror(code)) };
            error.to_string().ends_with(&*text.to_string_lossy())
        })
}

/// Connects to a Unix socket.
pub async fn connect_unix(path: &Path) -> io::Result<UnixStream> {
    UnixStream::connect(path).await
}

/// The number by which the system knows a socket.
pub type Descriptor = RawFd;

pub fn descriptor(socket: &TcpStream) -> Descriptor {
    socket.as_raw_fd()
}

/// How much of what was written to a TCP socket its peer has yet to acknowledge.
pub fn unacknowledged_bytes(socket: Descriptor) -> Option<u64> {
    let mut bytes: libc::c_int = 0;
    // SAFETY: the call writes one `int`.
    #[cfg(not(target_vendor = "apple"))]
    let status = unsafe { libc::ioctl(socket, libc::TIOCOUTQ, &raw mut bytes) };
    // SAFETY: the call writes at most `len` bytes.
    #[cfg(target_vendor = "apple")]
    let status = unsafe {
        let mut len = size_of_val(&bytes) as libc::socklen_t;
        let value = (&raw mut bytes).cast();
        libc::getsockopt(socket, libc::SOL_SOCKET, libc::SO_NWRITE, value, &mut len)
    };
    u64::try_from(bytes).ok().filter(|_| status == 0)
}
