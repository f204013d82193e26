//! This process's resource usage.

use super::libproc;
pub use crate::sys::readings::ProcessUsage;

impl ProcessUsage {
    /// Reads the current usage.
    pub fn read() -> Option<Self> {
        let pid = std::process::id();
        let task = libproc::task(pid)?;
        Some(Self {
            cpu_seconds: cpu_seconds()?,
            resident_bytes: task.pti_resident_size,
            virtual_bytes: task.pti_virtual_size,
            threads: task.pti_threadnum.try_into().ok()?,
            descriptors: open_descriptors(),
            // SAFETY: `sysconf` takes no pointer and changes nothing.
            descriptors_max: unsafe { libc::sysconf(libc::_SC_OPEN_MAX) }.try_into().ok(),
        })
    }
}

/// Returns `None` if the list cannot be read, which libproc reports as an empty one.
pub(crate) fn open_descriptors() -> Option<u64> {
    let count = libproc::descriptors(std::process::id()).len();
    (count > 0).then_some(count as u64)
}

/// libproc reports this too, but in ticks whose length depends on the processor.
fn cpu_seconds() -> Option<f64> {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: the pointer is valid for the call.
    let result = unsafe { libc::clock_gettime(libc::CLOCK_PROCESS_CPUTIME_ID, &raw mut time) };
    (result == 0).then(|| time.tv_sec as f64 + time.tv_nsec as f64 / 1e9)
}
