//! Starts ffmpeg with pipes, a low priority and almost no environment.

use std::io::ErrorKind;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::process::{ChildStderr, ChildStdin, ChildStdout, Command};
use tokio::task::JoinHandle;
use tokio::time::timeout;
use weft_base::sys::process::ProcessGroup;
use weft_base::text::sanitize;
use weft_cluster::task::spawn;

/// The beginnings of the variables that ffmpeg needs to find its libraries and a GPU. Others may hold secrets.
const VARIABLES: [&str; 8] = ["PATH", "LD_LIBRARY_PATH", "SYSTEMROOT", "LIBVA_", "CUDA_", "NVIDIA_", "ONEVPL_", "MFX_"];

/// How much of the end of its error output is kept.
const ERRORS_BYTES_MAX: usize = 2048;

/// How long a process that has closed its output may take to exit.
const EXIT_TIMEOUT: Duration = Duration::from_secs(1);

/// The largest output of a single job.
const RESULT_BYTES_MAX: u64 = 32 << 20;

/// A running ffmpeg. Dropping it kills the process, and so does the death of the node.
pub(super) struct Ffmpeg {
    group: ProcessGroup,
    errors: JoinHandle<String>,
}

impl Ffmpeg {
    /// Starts the program. No argument contains white space.
    pub(super) fn start(program: &Path, arguments: &str) -> Result<(Self, ChildStdin, ChildStdout), String> {
        let is_needed = |name: &str| VARIABLES.iter().any(|start| name.to_ascii_uppercase().starts_with(start));
        let variables = std::env::vars_os().filter(|(name, _)| name.to_str().is_some_and(is_needed));
        let mut command = Command::new(program);
        command.args(arguments.split_whitespace()).env_clear().envs(variables);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut group = ProcessGroup::spawn(&mut command).map_err(|error| match error.kind() {
            ErrorKind::NotFound => {
                format!("`{}` was not found: install ffmpeg 5.1 or later, or set `ffmpegPath`", program.display())
            }
            _ => format!("cannot start `{}`: {error}", program.display()),
        })?;
        // This fails only if it has exited already, which its pipes show.
        let _ = group.lower_priority();
        let (input, output, errors) = group.take_pipes().ok_or("ffmpeg has no pipes")?;
        Ok((Self { group, errors: spawn(error_summary(errors)) }, input, output))
    }

    /// Explains why the process has closed a pipe.
    pub(super) async fn failure(mut self) -> String {
        let status = timeout(EXIT_TIMEOUT, self.group.exited()).await;
        let status =
            status.ok().and_then(Result::ok).map_or_else(|| "it closed a pipe".to_owned(), |status| status.to_string());
        drop(self.group);
        match timeout(EXIT_TIMEOUT, self.errors).await {
            Ok(Ok(errors)) if !errors.is_empty() => format!("ffmpeg ended ({status}): {errors}"),
            _ => format!("ffmpeg ended ({status})"),
        }
    }

    /// Runs the program on all of its input, and returns its output.
    pub(super) async fn complete(
        program: &Path,
        arguments: &str,
        input: &[u8],
        within: Duration,
    ) -> Result<Vec<u8>, String> {
        let (process, mut stdin, stdout) = Self::start(program, arguments)?;
        let (mut stdout, mut output) = (stdout.take(RESULT_BYTES_MAX), Vec::new());
        // A failure to write shows in the output.
        let writing = async move { drop(stdin.write_all(input).await) };
        let both = async { tokio::join!(writing, stdout.read_to_end(&mut output)).1 };
        match timeout(within, both).await {
            Ok(Ok(1..)) => Ok(output),
            Ok(_) => Err(process.failure().await),
            Err(_) => Err(format!("ffmpeg did not finish within {} s", within.as_secs())),
        }
    }
}

/// Reads a pipe to its end, and returns its first line and its last three. Newer versions name the cause first.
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
