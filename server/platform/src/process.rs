//! This process, its threads and its child processes: limits, priority, usage and exit.

use std::io;
use std::mem::MaybeUninit;
use std::process::Command;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::os;
use crate::usage::ProcessUsage;

/// The limit on open files. `None` if there is none.
pub fn open_file_limit() -> Option<u64> {
    getrlimit(Resource::Nofile).current
}

/// Raises the limit on open files as far as the system allows, as every Go program does.
pub fn raise_open_file_limit() {
    let raised = highest(getrlimit(Resource::Nofile), os::max_open_files());
    if let Err(error) = setrlimit(Resource::Nofile, raised) {
        tracing::debug!(%error, "could not raise the limit on open files");
    }
}

/// Sets the soft limit to the lower of the hard limit and the system's own. `None` stands for no
/// limit.
fn highest(limit: Rlimit, of_system: Option<u64>) -> Rlimit {
    Rlimit {
        current: limit.maximum.into_iter().chain(of_system).min(),
        maximum: limit.maximum,
    }
}

/// Lowers the priority of the calling thread, for work that is not urgent. This cannot be undone,
/// and threads that it starts later may inherit it, so call it only on threads that are started for
/// one task. They must not hold locks for which other threads wait.
pub fn lower_priority() {
    if let Err(error) = os::lower_priority() {
        tracing::debug!(%error, "could not lower a thread's priority");
    }
}

/// The system's id of the calling thread.
pub fn thread_id() -> u32 {
    thread_local!(static ID: u32 = os::thread_id());
    ID.with(|id| *id)
}

/// Whether a thread of this process uses a CPU or waits for one. False if that is unknown.
pub fn is_runnable(thread: u32) -> bool {
    os::is_runnable(thread)
}

/// How often the calling thread has waited for a page of a memory map to come from the disk. On
/// macOS it counts all threads of the process.
pub fn major_faults() -> u64 {
    let mut usage = MaybeUninit::<libc::rusage>::zeroed();
    // SAFETY: `usage` is valid for writing. It holds only integers, so it is valid even if the call
    // fails.
    let usage = unsafe {
        libc::getrusage(os::FAULTS_OF, usage.as_mut_ptr());
        usage.assume_init()
    };
    usage.ru_majflt.unsigned_abs()
}

/// Reads what this process uses.
///
/// # Errors
/// The operating system does not provide the figures, as on Linux without `/proc`.
pub fn process_usage() -> io::Result<ProcessUsage> {
    os::process_usage()
}

/// Makes the kernel send SIGTERM to the child process when the thread that spawned it exits. Does
/// nothing on macOS, which has no such feature.
pub fn stop_with_this_thread(command: &mut Command) {
    os::stop_with_this_thread(command);
}

/// Exits without running exit handlers or destructors, which is required while other threads may
/// use TLS. Once the destructor of AWS-LC has run, a thread that needs its first random number
/// aborts the process.
pub fn exit_immediately(code: u8) -> ! {
    // SAFETY: `_exit` has no preconditions.
    unsafe { libc::_exit(code.into()) }
}

#[cfg(test)]
mod tests {
    use std::time::UNIX_EPOCH;

    use super::*;

    #[test]
    fn the_limit_on_open_files_rises_to_the_lower_of_two_limits() {
        for (maximum, of_system, expected) in [
            (Some(4096), None, Some(4096)),
            (None, Some(10_240), Some(10_240)),
            (Some(4096), Some(10_240), Some(4096)),
            (Some(65_536), Some(10_240), Some(10_240)),
            (None, None, None),
        ] {
            let current = Some(256);
            let raised = highest(Rlimit { current, maximum }, of_system);
            assert_eq!((raised.current, raised.maximum), (expected, maximum));
        }
    }

    #[test]
    fn the_usage_is_that_of_a_running_process() {
        let usage = process_usage().expect("the system tells");
        let age_secs = UNIX_EPOCH.elapsed().expect("later").as_secs_f64() - usage.start_secs;
        assert!(age_secs.abs() < 86_400.0, "{usage:?}");
        assert!(usage.resident_bytes > 100_000, "{usage:?}");
        assert!(usage.virtual_bytes > usage.resident_bytes, "{usage:?}");
        assert!(usage.open_files >= 3, "{usage:?}");
    }
}
