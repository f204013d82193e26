//! Lists processes through libproc.

use super::libproc;

/// The ids of all processes.
pub(crate) fn process_ids() -> impl Iterator<Item = u32> {
    // SAFETY: without a buffer, the call only returns the number of processes, plus a margin.
    let capacity = unsafe { libc::proc_listallpids(std::ptr::null_mut(), 0) };
    let mut pids = vec![0_u32; usize::try_from(capacity).unwrap_or(0)];
    let size = size_of_val(&pids[..]) as libc::c_int;
    // SAFETY: the buffer has the stated size. Unused entries stay zero.
    unsafe { libc::proc_listallpids(pids.as_mut_ptr().cast(), size) };
    pids.into_iter().filter(|pid| *pid != 0)
}

/// The group of a process that has not exited.
pub(crate) fn group_of(pid: u32) -> Option<i32> {
    let process = libproc::summary(pid)?;
    (process.pbsi_status != libc::SZOMB).then_some(process.pbsi_pgid.cast_signed())
}
