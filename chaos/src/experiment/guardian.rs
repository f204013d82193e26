//! The guardian: a second process that cleans up after the tool, however the tool exits.
//!
//! Before making a change that would not revert by itself, the tool sends the guardian an undo action through a pipe,
//! and cancels it after reverting the change. The kernel closes the pipe even after `kill -9`; the guardian then runs
//! the remaining actions.

use std::collections::BTreeMap;
use std::io::{self, Write as _};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::Result;
use super::target::{ApiClient, execute};
use crate::access::AccessArgs;
use crate::sys::process::{self, Signal};

/// Attempts per undo action. A fault request may still be in flight when the tool dies, and a paused node does not
/// respond until it is resumed.
const ATTEMPTS: u32 = 4;
const ATTEMPT_PAUSE: Duration = Duration::from_millis(200);

/// A cleanup action.
#[derive(Debug, Deserialize, Serialize)]
pub(super) enum Undo {
    /// Runs a program with its arguments.
    Execute(Vec<String>),
    /// Ends a node's leases that have this seed. Lease ids are not used because they are reused after a node restart.
    Lift {
        api: String,
        seed: u64,
    },
    Post {
        api: String,
        route: String,
    },
    /// Removes the configured paths whose names contain `prefix`.
    RemovePaths {
        api: String,
        prefix: String,
    },
    /// Kills a process. Runs after the actions above, which may still need it.
    Kill(u32),
    /// Removes a folder. Runs last.
    RemoveFolder(PathBuf),
    /// Removes a file if it exists. Runs last.
    RemoveFile(PathBuf),
}

#[derive(Deserialize, Serialize)]
enum GuardianMessage {
    Access(AccessArgs),
    Hold(u64, Undo),
    Forget(u64),
}

/// The tool's end of the pipe. Clones share one guardian; dropping the last clone waits for its cleanup to finish.
#[derive(Clone)]
pub(super) struct Guardian(Arc<Mutex<GuardianProcess>>);

struct GuardianProcess {
    child: Child,
    last: u64,
}

/// A pending undo action, which the guardian runs unless it is released.
pub(super) struct Held(Guardian, u64);

impl Guardian {
    pub(super) fn start(access: &AccessArgs) -> Result<Self> {
        let mut command = Command::new(process::own_program());
        command.arg("guardian").stdin(Stdio::piped()).stdout(Stdio::null());
        let child =
            process::spawn_detached(&mut command).map_err(|error| format!("cannot start the guardian: {error}"))?;
        let mut process = GuardianProcess { child, last: 0 };
        process.send_message(&GuardianMessage::Access(access.clone()))?;
        Ok(Self(Arc::new(Mutex::new(process))))
    }

    /// Registers an undo action. Fails if the guardian has exited, in which case no further fault may be injected.
    pub(super) fn hold(&self, undo: Undo) -> Result<Held> {
        let mut process = self.0.lock();
        process.last += 1;
        let number = process.last;
        process.send_message(&GuardianMessage::Hold(number, undo))?;
        Ok(Held(self.clone(), number))
    }
}

impl Held {
    /// Cancels the undo action, because the change has already been reverted.
    pub(super) fn release(self) {
        // If the guardian has exited, it will not run the action anyway.
        let _ = self.0.0.lock().send_message(&GuardianMessage::Forget(self.1));
    }
}

impl GuardianProcess {
    fn send_message(&mut self, message: &GuardianMessage) -> Result<()> {
        let line = serde_json::to_string(message).map_err(|error| error.to_string())? + "\n";
        let written = self.child.stdin.as_mut().and_then(|pipe| pipe.write_all(line.as_bytes()).ok());
        written.ok_or_else(|| "the guardian process has exited".into())
    }
}

impl Drop for GuardianProcess {
    fn drop(&mut self) {
        // This closes the pipe first.
        let _ = self.child.wait();
    }
}

/// Entry point of the guardian process.
pub(crate) fn main() {
    // Survive `pkill weft-chaos`, which is aimed at the tool.
    process::catch_interrupts();
    let (mut access, mut held) = (AccessArgs::default(), BTreeMap::new());
    for message in io::stdin().lines().map_while(|line| serde_json::from_str(&line.ok()?).ok()) {
        match message {
            GuardianMessage::Access(given) => access = given,
            GuardianMessage::Hold(number, undo) => drop(held.insert(number, undo)),
            GuardianMessage::Forget(number) => drop(held.remove(&number)),
        }
    }
    for phase in 0..=2 {
        thread::scope(|scope| {
            for undo in held.values().filter(|undo| undo.phase() == phase) {
                scope.spawn(|| undo.apply_with_retries(&access));
            }
        });
    }
}

impl Undo {
    const fn phase(&self) -> u8 {
        match self {
            Self::Kill(_) => 1,
            Self::RemoveFolder(_) | Self::RemoveFile(_) => 2,
            _ => 0,
        }
    }

    fn apply_with_retries(&self, access: &AccessArgs) {
        for attempt in 1..=ATTEMPTS {
            match self.apply(access) {
                Ok(()) => return,
                Err(error) if attempt == ATTEMPTS => {
                    drop(writeln!(io::stderr(), "weft-chaos: cannot clean up: {error}"));
                }
                Err(_) => thread::sleep(ATTEMPT_PAUSE),
            }
        }
    }

    fn apply(&self, access: &AccessArgs) -> Result<()> {
        match self {
            Self::Execute(words) => execute(words).map(drop),
            Self::Lift { api, seed } => ApiClient::new(api, access)?.lift(*seed).map(drop),
            Self::Post { api, route } => ApiClient::new(api, access)?.send("POST", route, &Value::Null).map(drop),
            Self::RemovePaths { api, prefix } => ApiClient::new(api, access)?.remove_paths(prefix),
            Self::Kill(pid) => {
                process::signal(*pid, Signal::Kill);
                Ok(())
            }
            Self::RemoveFolder(folder) => {
                std::fs::remove_dir_all(folder).map_err(|error| format!("{}: {error}", folder.display()))
            }
            Self::RemoveFile(file) => match std::fs::remove_file(file) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => Err(format!("{}: {error}", file.display())),
                _ => Ok(()),
            },
        }
    }
}
