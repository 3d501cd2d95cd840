//! Lower priority for threads whose work is not urgent: copies, snapshots and hashes.

/// With this value, the thread gets about a tenth of a normal thread's CPU time when all cores are busy, and a whole core
/// otherwise.
#[cfg(target_os = "linux")]
const NICE: i32 = 10;

/// Lowers the priority of the calling thread, and of threads that it starts later. This cannot be undone, so call it only on
/// threads that are started for one task. They must not hold locks for which other threads wait.
pub fn lower_priority() {
    // On other systems, the priority belongs to the whole process.
    #[cfg(target_os = "linux")]
    if let Err(error) = rustix::process::setpriority_process(None, NICE) {
        tracing::debug!(%error, "could not lower a thread's priority");
    }
}
