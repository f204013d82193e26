//! Starts ffmpeg with pipes, a low priority and almost no environment.

use std::io::ErrorKind;
use std::path::Path;
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::process::{ChildStdin, ChildStdout, Command};
use tokio::time::timeout;

use crate::process::PipedProcess;

/// The beginnings of the variables that ffmpeg needs to find its libraries and a GPU.
const VARIABLES: [&str; 8] = ["PATH", "LD_LIBRARY_PATH", "SYSTEMROOT", "LIBVA_", "CUDA_", "NVIDIA_", "ONEVPL_", "MFX_"];

/// The largest output of a single job.
const RESULT_BYTES_MAX: u64 = 32 << 20;

/// Starts the program. No argument contains white space.
pub(super) fn start(program: &Path, arguments: &str) -> Result<(PipedProcess, ChildStdin, ChildStdout), String> {
    let started = PipedProcess::start("ffmpeg", Command::new(program).args(arguments.split_whitespace()), &VARIABLES);
    let (process, input, output) = started.map_err(|error| match error.kind() {
        ErrorKind::NotFound => {
            format!("`{}` was not found: install ffmpeg 5.1 or later, or set `ffmpegPath`", program.display())
        }
        _ => format!("cannot start `{}`: {error}", program.display()),
    })?;
    process.lower_priority();
    Ok((process, input, output))
}

/// Runs the program on all of its input, and returns its output.
pub(super) async fn complete(
    program: &Path,
    arguments: &str,
    input: &[u8],
    within: Duration,
) -> Result<Vec<u8>, String> {
    let (process, mut stdin, stdout) = start(program, arguments)?;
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
