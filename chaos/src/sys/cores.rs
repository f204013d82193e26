//! The cores on which threads and processes may run.

use std::io;

/// Returns the cores that the calling thread may use.
pub(crate) fn allowed() -> io::Result<Vec<usize>> {
    // SAFETY: a set is an array of integers, and the kernel writes at most its size.
    let (set, result) = unsafe {
        let mut set: libc::cpu_set_t = std::mem::zeroed();
        let result = libc::sched_getaffinity(0, size_of_val(&set), &raw mut set);
        (set, result)
    };
    if result != 0 {
        return Err(io::Error::last_os_error());
    }
    // SAFETY: each number is within the set.
    Ok((0..libc::CPU_SETSIZE as usize).filter(|core| unsafe { libc::CPU_ISSET(*core, &set) }).collect())
}

/// Restricts the calling thread to some of the [`allowed`] cores. The threads and processes that it starts inherit them.
pub(crate) fn restrict_to(cores: &[usize]) -> io::Result<()> {
    // SAFETY: a set is an array of integers, `CPU_SET` checks its bounds, and the kernel only reads it.
    let result = unsafe {
        let mut set: libc::cpu_set_t = std::mem::zeroed();
        cores.iter().for_each(|core| libc::CPU_SET(*core, &mut set));
        libc::sched_setaffinity(0, size_of_val(&set), &raw const set)
    };
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_thread_inherits_the_cores() {
        let first = &allowed().unwrap()[..1];
        restrict_to(first).unwrap();
        assert_eq!(std::thread::spawn(allowed).join().unwrap().unwrap(), first);
    }
}
