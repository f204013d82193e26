//! Runs `rpicam-vid` for one attempt of a source.

use std::io::{self, ErrorKind};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use tokio::io::AsyncReadExt as _;
use tokio::process::{ChildStdout, Command};
use tokio::task::spawn_blocking;
use weft_media::process::PipedProcess;
use weft_serve::pull::byte_stream::{ByteStream, publish_ts};
use weft_serve::pull::images::ImagePublisher;
use weft_serve::pull::{PullContext, SourceEnd};

use super::arguments::{arguments, is_mjpeg};

const PROGRAM: &str = "rpicam-vid";

/// The beginnings of the variables that the program needs.
const VARIABLES: [&str; 3] = ["PATH", "LD_LIBRARY_PATH", "LIBCAMERA_"];

/// How long the program has to release the camera. A source with new settings waits 500 ms for its predecessor.
const STOP_GRACE: Duration = Duration::from_millis(400);

/// The capacity of a pipe on Linux.
const READ_BYTES: usize = 64 << 10;

/// The program's standard output.
struct CameraOutput {
    pipe: ChildStdout,
    buffer: BytesMut,
}

/// Publishes the camera, and returns the reason it ended. The program has exited by then.
pub(super) async fn run(pull: &PullContext) -> SourceEnd {
    let (process, mut output) = match start(arguments(&pull.config.protocol_keys)).await {
        Ok(started) => started,
        Err(error) if error.kind() == ErrorKind::NotFound => {
            return SourceEnd::Server(format!("`{PROGRAM}` was not found: install the package rpicam-apps"));
        }
        Err(error) => return SourceEnd::Server(format!("cannot start `{PROGRAM}`: {error}")),
    };

    let end = if is_mjpeg(&pull.config.protocol_keys) {
        let Err(end) = ImagePublisher::new(pull).run(&mut output, &[]).await;
        end
    } else {
        publish_ts(pull, &mut output, &[]).await
    };
    if matches!(end, SourceEnd::Closed) {
        return SourceEnd::Server(with_advice(process.failure().await));
    }

    // The program writes its last frames before it exits, and would block on a full pipe.
    let drain = async {
        let _ = tokio::io::copy(&mut output.pipe, &mut tokio::io::sink()).await;
        std::future::pending().await
    };
    let explained = tokio::select! {
        explained = process.stop(STOP_GRACE, format!("{PROGRAM} sends no video")) => explained,
        never = drain => never,
    };
    if matches!(end, SourceEnd::TimedOut(_)) { SourceEnd::Server(explained) } else { end }
}

async fn start(arguments: Vec<String>) -> io::Result<(PipedProcess, CameraOutput)> {
    let start = move || PipedProcess::start(PROGRAM, Command::new(PROGRAM).args(arguments), &VARIABLES);
    let (process, _, pipe) = spawn_blocking(start).await??;
    Ok((process, CameraOutput { pipe, buffer: BytesMut::new() }))
}

/// Adds the remedy if the program refuses the options that every H.264 stream needs.
fn with_advice(failure: String) -> String {
    if failure.contains("codec libav") || failure.contains("unrecognised option") {
        format!("{failure}; install rpicam-apps 1.6 or later, and not its lite build")
    } else {
        failure
    }
}

impl ByteStream for CameraOutput {
    async fn next(&mut self, pull: &PullContext) -> Result<Option<Bytes>, SourceEnd> {
        self.buffer.reserve(READ_BYTES);
        let read = async { self.pipe.read_buf(&mut self.buffer).await.map_err(SourceEnd::Broken) };
        let count = pull.step("no media", read).await?;
        Ok((count > 0).then(|| self.buffer.split().freeze()))
    }
}
