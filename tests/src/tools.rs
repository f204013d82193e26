//! Locates external programs. A missing program fails the test with its name.

use std::path::{Path, PathBuf};
use std::process::Command;

/// The server under test: `WEFT_BIN`, or else the `weft` built with the running test.
pub fn weft() -> PathBuf {
    std::env::var_os("WEFT_BIN").map_or_else(
        || {
            let built = profile().join("weft");
            assert!(built.is_file(), "{} is missing: build weft-node first (`tests/run` does)", built.display());
            built
        },
        PathBuf::from,
    )
}

/// The `weft-chaos` built with the running test.
pub fn chaos() -> PathBuf {
    let built = profile().join("weft-chaos");
    assert!(built.is_file(), "{} is missing: build weft-chaos first (`tests/run` does)", built.display());
    built
}

/// Cargo's target folder.
pub fn target() -> PathBuf {
    profile().parent().expect("profiles are in the target folder").to_owned()
}

/// The folder of the profile that the running test was built with.
fn profile() -> PathBuf {
    let test = std::env::current_exe().expect("a test knows its own file");
    let build = test.ancestors().find(|folder| folder.ends_with("build"));
    build.and_then(Path::parent).expect("tests are below target/<profile>/build").to_owned()
}

/// Debian's ffmpeg: `WEFT_FFMPEG`, else the one in `PATH`.
pub fn ffmpeg() -> PathBuf {
    named("WEFT_FFMPEG", "ffmpeg", "apt-get install ffmpeg")
}

/// ffprobe: `WEFT_FFPROBE`, else the one in `PATH`.
pub fn ffprobe() -> PathBuf {
    named("WEFT_FFPROBE", "ffprobe", "apt-get install ffmpeg")
}

/// The newest ffmpeg, as `imageio-ffmpeg` ships it: `WEFT_FFMPEG9`.
pub fn ffmpeg9() -> PathBuf {
    let path = std::env::var_os("WEFT_FFMPEG9").map(PathBuf::from);
    path.filter(|path| path.is_file())
        .expect("WEFT_FFMPEG9 names no file: `tests/run` installs imageio-ffmpeg and sets it to its ffmpeg")
}

/// Chromium: `WEFT_CHROMIUM`, else the one in `PATH`.
pub fn chromium() -> PathBuf {
    named("WEFT_CHROMIUM", "chromium", "apt-get install chromium")
}

/// Firefox: `WEFT_FIREFOX`, else the one in `PATH`.
pub fn firefox() -> PathBuf {
    named("WEFT_FIREFOX", "firefox-esr", "apt-get install firefox-esr")
}

/// Node.js.
pub fn node() -> PathBuf {
    named("WEFT_NODE", "node", "apt-get install nodejs npm")
}

/// Python with aiortc: `WEFT_PYTHON`, else the one that `tests/run` makes.
pub fn python() -> PathBuf {
    let found = std::env::var_os("WEFT_PYTHON")
        .map_or_else(|| crate::rust_files::root().join("tests/.venv/bin/python"), PathBuf::from);
    assert!(found.is_file(), "{} is missing: `tests/run` makes it and installs aiortc", found.display());
    found
}

/// coturn, a STUN and TURN server.
pub fn turnserver() -> PathBuf {
    named("WEFT_TURNSERVER", "turnserver", "apt-get install coturn")
}

/// HAProxy, which only ignored tests need.
pub fn haproxy() -> PathBuf {
    named("WEFT_HAPROXY", "haproxy", "apt-get install haproxy")
}

/// An S3-compatible server.
pub fn minio() -> PathBuf {
    named("WEFT_MINIO", "minio", "install micromamba and use tests/run, or conda-forge's minio-server")
}

/// MinIO's client.
pub fn minio_client() -> PathBuf {
    named("WEFT_MINIO_CLIENT", "mc", "install micromamba and use tests/run, or conda-forge's minio-client")
}

/// A proxy for single sign-on.
pub fn oauth2_proxy() -> PathBuf {
    named("WEFT_OAUTH2_PROXY", "oauth2-proxy", "install micromamba and use tests/run, or conda-forge's oauth2-proxy")
}

/// libsrt's relay between SRT, UDP and files.
pub fn srt_live_transmit() -> PathBuf {
    named("WEFT_SRT_LIVE_TRANSMIT", "srt-live-transmit", "apt-get install srt-tools")
}

/// GStreamer's command line.
pub fn gst_launch() -> PathBuf {
    named("WEFT_GST_LAUNCH", "gst-launch-1.0", "apt-get install gstreamer1.0-tools")
}

fn named(variable: &str, name: &str, install: &str) -> PathBuf {
    if let Some(path) = std::env::var_os(variable) {
        return path.into();
    }
    let found = std::env::var_os("PATH")
        .and_then(|path| std::env::split_paths(&path).map(|folder| folder.join(name)).find(|file| file.is_file()));
    found.unwrap_or_else(|| panic!("{name} is missing: {install}"))
}

/// Runs a command and returns its output. Panics if it fails.
pub fn run(command: &mut Command) -> String {
    let output = command.output().unwrap_or_else(|error| panic!("{command:?}: {error}"));
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{command:?}: {}\n{said}", output.status);
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// Mounts an empty disk of a size such as `8m`. The test needs a mount namespace of its own.
pub fn mount_disk(folder: &Path, size: &str) {
    run(Command::new("mount").args(["-t", "tmpfs", "-o", &format!("size={size}"), "disk"]).arg(folder));
}

/// Unmounts a disk, even if a server has files open on it.
pub fn unmount(folder: &Path) {
    run(Command::new("umount").arg("--lazy").arg(folder));
}

/// The commit of release 0.5.0. `tests/run` and `tests/containers/run` name it too.
const LAST_RELEASE: &str = "86859979";

/// The program of the last release, which is built from the repository's history at first use.
pub fn last_release() -> PathBuf {
    let output = Command::new(crate::rust_files::root().join("tests/runner/build-release"))
        .arg(LAST_RELEASE)
        .output()
        .expect("run the script");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).trim().into()
}
