//! What a process uses of the machine, as every system reports it.

/// What this process uses, for the metrics.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct ProcessUsage {
    /// User and system CPU time.
    pub cpu_secs: f64,
    /// When the process started, since the Unix epoch.
    pub start_secs: f64,
    /// Memory that is in RAM.
    pub resident_bytes: u64,
    /// Address space that is mapped.
    pub virtual_bytes: u64,
    /// Open file descriptors.
    pub open_files: usize,
}
