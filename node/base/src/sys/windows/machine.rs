//! Queries the host's properties and adjusts the process's timers.

use windows_sys::Win32::Media::timeBeginPeriod;
use windows_sys::Win32::System::SystemInformation::{
    ComputerNamePhysicalDnsHostname, GetComputerNameExW, GlobalMemoryStatusEx, MEMORYSTATUSEX,
};

use super::snapshot::narrow;
pub use crate::sys::fallback::{is_container, is_ephemeral};

/// The limitations of this system, which a node logs at startup.
pub const LIMITATIONS: Option<&str> = Some(
    "on Windows there are no sources on Unix sockets and no reload signal (saving the file reloads it), and one \
     worker receives all datagrams of a UDP port",
);

/// The host name.
pub fn host_name() -> String {
    let mut name = [0; 256];
    let mut length = name.len() as u32;
    // SAFETY: the buffer has the stated length.
    match unsafe { GetComputerNameExW(ComputerNamePhysicalDnsHostname, name.as_mut_ptr(), &raw mut length) } {
        0 => "node".into(),
        _ => narrow(&name),
    }
}

/// Memory of the machine.
pub fn memory_bytes() -> u64 {
    let mut status = MEMORYSTATUSEX { dwLength: size_of::<MEMORYSTATUSEX>() as u32, ..Default::default() };
    // SAFETY: the structure states its own size.
    match unsafe { GlobalMemoryStatusEx(&raw mut status) } {
        0 => 1 << 30,
        _ => status.ullTotalPhys,
    }
}

/// Asks for timers with a resolution of 1 ms. The default of 15.6 ms is too coarse for pacing and for SRT.
pub fn prepare_process() {
    // SAFETY: the call takes only a number. The setting ends with the process.
    unsafe { timeBeginPeriod(1) };
}
