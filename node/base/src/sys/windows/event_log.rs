//! Writes to the Application event log.

use std::io;
use std::ptr::{null, null_mut};
use std::sync::LazyLock;

use tracing::Level;
use weft_cluster::sys::acl::{check, wide};
use windows_sys::Win32::System::EventLog::{
    EVENTLOG_ERROR_TYPE, EVENTLOG_INFORMATION_TYPE, EVENTLOG_WARNING_TYPE, RegisterEventSourceW, ReportEventW,
};
use windows_sys::Win32::System::Registry::{HKEY_LOCAL_MACHINE, REG_EXPAND_SZ, RegSetKeyValueW};

use crate::sys::service::NAME;

/// Whether the system has an event log, which then takes the place of syslog and journald.
pub const EXISTS: bool = true;

const SOURCE_KEY: &str = r"SYSTEM\CurrentControlSet\Services\EventLog\Application\weft";

/// A system file whose messages 1 to 1000 show an event's text unchanged.
const MESSAGE_FILE: &str = r"%SystemRoot%\System32\EventCreate.exe";
const EVENT_ID: u32 = 1;

/// The longest text of an event, in UTF-16 units.
const TEXT_UNITS_MAX: usize = 31_839;

/// The event source's handle, or zero. It is never closed.
static SOURCE: LazyLock<usize> = LazyLock::new(|| {
    // SAFETY: the name is terminated, and a null server means this machine.
    unsafe { RegisterEventSourceW(null(), wide(NAME).as_ptr()) }.expose_provenance()
});

/// Writes one event.
pub fn report(level: Level, text: &str) -> io::Result<()> {
    let kind = match level {
        Level::ERROR => EVENTLOG_ERROR_TYPE,
        Level::WARN => EVENTLOG_WARNING_TYPE,
        _ => EVENTLOG_INFORMATION_TYPE,
    };
    let text: Vec<u16> = text.encode_utf16().take(TEXT_UNITS_MAX).chain([0]).collect();
    let (source, texts) = (std::ptr::with_exposed_provenance_mut(*SOURCE), [text.as_ptr()]);
    // SAFETY: the handle is open or null, which fails. `texts` holds one terminated string, and there is no raw data.
    check(unsafe { ReportEventW(source, kind, 0, EVENT_ID, null_mut(), 1, 0, texts.as_ptr(), null()) })
}

/// Registers the event source, so that viewers can show its events. It outlasts the service, as the events do.
pub(super) fn register_source() -> io::Result<()> {
    let [key, name, file] = [SOURCE_KEY, "EventMessageFile", MESSAGE_FILE].map(wide);
    let (data, bytes) = (file.as_ptr().cast(), size_of_val(file.as_slice()) as u32);
    // SAFETY: the strings are terminated, and the data has the stated size.
    match unsafe { RegSetKeyValueW(HKEY_LOCAL_MACHINE, key.as_ptr(), name.as_ptr(), REG_EXPAND_SZ, data, bytes) } {
        0 => Ok(()),
        code => Err(io::Error::from_raw_os_error(code.cast_signed())),
    }
}
