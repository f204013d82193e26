//! Queries the host's properties.

use std::path::Path;

/// The limitations of this system, which a node logs at startup.
pub const LIMITATIONS: Option<&str> = None;

/// Memory of the machine, or of the container if that has a smaller limit.
pub(crate) fn memory_bytes() -> u64 {
    let machine = std::fs::read_to_string("/proc/meminfo").ok().and_then(|text| {
        let line = text.lines().find(|line| line.starts_with("MemTotal:"))?;
        line.split_whitespace().nth(1)?.parse::<u64>().ok().map(|kilobytes| kilobytes * 1024)
    });
    let container = std::fs::read_to_string("/sys/fs/cgroup/memory.max").ok().and_then(|text| text.trim().parse().ok());
    machine.unwrap_or(1 << 30).min(container.unwrap_or(u64::MAX))
}

/// Whether this process runs in Docker or Podman.
pub fn is_container() -> bool {
    ["/.dockerenv", "/run/.containerenv"].iter().any(|file| Path::new(file).exists())
}

/// Whether a directory is on the container's root file system rather than a volume, and so is lost with it.
pub fn is_ephemeral(folder: &Path) -> bool {
    use std::os::unix::fs::MetadataExt as _;
    let device = |path: &Path| std::fs::metadata(path).map(|metadata| metadata.dev()).ok();
    is_container() && device(folder).is_some() && device(folder) == device(Path::new("/"))
}

/// Returns `None`, because Linux grants any limit on open files up to the hard one.
pub(crate) const fn open_files_max() -> Option<libc::rlim_t> {
    None
}
