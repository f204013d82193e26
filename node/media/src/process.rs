//! Runs a program that writes media to a pipe, and explains why it has ended.

use std::io;
use std::process::Stdio;
use std::time::Duration;

use tokio::io::AsyncReadExt as _;
use tokio::process::{ChildStderr, ChildStdin, ChildStdout, Command};
use tokio::task::JoinHandle;
use tokio::time::timeout;
use weft_base::sys::process::ProcessGroup;
use weft_base::text::sanitize;
use weft_cluster::task::spawn;

/// How much of the end of its error output is kept.
const ERRORS_BYTES_MAX: usize = 2048;

/// How long a process that has closed its output may take to exit.
const EXIT_TIMEOUT: Duration = Duration::from_secs(1);

/// A running program. Dropping it kills the process, and so does the death of the node.
pub struct PipedProcess {
    name: &'static str,
    group: ProcessGroup,
    errors: JoinHandle<String>,
}

impl PipedProcess {
    /// Starts a command, and blocks until it is loaded. It gets only the variables that begin with one of `variables`,
    /// because others may hold secrets.
    pub fn start(
        name: &'static str,
        command: &mut Command,
        variables: &[&str],
    ) -> io::Result<(Self, ChildStdin, ChildStdout)> {
        let is_needed = |name: &str| variables.iter().any(|start| name.to_ascii_uppercase().starts_with(start));
        command.env_clear().envs(std::env::vars_os().filter(|(name, _)| name.to_str().is_some_and(is_needed)));
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut group = ProcessGroup::spawn(command)?;
        let (input, output, errors) = group.take_pipes().ok_or(io::ErrorKind::BrokenPipe)?;
        Ok((Self { name, group, errors: spawn(error_summary(errors)) }, input, output))
    }

    /// Lets the node go first when processor time is short.
    pub fn lower_priority(&self) {
        // This fails only if it has exited already, which its pipes show.
        let _ = self.group.lower_priority();
    }

    /// Explains why the process has closed a pipe.
    pub async fn failure(mut self) -> String {
        let status = timeout(EXIT_TIMEOUT, self.group.exited()).await;
        let status =
            status.ok().and_then(Result::ok).map_or_else(|| "it closed a pipe".to_owned(), |status| status.to_string());
        drop(self.group);
        with_errors(format!("{} ended ({status})", self.name), self.errors).await
    }

    /// Asks the process to exit, and kills it after `grace`. Returns `cause`, followed by the errors that it has printed.
    pub async fn stop(self, grace: Duration, cause: String) -> String {
        self.group.stop(grace).await;
        with_errors(cause, self.errors).await
    }
}

async fn with_errors(cause: String, errors: JoinHandle<String>) -> String {
    match timeout(EXIT_TIMEOUT, errors).await {
        Ok(Ok(errors)) if !errors.is_empty() => format!("{cause}: {errors}"),
        _ => cause,
    }
}

/// Reads a pipe to its end, and returns its first line and its last three. ffmpeg names the cause first.
async fn error_summary(mut pipe: ChildStderr) -> String {
    let (mut kept, mut chunk) = (Vec::new(), [0; 1024]);
    while let Ok(count @ 1..) = pipe.read(&mut chunk).await {
        kept.extend_from_slice(&chunk[..count]);
        kept.drain(..kept.len().saturating_sub(ERRORS_BYTES_MAX));
    }
    let text = String::from_utf8_lossy(&kept);
    let mut lines: Vec<&str> = text.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
    if lines.len() > 4 {
        lines.drain(1..lines.len() - 3);
    }
    sanitize(&lines.join("; "))
}
