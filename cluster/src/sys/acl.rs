//! Windows access control lists, written in the Security Descriptor Definition Language (SDDL).

use std::ffi::{OsStr, c_void};
use std::io;
use std::os::windows::ffi::OsStrExt as _;
use std::os::windows::io::{AsRawHandle as _, FromRawHandle as _, OwnedHandle};
use std::path::Path;
use std::ptr::null_mut;

use windows_sys::Win32::Foundation::LocalFree;
use windows_sys::Win32::Security::Authorization::{
    ConvertSecurityDescriptorToStringSecurityDescriptorW, ConvertSidToStringSidW,
    ConvertStringSecurityDescriptorToSecurityDescriptorW, SDDL_REVISION_1,
};
use windows_sys::Win32::Security::{
    DACL_SECURITY_INFORMATION, GetFileSecurityW, GetTokenInformation, OWNER_SECURITY_INFORMATION,
    PROTECTED_DACL_SECURITY_INFORMATION, SetFileSecurityW, TOKEN_QUERY, TOKEN_USER, TokenUser,
};
use windows_sys::Win32::System::Threading::{GetCurrentProcess, OpenProcessToken};

/// Converts text to a null-terminated UTF-16 string.
pub fn wide(text: impl AsRef<OsStr>) -> Vec<u16> {
    text.as_ref().encode_wide().chain([0]).collect()
}

/// Converts the result of a function that returns zero on failure.
pub fn check(result: i32) -> io::Result<()> {
    if result == 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
}

/// Limits a folder, and what is created in it later, to the account `sid`, administrators and the system.
pub fn restrict(folder: &Path, sid: &str) -> io::Result<()> {
    let text = wide(format!("D:P(A;OICI;FA;;;{sid})(A;OICI;FA;;;BA)(A;OICI;FA;;;SY)"));
    let mut descriptor = LocalMemory(null_mut());
    // SAFETY: both strings are terminated. The first call allocates the descriptor, which outlives the second.
    unsafe {
        let out = &raw mut descriptor.0;
        check(ConvertStringSecurityDescriptorToSecurityDescriptorW(text.as_ptr(), SDDL_REVISION_1, out, null_mut()))?;
        let parts = DACL_SECURITY_INFORMATION | PROTECTED_DACL_SECURITY_INFORMATION;
        check(SetFileSecurityW(wide(folder).as_ptr(), parts, descriptor.0))
    }
}

/// Whether Everyone, Users, Authenticated Users or Interactive Users have any access to a file or folder.
pub fn is_open_to_all(path: &Path) -> bool {
    let allows_all = |entry: &str| {
        entry.starts_with("A;") && [";WD)", ";BU)", ";AU)", ";IU)"].iter().any(|group| entry.ends_with(group))
    };
    // Without any entry, there is no list and so no restriction.
    read(path, DACL_SECURITY_INFORMATION).is_ok_and(|list| !list.contains('(') || list.split('(').any(allows_all))
}

/// Whether a file or folder belongs to the administrators, the system or this user.
pub fn has_trusted_owner(path: &Path) -> bool {
    let Ok(text) = read(path, OWNER_SECURITY_INFORMATION) else { return false };
    // `LA` is the built-in Administrator.
    let owner = text.trim_start_matches("O:");
    matches!(owner, "BA" | "SY" | "LA") || current_user().is_ok_and(|user| user == owner)
}

/// The security identifier of this process's user.
pub fn current_user() -> io::Result<String> {
    // A `TOKEN_USER`, followed by an identifier of at most 68 bytes.
    let (mut token, mut buffer, mut length, mut text) = (null_mut(), [0_u64; 16], 0, LocalMemory(null_mut()));
    // SAFETY: all pointers are valid for their calls, and the buffer has the stated size and enough alignment. Each
    // result is read only after its call has succeeded.
    unsafe {
        check(OpenProcessToken(GetCurrentProcess(), TOKEN_QUERY, &raw mut token))?;
        let (token, size) = (OwnedHandle::from_raw_handle(token), size_of_val(&buffer) as u32);
        check(GetTokenInformation(
            token.as_raw_handle(),
            TokenUser,
            buffer.as_mut_ptr().cast(),
            size,
            &raw mut length,
        ))?;
        let sid = (*buffer.as_ptr().cast::<TOKEN_USER>()).User.Sid;
        check(ConvertSidToStringSidW(sid, (&raw mut text.0).cast()))?;
        Ok(text.read_string())
    }
}

/// Returns a part of a file's security descriptor.
fn read(path: &Path, part: u32) -> io::Result<String> {
    // A list has at most 64 KB.
    let (mut buffer, mut length, mut text) = (vec![0_u64; 9 << 10], 0, LocalMemory(null_mut()));
    let (size, descriptor) = (size_of_val(buffer.as_slice()) as u32, buffer.as_mut_ptr().cast());
    // SAFETY: the path is terminated and the buffer has the stated size. Each result is read only after its call has
    // succeeded.
    unsafe {
        check(GetFileSecurityW(wide(path).as_ptr(), part, descriptor, size, &raw mut length))?;
        let out = (&raw mut text.0).cast();
        check(ConvertSecurityDescriptorToStringSecurityDescriptorW(
            descriptor,
            SDDL_REVISION_1,
            part,
            out,
            null_mut(),
        ))?;
        Ok(text.read_string())
    }
}

/// Memory that a system function has allocated for its caller, or null.
struct LocalMemory(*mut c_void);

impl LocalMemory {
    /// # Safety
    ///
    /// The memory must hold a null-terminated UTF-16 string.
    unsafe fn read_string(&self) -> String {
        // SAFETY: reading stops at the terminator.
        let units = (0..).map(|at| unsafe { *self.0.cast::<u16>().add(at) }).take_while(|unit| *unit != 0);
        String::from_utf16_lossy(&units.collect::<Vec<_>>())
    }
}

impl Drop for LocalMemory {
    fn drop(&mut self) {
        // SAFETY: the pointer is null, or an allocation that this value owns.
        unsafe { LocalFree(self.0) };
    }
}
