//! Measurements that each platform reports in the same form.

/// The file system that contains a directory.
#[derive(Clone, Copy, Debug)]
pub struct Volume {
    /// Bytes that an unprivileged user can still write.
    pub free_bytes: u64,
    /// The size of the file system.
    pub total_bytes: u64,
    /// Whether it is a tmpfs, which is lost on reboot.
    pub is_in_memory: bool,
    /// Whether it is mounted over NFS or SMB.
    pub is_on_network: bool,
}

/// The standard process metrics that Prometheus clients report.
#[derive(Clone, Copy, Debug)]
pub struct ProcessUsage {
    /// User and system time.
    pub cpu_seconds: f64,
    /// Resident set size.
    pub resident_bytes: u64,
    /// Virtual memory size.
    pub virtual_bytes: u64,
    /// Number of threads.
    pub threads: u64,
    /// Number of open descriptors, or `None` if no descriptor is free for counting them.
    pub descriptors: Option<u64>,
    /// The soft limit on open descriptors.
    pub descriptors_max: Option<u64>,
}
