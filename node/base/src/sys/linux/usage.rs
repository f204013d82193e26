//! This process's resource usage.

use std::fs;

pub use crate::sys::readings::ProcessUsage;

impl ProcessUsage {
    /// Reads the current usage, or returns `None` without procfs.
    pub fn read() -> Option<Self> {
        let stat = fs::read_to_string("/proc/self/stat").ok()?;
        // Numbered as in proc_pid_stat(5). The second field is the program's name, which may hold anything.
        let fields: Vec<&str> = stat.rsplit_once(')')?.1.split_whitespace().collect();
        let field = |number: usize| fields.get(number - 3)?.parse::<u64>().ok();
        // SAFETY: `sysconf` takes no pointer and changes nothing.
        let [ticks, page_bytes, descriptors_max] = [libc::_SC_CLK_TCK, libc::_SC_PAGESIZE, libc::_SC_OPEN_MAX]
            .map(|name| u64::try_from(unsafe { libc::sysconf(name) }).ok());
        Some(Self {
            cpu_seconds: (field(14)? + field(15)?) as f64 / ticks? as f64,
            resident_bytes: field(24)? * page_bytes?,
            virtual_bytes: field(23)?,
            threads: field(20)?,
            descriptors: open_descriptors(),
            descriptors_max,
        })
    }
}

/// Since Linux 6.2, the directory's size is the descriptor count, which avoids listing thousands of entries.
pub(crate) fn open_descriptors() -> Option<u64> {
    match fs::metadata("/proc/self/fd").ok()?.len() {
        0 => Some(fs::read_dir("/proc/self/fd").ok()?.count() as u64),
        count => Some(count),
    }
}
