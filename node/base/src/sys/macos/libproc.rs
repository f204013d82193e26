//! Safe wrappers for libproc, which takes the place of `/proc`. Only root can inspect other users' descriptors.

use std::mem::MaybeUninit;
use std::ptr::null_mut;

use libc::{c_char, c_int, proc_bsdshortinfo, proc_fdinfo, proc_taskinfo};

/// The name, group and state of a process.
pub(super) fn summary(pid: u32) -> Option<proc_bsdshortinfo> {
    // SAFETY: the struct consists of integers.
    unsafe { process_info(pid, libc::PROC_PIDT_SHORTBSDINFO) }
}

/// The memory and threads of a process.
pub(super) fn task(pid: u32) -> Option<proc_taskinfo> {
    // SAFETY: the struct consists of integers.
    unsafe { process_info(pid, libc::PROC_PIDTASKINFO) }
}

/// The open descriptors of a process.
pub(super) fn descriptors(pid: u32) -> Vec<proc_fdinfo> {
    let count = |bytes| usize::try_from(bytes).unwrap_or(0) / size_of::<proc_fdinfo>();
    let pid = pid.cast_signed();
    // SAFETY: without a buffer, the call only returns the size that it needs.
    let needed = unsafe { libc::proc_pidinfo(pid, libc::PROC_PIDLISTFDS, 0, null_mut(), 0) };
    // SAFETY: the struct consists of integers.
    let mut list: Vec<proc_fdinfo> = vec![unsafe { std::mem::zeroed() }; count(needed)];
    let size = size_of_val(&list[..]) as c_int;
    // SAFETY: the buffer has the stated size.
    let written = unsafe { libc::proc_pidinfo(pid, libc::PROC_PIDLISTFDS, 0, list.as_mut_ptr().cast(), size) };
    list.truncate(count(written));
    list
}

/// A record of `N` bytes for each descriptor of one type. `libc` lacks the structs of these records.
pub(super) fn descriptor_records<const N: usize>(
    pid: u32,
    kind: c_int,
    flavor: c_int,
) -> impl Iterator<Item = [u8; N]> {
    let matching = descriptors(pid).into_iter().filter(move |it| it.proc_fdtype == kind.cast_unsigned());
    matching.filter_map(move |descriptor| {
        let mut record = [0; N];
        let buffer = record.as_mut_ptr().cast();
        // SAFETY: the buffer has the stated size.
        let written =
            unsafe { libc::proc_pidfdinfo(pid.cast_signed(), descriptor.proc_fd, flavor, buffer, N as c_int) };
        (written == N as c_int).then_some(record)
    })
}

/// Decodes a fixed-size name, which has no terminator if it fills the array.
pub(super) fn text(name: &[c_char]) -> String {
    let bytes: Vec<u8> = name.iter().map(|byte| byte.cast_unsigned()).take_while(|byte| *byte != 0).collect();
    String::from_utf8_lossy(&bytes).into_owned()
}

/// # Safety
/// Every bit pattern must be a valid `T`.
unsafe fn process_info<T>(pid: u32, flavor: c_int) -> Option<T> {
    let mut info = MaybeUninit::<T>::zeroed();
    let size = size_of::<T>() as c_int;
    // SAFETY: the buffer has the stated size, and the caller guarantees that any contents are valid.
    unsafe {
        let written = libc::proc_pidinfo(pid.cast_signed(), flavor, 0, info.as_mut_ptr().cast(), size);
        (written == size).then(|| info.assume_init())
    }
}
