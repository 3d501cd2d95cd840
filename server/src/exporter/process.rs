//! Metrics about the process: `process_*` as in Go's library, and etcd's `os_fd_*`.

use keystead_metrics::Families;
use keystead_platform::{ProcessUsage, process_usage};
use rustix::process::{Resource, getrlimit};

/// Collects the metrics. If the system does not tell what the process uses, they are missing.
pub(super) fn collect(families: &mut Families) {
    match process_usage() {
        Ok(usage) => report(usage, families),
        Err(error) => tracing::debug!(%error, "could not read the process metrics"),
    }
}

fn report(usage: ProcessUsage, families: &mut Families) {
    let open_files = usage.open_files as f64;
    let max_files = limit(Resource::Nofile);
    families.seconds(
        "process_cpu_seconds_total",
        "Total user and system CPU time spent in seconds.",
        usage.cpu_secs,
    );
    for (name, help, value) in [
        (
            "process_open_fds",
            "Number of open file descriptors.",
            open_files,
        ),
        (
            "process_max_fds",
            "Maximum number of open file descriptors.",
            max_files,
        ),
        (
            "os_fd_used",
            "The number of used file descriptors.",
            open_files,
        ),
        ("os_fd_limit", "The file descriptor limit.", max_files),
        (
            "process_resident_memory_bytes",
            "Resident memory size in bytes.",
            usage.resident_bytes as f64,
        ),
        (
            "process_virtual_memory_bytes",
            "Virtual memory size in bytes.",
            usage.virtual_bytes as f64,
        ),
        (
            "process_virtual_memory_max_bytes",
            "Maximum amount of virtual memory available in bytes.",
            limit(Resource::As),
        ),
        (
            "process_start_time_seconds",
            "Start time of the process since unix epoch in seconds.",
            usage.start_secs,
        ),
    ] {
        families.gauge(name, help, value);
    }
}

/// Returns the soft limit. As in Go's library, no limit is the largest number.
fn limit(resource: Resource) -> f64 {
    getrlimit(resource).current.unwrap_or(u64::MAX) as f64
}
