//! Lists the machine's processes and threads, which needs no special rights.

use std::io;
use std::os::windows::io::{AsRawHandle as _, FromRawHandle as _, OwnedHandle};

use windows_sys::Win32::Foundation::{HANDLE, INVALID_HANDLE_VALUE};
use windows_sys::Win32::System::Diagnostics::ToolHelp::{
    CreateToolhelp32Snapshot, PROCESSENTRY32W, Process32FirstW, Process32NextW, TH32CS_SNAPPROCESS, TH32CS_SNAPTHREAD,
    THREADENTRY32, Thread32First, Thread32Next,
};

/// Takes ownership of the result of a function that creates a handle.
///
/// # Safety
///
/// `handle` must signal failure, or be an open handle that nothing else closes.
pub(super) unsafe fn owned(handle: HANDLE) -> io::Result<OwnedHandle> {
    if handle.is_null() || handle == INVALID_HANDLE_VALUE {
        return Err(io::Error::last_os_error());
    }
    // SAFETY: guaranteed by the caller.
    Ok(unsafe { OwnedHandle::from_raw_handle(handle) })
}

/// Converts a UTF-16 buffer up to its terminator.
pub(super) fn narrow(buffer: &[u16]) -> String {
    String::from_utf16_lossy(buffer.split(|unit| *unit == 0).next().unwrap_or_default())
}

/// Finds a process.
pub(super) fn process(pid: u32) -> Option<PROCESSENTRY32W> {
    let entry = PROCESSENTRY32W { dwSize: size_of::<PROCESSENTRY32W>() as u32, ..Default::default() };
    find(TH32CS_SNAPPROCESS, entry, [Process32FirstW, Process32NextW], |entry| entry.th32ProcessID == pid)
}

/// The name of a process's executable, without `.exe`.
pub(super) fn process_name(pid: u32) -> Option<String> {
    Some(narrow(&process(pid)?.szExeFile).trim_end_matches(".exe").to_owned())
}

/// The id of a process's first thread.
pub(super) fn first_thread(pid: u32) -> Option<u32> {
    let entry = THREADENTRY32 { dwSize: size_of::<THREADENTRY32>() as u32, ..Default::default() };
    let found = find(TH32CS_SNAPTHREAD, entry, [Thread32First, Thread32Next], |entry| entry.th32OwnerProcessID == pid);
    found.map(|entry| entry.th32ThreadID)
}

type SnapshotStep<T> = unsafe extern "system" fn(HANDLE, *mut T) -> i32;

fn find<T>(kind: u32, mut entry: T, [first, next]: [SnapshotStep<T>; 2], is_wanted: impl Fn(&T) -> bool) -> Option<T> {
    // SAFETY: the call takes only numbers, and returns a new handle.
    let snapshot = unsafe { owned(CreateToolhelp32Snapshot(kind, 0)) }.ok()?;
    let mut step = first;
    // SAFETY: the handle is open, and the entry states its own size.
    while unsafe { step(snapshot.as_raw_handle(), &raw mut entry) } != 0 {
        if is_wanted(&entry) {
            return Some(entry);
        }
        step = next;
    }
    None
}
