//! The calls of macOS 11 and later. The comments name the pages of Apple's manual that they follow.

use std::ffi::{OsStr, c_int};
use std::fs::File;
use std::io;
use std::mem::MaybeUninit;
use std::os::fd::AsRawFd as _;
use std::os::unix::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::ptr;
use std::time::Duration;

use rustix::fs::{fcntl_fullfsync, fcntl_rdadvise};
use rustix::io::{Errno, retry_on_intr};

pub use crate::portable::drop_cached_pages;
use crate::portable::{self, read_clock};
use crate::usage::ProcessUsage;

/// Like fsync(2), such a write only hands the data to the drive, which may keep it in its cache.
pub const SYNCHRONOUS_WRITES_ARE_DURABLE: bool = false;
/// `F_NOCACHE` of fcntl(2) still returns the pages that are cached, so there is no such flag.
pub const UNCACHED: i32 = 0;

/// The limit on open files that setrlimit(2) always accepts.
const OPEN_MAX: u64 = 10_240;

/// clock_gettime(3). `CLOCK_MONOTONIC` also counts a suspend, but its rate is adjusted, so it
/// drifts from [`time_awake`].
pub fn time_since_boot() -> Duration {
    read_clock(libc::CLOCK_MONOTONIC_RAW)
}

pub fn time_awake() -> Duration {
    read_clock(libc::CLOCK_UPTIME_RAW)
}

pub fn sync_data(file: &File) -> io::Result<()> {
    sync_all(file)
}

/// fcntl(2): only `F_FULLFSYNC` flushes the drive's cache. There is no fallback to `fsync` for a
/// file system that lacks it, because a power cut would then lose acknowledged writes.
pub fn sync_all(file: &File) -> io::Result<()> {
    retry_on_intr(|| fcntl_fullfsync(file)).map_err(|error| match is_unsupported(error) {
        true => io::Error::new(
            io::ErrorKind::Unsupported,
            "the file system cannot flush the drive's cache (F_FULLFSYNC); use a local disk",
        ),
        false => error.into(),
    })
}

pub fn reserve(file: &File, size_bytes: u64) -> io::Result<()> {
    portable::reserve(file, size_bytes, preallocate)
}

pub fn allocate(file: &File, size_bytes: u64) -> io::Result<()> {
    portable::allocate(file, size_bytes, preallocate)
}

/// fcntl(2): adds `more_bytes` after the file's last block, all of them or none. Closing the file
/// frees what lies beyond its length.
fn preallocate(file: &File, more_bytes: u64) -> io::Result<()> {
    let mut request = libc::fstore_t {
        fst_flags: libc::F_ALLOCATEALL,
        fst_posmode: libc::F_PEOFPOSMODE,
        fst_offset: 0,
        fst_length: more_bytes.try_into().map_err(|_| Errno::FBIG)?,
        fst_bytesalloc: 0,
    };
    // SAFETY: the descriptor is open, and this command takes a pointer to an `fstore_t`.
    if unsafe { libc::fcntl(file.as_raw_fd(), libc::F_PREALLOCATE, &raw mut request) } != -1 {
        return Ok(());
    }
    let error = io::Error::last_os_error();
    match Errno::from_io_error(&error).is_some_and(is_unsupported) {
        true => Err(io::Error::new(io::ErrorKind::Unsupported, error)),
        false => Err(error),
    }
}

/// Whether a file system does not know a command of `fcntl`. Each responds in its own way.
fn is_unsupported(error: Errno) -> bool {
    [Errno::NOTSUP, Errno::OPNOTSUPP, Errno::NOTTY, Errno::INVAL].contains(&error)
}

/// fcntl(2): `F_RDADVISE` reads asynchronously, and copies nothing to the caller.
pub fn read_ahead(file: &File, offset: u64, size_bytes: u64) -> io::Result<()> {
    Ok(fcntl_rdadvise(file, offset, size_bytes)?)
}

/// APFS has no such switch.
pub fn overwrite_in_place(_: &Path) {}

/// macOS has no containers.
pub fn memory_limit_bytes() -> Option<u64> {
    None
}

/// The hard limit is usually "unlimited", but the kernel enforces this one.
pub fn max_open_files() -> Option<u64> {
    let mut files: c_int = 0;
    let mut size_bytes = size_of::<c_int>();
    // SAFETY: the name ends with a zero, `size_bytes` is the size of `files`, and no new value is
    // passed.
    let status = unsafe {
        let (name, value) = (c"kern.maxfilesperproc".as_ptr(), (&raw mut files).cast());
        libc::sysctlbyname(name, value, &raw mut size_bytes, ptr::null_mut(), 0)
    };
    let files = u64::try_from(files).ok().filter(|_| status == 0);
    Some(files.unwrap_or(OPEN_MAX))
}

/// The nice value belongs to the whole process, so the thread gets a lower class of service. The
/// class "background" would throttle its reads and writes too much.
pub fn lower_priority() -> io::Result<()> {
    // SAFETY: the call takes no pointer and changes only the calling thread.
    match unsafe { libc::pthread_set_qos_class_self_np(libc::qos_class_t::QOS_CLASS_UTILITY, 0) } {
        0 => Ok(()),
        error => Err(io::Error::from_raw_os_error(error)),
    }
}

pub fn thread_id() -> u32 {
    // SAFETY: the calling thread is a valid thread.
    unsafe { libc::pthread_mach_thread_np(libc::pthread_self()) }
}

pub fn is_runnable(thread: u32) -> bool {
    let mut about = MaybeUninit::<libc::thread_basic_info>::zeroed();
    let mut count = libc::THREAD_BASIC_INFO_COUNT;
    let flavor = libc::THREAD_BASIC_INFO.unsigned_abs();
    // SAFETY: the buffer holds `count` integers. They stay zero if the thread has exited.
    let about = unsafe {
        libc::thread_info(thread, flavor, about.as_mut_ptr().cast(), &raw mut count);
        about.assume_init()
    };
    about.run_state == libc::TH_STATE_RUNNING
}

/// getrusage(2) does not tell threads apart.
pub const FAULTS_OF: c_int = libc::RUSAGE_SELF;

pub fn process_usage() -> io::Result<ProcessUsage> {
    const SIZE_BYTES: c_int = size_of::<libc::proc_taskallinfo>() as c_int;
    let mut about = MaybeUninit::<libc::proc_taskallinfo>::zeroed();
    // SAFETY: the buffer has `SIZE_BYTES`, and the structure holds only integers, for which zeros
    // are valid.
    let about = unsafe {
        let (pid, buffer) = (libc::getpid(), about.as_mut_ptr().cast());
        if libc::proc_pidinfo(pid, libc::PROC_PIDTASKALLINFO, 0, buffer, SIZE_BYTES) != SIZE_BYTES {
            return Err(io::Error::last_os_error());
        }
        about.assume_init()
    };
    Ok(ProcessUsage {
        // The structure's own CPU times are in ticks whose length depends on the processor.
        cpu_secs: read_clock(libc::CLOCK_PROCESS_CPUTIME_ID).as_secs_f64(),
        start_secs: about.pbsd.pbi_start_tvsec as f64 + about.pbsd.pbi_start_tvusec as f64 / 1e6,
        resident_bytes: about.ptinfo.pti_resident_size,
        virtual_bytes: about.ptinfo.pti_virtual_size,
        open_files: portable::open_files()?,
    })
}

pub fn stop_with_this_thread(_: &mut Command) {}

pub fn unix_socket_address(name: &OsStr) -> io::Result<SocketAddr> {
    SocketAddr::from_pathname(name)
}

/// setsockopt(2) reports a socket that is shut down as an invalid argument.
pub fn is_option_of_reset_socket(error: &io::Error) -> bool {
    Errno::from_io_error(error) == Some(Errno::INVAL)
}
