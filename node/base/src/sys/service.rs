//! Weft as a service of systemd or of the Windows service manager.

use std::io;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};

use super::os::service as os;
pub use super::os::service::{
    LOG_HINT, RIGHTS_HINT, ensure_removable, give_to_service, prepare, register, start, state, stop, unregister,
    write_config,
};
use crate::exit::Exit;

/// The service's name.
pub(crate) const NAME: &str = "weft";

/// The locations of the service's files.
#[derive(Debug)]
pub struct ServiceLayout {
    /// The executable.
    pub program: PathBuf,
    /// The configuration file, which need not exist.
    pub config: PathBuf,
    /// The working directory, with the data folder and the recordings.
    pub home: PathBuf,
}

impl ServiceLayout {
    /// The locations on this machine.
    pub fn standard() -> io::Result<Self> {
        os::layout()
    }

    /// The service's data folder.
    pub fn data_folder(&self) -> PathBuf {
        self.home.join("data")
    }
}

/// The service's state according to the service manager.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ServiceState {
    /// The manager does not know the service.
    NotInstalled,
    /// No process is running. Holds the last exit code, if it was a failure.
    Stopped(Option<u32>),
    /// It is starting, or waiting to be restarted.
    Starting,
    /// It is running as this process.
    Running(u32),
    /// It is draining or closing its sessions.
    Stopping,
}

static IS_SERVICE: AtomicBool = AtomicBool::new(false);

/// Runs `node` as the service's process.
pub fn host(node: impl FnOnce() -> Exit) -> io::Result<Exit> {
    os::host(|| {
        IS_SERVICE.store(true, Ordering::Relaxed);
        node()
    })
}

/// Whether this process is the service.
pub fn is_service() -> bool {
    IS_SERVICE.load(Ordering::Relaxed)
}

/// Whether this process has no standard output or error, and must write to the event log instead.
pub fn logs_to_events() -> bool {
    super::event_log::EXISTS && is_service()
}
