//! This process's resource usage.

use weft_cluster::sys::acl::check;
use windows_sys::Win32::Foundation::FILETIME;
use windows_sys::Win32::System::ProcessStatus::{K32GetProcessMemoryInfo, PROCESS_MEMORY_COUNTERS};
use windows_sys::Win32::System::Threading::{GetCurrentProcess, GetProcessHandleCount, GetProcessTimes};

use super::snapshot;
use super::time_zone::ticks;
pub use crate::sys::readings::ProcessUsage;

/// The size of a process's handle table.
const HANDLES_MAX: u64 = 1 << 24;

impl ProcessUsage {
    /// Reads the current usage. As in Prometheus's Go client, handles count as descriptors, and committed memory as
    /// virtual memory.
    pub fn read() -> Option<Self> {
        let [mut created, mut exited, mut system, mut user] = [FILETIME::default(); 4];
        let (mut memory, mut handles) = (PROCESS_MEMORY_COUNTERS::default(), 0);
        // SAFETY: the process's own handle is always valid, and so are the pointers for their calls.
        unsafe {
            let process = GetCurrentProcess();
            check(GetProcessTimes(process, &raw mut created, &raw mut exited, &raw mut system, &raw mut user)).ok()?;
            check(K32GetProcessMemoryInfo(process, &raw mut memory, size_of_val(&memory) as u32)).ok()?;
            check(GetProcessHandleCount(process, &raw mut handles)).ok()?;
        }
        Some(Self {
            cpu_seconds: (ticks(system) + ticks(user)) as f64 / 1e7,
            resident_bytes: memory.WorkingSetSize as u64,
            virtual_bytes: memory.PagefileUsage as u64,
            threads: snapshot::process(std::process::id())?.cntThreads.into(),
            descriptors: Some(handles.into()),
            descriptors_max: Some(HANDLES_MAX),
        })
    }
}
