//! A helper process that ends the node's process groups when the node dies, even by `SIGKILL`.
//!
//! `PR_SET_PDEATHSIG` would only reach direct children, not the processes that a script starts. The reaper is this
//! executable under another name, spawned with the first command. It reads process group ids from a pipe, which closes
//! when the node exits.

use std::collections::BTreeSet;
use std::io::{self, Write as _};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::process::ProcessGroupId;

/// The reaper's `argv[0]`.
const NAME: &str = "hook-reaper";

/// Delay between `SIGINT` and `SIGKILL`. It is short because another node is about to start the same commands.
const GRACE: Duration = Duration::from_secs(1);

static REAPER: Mutex<Reaper> = Mutex::new(Reaper { process: None, groups: BTreeSet::new() });

struct Reaper {
    process: Option<Child>,
    groups: BTreeSet<ProcessGroupId>,
}

/// Does the reaper's work if this process was started as one, and returns whether it was.
pub(super) fn run_if_requested() -> bool {
    if std::env::args_os().next().is_none_or(|name| name != NAME) {
        return false;
    }
    let mut groups = BTreeSet::new();
    for number in io::stdin().lines().map_while(Result::ok).filter_map(|line| line.parse::<i32>().ok()) {
        if number > 0 {
            groups.insert(ProcessGroupId(number));
        } else {
            groups.remove(&ProcessGroupId(number.saturating_neg()));
        }
    }
    groups.retain(|group| group.signal(libc::SIGINT));
    let deadline = Instant::now() + GRACE;
    while !groups.is_empty() && Instant::now() < deadline {
        std::thread::sleep(GRACE / 50);
        groups.retain(|group| group.signal(0));
    }
    for group in groups {
        group.signal(libc::SIGKILL);
    }
    true
}

/// Starts the reaper unless it is already running.
pub(super) fn start() -> io::Result<()> {
    let mut reaper = REAPER.lock();
    if reaper.process.as_mut().is_some_and(|process| matches!(process.try_wait(), Ok(None))) {
        return Ok(());
    }
    // On Linux, this link works even after an upgrade has replaced the file.
    let link = Path::new("/proc/self/exe");
    let mut command = Command::new(if link.exists() { link.to_owned() } else { std::env::current_exe()? });
    command.arg0(NAME).process_group(0).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
    reaper.process = Some(command.spawn()?);
    reaper.groups.iter().for_each(|group| reaper.send(group.0));
    Ok(())
}

/// Registers a group to be terminated when the node dies.
pub(super) fn watch(group: &ProcessGroupId) {
    let mut reaper = REAPER.lock();
    reaper.groups.insert(group.clone());
    reaper.send(group.0);
}

/// Unregisters a group that has exited, because the system may reuse its id.
pub(super) fn forget(group: &ProcessGroupId) {
    let mut reaper = REAPER.lock();
    reaper.groups.remove(group);
    reaper.send(-group.0);
}

impl Reaper {
    fn send(&self, number: i32) {
        if let Some(mut pipe) = self.process.as_ref().and_then(|process| process.stdin.as_ref()) {
            // A single write keeps the line atomic. If the reaper is gone, the next `start` replaces it.
            let _ = pipe.write_all(format!("{number}\n").as_bytes());
        }
    }
}
