//! A small disk that only one process sees: a tmpfs in its own mount namespace. It disappears with the process.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The size of a node's small disk in experiments.
pub(crate) const DISK_BYTES: u64 = 64 << 20;

/// Returns a command that runs `program` with a small disk at `folder`. The program keeps the command's process id.
pub fn with_small_disk(program: &Path, folder: &Path, bytes: u64) -> Command {
    let mut command = Command::new("unshare");
    // SAFETY: takes no arguments and cannot fail.
    if unsafe { libc::geteuid() } != 0 {
        command.arg("--map-root-user");
    }
    let script = format!(r#"mkdir -p "$0" && mount -t tmpfs -o size={bytes},mode=700 tmpfs "$0" && exec "$@""#);
    command.args(["--mount", "--", "sh", "-c", &script]).arg(folder).arg(program);
    command
}

/// A file that takes all free space of a small disk until it is dropped.
pub(crate) struct Filler {
    file: PathBuf,
    pub(crate) bytes: u64,
}

impl Filler {
    /// Fills the small disk that process `pid` has at `folder`. Refuses any disk that this process sees there too.
    pub(crate) fn create(pid: u32, folder: &Path) -> io::Result<Self> {
        let inside = PathBuf::from(format!("/proc/{pid}/root{}", folder.canonicalize()?.display()));
        if fs::metadata(&inside)?.dev() == fs::metadata(folder)?.dev() {
            return Err(io::Error::other("it is not a private disk"));
        }
        let path = inside.join("filler");
        let mut file = File::create_new(&path)?;
        let mut this = Self { file: path, bytes: 0 };
        match io::copy(&mut io::repeat(0).take(DISK_BYTES + 1), &mut file) {
            Err(error) if error.kind() == ErrorKind::StorageFull => this.bytes = file.metadata()?.len(),
            Err(error) => return Err(error),
            Ok(_) => return Err(io::Error::other("it is larger than expected")),
        }
        Ok(this)
    }
}

impl Drop for Filler {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.file);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shared_disk_is_refused() {
        let error = Filler::create(std::process::id(), &std::env::temp_dir()).err().unwrap();
        assert_eq!(error.to_string(), "it is not a private disk");
    }
}
