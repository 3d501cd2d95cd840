//! The calls of Linux, with glibc or musl.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io;
use std::num::NonZeroU64;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::SocketAddr;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use rustix::fs::{
    Advice, FallocateFlags, IFlags, fadvise, fallocate, ioctl_getflags, ioctl_setflags,
};
use rustix::io::Errno;
use rustix::param::{clock_ticks_per_second, page_size};
use rustix::process::{
    Signal, getpid, getppid, set_parent_process_death_signal, setpriority_process,
};
use rustix::time::{ClockId, clock_gettime};

pub use crate::cgroup::memory_limit_bytes;
use crate::usage::ProcessUsage;

pub const SYNCHRONOUS_WRITES_ARE_DURABLE: bool = true;
pub const UNCACHED: i32 = libc::O_DIRECT;

/// With this value, a thread gets about a tenth of a normal thread's CPU time when all cores are
/// busy, and a whole core otherwise.
const NICE: i32 = 10;

pub fn time_since_boot() -> Duration {
    read_clock(ClockId::Boottime)
}

pub fn time_awake() -> Duration {
    read_clock(ClockId::Monotonic)
}

fn read_clock(clock: ClockId) -> Duration {
    let now = clock_gettime(clock);
    Duration::new(now.tv_sec.unsigned_abs(), now.tv_nsec as u32)
}

pub fn sync_data(file: &File) -> io::Result<()> {
    file.sync_data()
}

pub fn sync_all(file: &File) -> io::Result<()> {
    file.sync_all()
}

pub fn reserve(file: &File, size_bytes: u64) -> io::Result<()> {
    preallocate(file, FallocateFlags::KEEP_SIZE, size_bytes)
}

pub fn allocate(file: &File, size_bytes: u64) -> io::Result<()> {
    preallocate(file, FallocateFlags::empty(), size_bytes)
}

fn preallocate(file: &File, flags: FallocateFlags, size_bytes: u64) -> io::Result<()> {
    fallocate(file, flags, 0, size_bytes).map_err(|error| match error {
        Errno::OPNOTSUPP | Errno::NOSYS => io::Error::new(io::ErrorKind::Unsupported, error),
        _ => error.into(),
    })
}

pub fn drop_cached_pages(file: &File) -> io::Result<()> {
    Ok(fadvise(file, 0, None, Advice::DontNeed)?)
}

pub fn read_ahead(file: &File, offset: u64, size_bytes: u64) -> io::Result<()> {
    let size_bytes = NonZeroU64::new(size_bytes);
    Ok(fadvise(file, offset, size_bytes, Advice::WillNeed)?)
}

/// The flag is for btrfs. Other file systems refuse it and do not need it.
pub fn overwrite_in_place(dir: &Path) {
    let set = |dir: &File| ioctl_setflags(dir, ioctl_getflags(dir)? | IFlags::NOCOW);
    if let Ok(dir) = File::open(dir) {
        let _ = set(&dir);
    }
}

/// The hard limit is the only one.
pub fn max_open_files() -> Option<u64> {
    None
}

/// On Linux, the nice value belongs to the thread.
pub fn lower_priority() -> io::Result<()> {
    Ok(setpriority_process(None, NICE)?)
}

pub fn thread_id() -> u32 {
    // SAFETY: the call takes no argument and cannot fail. glibc has a wrapper only since 2.30.
    unsafe { libc::syscall(libc::SYS_gettid) as u32 }
}

pub fn is_runnable(thread: u32) -> bool {
    let stat = fs::read_to_string(format!("/proc/self/task/{thread}/stat")).unwrap_or_default();
    stat.rsplit_once(") ")
        .is_some_and(|(_, fields)| fields.starts_with('R'))
}

pub const FAULTS_OF: libc::c_int = libc::RUSAGE_THREAD;

pub fn process_usage() -> io::Result<ProcessUsage> {
    let stat = Stat::parse(&fs::read_to_string("/proc/self/stat")?)?;
    // The directory that is being read is open, too.
    let open_files = fs::read_dir("/proc/self/fd")?.count().saturating_sub(1);
    let secs = |ticks: u64| ticks as f64 / clock_ticks_per_second() as f64;
    Ok(ProcessUsage {
        cpu_secs: secs(stat.cpu_ticks),
        start_secs: boot_time_secs()? + secs(stat.start_ticks),
        resident_bytes: stat.resident_pages * page_size() as u64,
        virtual_bytes: stat.virtual_bytes,
        open_files,
    })
}

/// The numbers of `/proc/self/stat` that the metrics need.
#[derive(Debug, PartialEq)]
struct Stat {
    cpu_ticks: u64,
    start_ticks: u64,
    virtual_bytes: u64,
    resident_pages: u64,
}

impl Stat {
    fn parse(line: &str) -> io::Result<Self> {
        // The program's name, in parentheses, may contain spaces and parentheses. The third field
        // follows it.
        let after_name = line.rsplit_once(") ").map_or("", |(_, fields)| fields);
        let fields: Vec<u64> = after_name
            .split_ascii_whitespace()
            .map(|field| field.parse().unwrap_or(0))
            .collect();
        let field = |number: usize| {
            fields
                .get(number - 3)
                .copied()
                .ok_or(io::ErrorKind::InvalidData)
        };
        Ok(Self {
            cpu_ticks: field(14)? + field(15)?,
            start_ticks: field(22)?,
            virtual_bytes: field(23)?,
            resident_pages: field(24)?,
        })
    }
}

fn boot_time_secs() -> io::Result<f64> {
    let system = fs::read_to_string("/proc/stat")?;
    let boot_time = system
        .lines()
        .find_map(|line| line.strip_prefix("btime "))
        .and_then(|secs| secs.parse().ok());
    boot_time.ok_or_else(|| io::ErrorKind::InvalidData.into())
}

pub fn stop_with_this_thread(command: &mut Command) {
    let parent = getpid();
    let in_child = move || {
        set_parent_process_death_signal(Some(Signal::TERM))?;
        // No signal comes for a parent that has ended already.
        match getppid() == Some(parent) {
            true => Ok(()),
            false => Err(Errno::SRCH.into()),
        }
    };
    // SAFETY: between fork and exec, `in_child` makes two system calls. It allocates nothing and
    // takes no lock.
    unsafe { command.pre_exec(in_child) };
}

pub fn unix_socket_address(name: &OsStr) -> io::Result<SocketAddr> {
    match name.as_encoded_bytes() {
        [b'@', name @ ..] => SocketAddr::from_abstract_name(name),
        _ => SocketAddr::from_pathname(name),
    }
}

/// Linux sets the options of such a socket like those of any other.
pub fn is_option_of_reset_socket(_: &io::Error) -> bool {
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_s_name_may_look_like_fields() {
        let numbers = (3..=30)
            .map(|number| number.to_string())
            .collect::<Vec<_>>()
            .join(" ");
        assert_eq!(
            Stat::parse(&format!("7 (a) R 9 (b) {numbers}\n")).expect("valid"),
            Stat {
                cpu_ticks: 29,
                start_ticks: 22,
                virtual_bytes: 23,
                resident_pages: 24
            }
        );
    }

    #[test]
    fn a_short_line_is_an_error() {
        assert!(Stat::parse("7 (name) R 1 2").is_err());
    }
}
