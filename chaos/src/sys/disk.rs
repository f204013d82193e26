//! A small disk that only chosen processes see: a tmpfs in its own mount namespace. It disappears with them.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use super::process::spawn_detached;

/// The size of a node's small disk in experiments.
pub(crate) const DISK_BYTES: u64 = 64 << 20;

/// Returns a command that runs `program` with a small disk at `folder`. The program keeps the command's process id.
pub fn with_small_disk(program: &Path, folder: &Path, bytes: u64) -> Command {
    let mut command = Command::new("unshare");
    if !is_root() {
        command.arg("--map-root-user");
    }
    let script = format!(r#"mkdir -p "$0" && mount -t tmpfs -o size={bytes},mode=700 tmpfs "$0" && exec "$@""#);
    command.args(["--mount", "--", "sh", "-c", &script]).arg(folder).arg(program);
    command
}

/// A small disk that outlasts the processes which use it, so that a node can restart.
pub(crate) struct SharedDisk {
    /// Keeps the namespace until its input is closed, which also happens if this process is killed.
    holder: Child,
    /// The disk as this process reaches it.
    pub(crate) root: PathBuf,
}

impl SharedDisk {
    /// `folder` must exist.
    pub(crate) fn mount(folder: &Path, bytes: u64) -> io::Result<Self> {
        let folder = folder.canonicalize()?;
        let mut command = with_small_disk(Path::new("sh"), &folder, bytes);
        command.args(["-c", "echo && exec cat"]);
        let mut holder = spawn_detached(command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()))?;
        let is_mounted = holder.stdout.as_mut().is_some_and(|output| output.read_exact(&mut [0]).is_ok());
        if !is_mounted {
            let output = holder.wait_with_output()?;
            return Err(io::Error::other(String::from_utf8_lossy(&output.stderr).trim()));
        }
        let root = format!("/proc/{}/root{}", holder.id(), folder.display()).into();
        Ok(Self { holder, root })
    }

    /// Returns a command that runs `program` in `folder`, with the disk. The program keeps the command's process id.
    pub(crate) fn command(&self, program: &Path, folder: &Path) -> Command {
        let mut command = Command::new("nsenter");
        command.args(["--mount", "--target", &self.holder.id().to_string()]);
        if !is_root() {
            command.args(["--user", "--preserve-credentials"]);
        }
        // `nsenter --wd` would open the folder outside the namespace, where the disk is not mounted.
        command.args(["--", "sh", "-c", r#"cd "$0" && exec "$@""#]).arg(folder).arg(program);
        command
    }
}

impl Drop for SharedDisk {
    fn drop(&mut self) {
        // Waiting closes the holder's input.
        let _ = self.holder.wait();
    }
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

fn is_root() -> bool {
    // SAFETY: takes no arguments and cannot fail.
    unsafe { libc::geteuid() == 0 }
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
