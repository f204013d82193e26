//! Starts `weft` in a folder of its own, for [`Server`](crate::server::Server) and for the nodes of a
//! [`Cluster`](crate::cluster::Cluster).

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::tools;

/// How often a start is tried if another process takes one of its ports.
const ATTEMPTS: usize = 5;

/// Where and how a node runs.
#[derive(Clone, Debug, Default)]
pub(crate) struct Launcher {
    /// The working folder, which holds `weft.yml` and `data`.
    pub(crate) folder: PathBuf,
    /// Another release than the one under test.
    pub(crate) program: Option<PathBuf>,
    /// Puts the data folder on a private tmpfs of this size.
    pub(crate) disk_megabytes: Option<u32>,
    /// A hard limit of open files.
    pub(crate) open_files: Option<u32>,
    /// Later ones win.
    pub(crate) variables: Vec<(String, String)>,
}

impl Launcher {
    pub(crate) fn new(folder: &Path) -> Self {
        Self { folder: folder.to_owned(), ..Self::default() }
    }

    pub(crate) fn data(&self) -> PathBuf {
        self.folder.join("data")
    }

    pub(crate) fn set_variable(&mut self, name: &str, value: &str) {
        self.variables.push((name.to_owned(), value.to_owned()));
    }

    /// Writes `weft.yml`, and returns a command without arguments.
    pub(crate) fn command(&self, configuration: &str) -> Command {
        std::fs::write(self.folder.join("weft.yml"), configuration).expect("write the configuration");
        let program = self.program.clone().unwrap_or_else(tools::weft);
        let mut command = match self.disk_megabytes {
            Some(megabytes) => weft_chaos::with_small_disk(&program, &self.data(), u64::from(megabytes) << 20),
            None => Command::new(program),
        };
        if let Some(limit) = self.open_files {
            let mut limited = Command::new("prlimit");
            limited.arg(format!("--nofile={limit}:{limit}")).arg(command.get_program()).args(command.get_args());
            command = limited;
        }
        command.envs(self.variables.iter().cloned()).env("WEFT_DATADIR", self.data()).current_dir(&self.folder);
        // The node remembers its data folder there, which would otherwise be the user's home.
        command.env("XDG_STATE_HOME", &self.folder);
        command
    }

    /// A header line with the token from the data folder, which works regardless of the configured users.
    pub(crate) fn authorization(&self) -> std::io::Result<String> {
        let token = std::fs::read_to_string(self.data().join("api.token"))?;
        Ok(format!("Authorization: Bearer {}\r\n", token.trim()))
    }
}

/// Repeats a start only if another process took one of its ports. `start` returns the log of a node that has exited.
pub(crate) fn with_free_ports<T>(mut start: impl FnMut() -> Result<T, String>) -> T {
    for _ in 0..ATTEMPTS {
        match start() {
            Ok(started) => return started,
            Err(log) => {
                assert!(log.contains("taken") || log.contains("in use"), "a node did not start; it said:\n{log}");
            }
        }
    }
    panic!("no port stays free");
}
