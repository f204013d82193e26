//! Non-browser WebRTC clients: aiortc and ffmpeg 9's WHIP muxer.

use std::process::Command;

use serde_json::Value;

use crate::process::Process;
use crate::sys::Signal;
use crate::{rust_files, tools, wait};

/// An aiortc publisher or player. Killed on drop.
#[derive(Debug)]
pub struct Aiortc {
    /// The process.
    pub process: Process,
}

impl Aiortc {
    /// Publishes moving bars and a tone to a WHIP endpoint, in these codecs: `h264` or `vp8`; `opus`, `pcmu`, `pcma` or `g722`.
    pub fn publish(whip: &str, video: &str, audio: &str) -> Self {
        Self::start(&["publish", whip, "--video", video, "--audio", audio])
    }

    /// Publishes moving bars to a WHIP endpoint, with an audio track that sends nothing.
    pub fn publish_silent(whip: &str) -> Self {
        Self::start(&["publish", whip, "--video", "h264", "--silent"])
    }

    /// Plays a WHEP endpoint.
    pub fn read(whep: &str) -> Self {
        Self::start(&["read", whep])
    }

    /// Plays a WHEP endpoint and requests an H.264 keyframe every three seconds.
    pub fn read_with_keyframe_requests(whep: &str) -> Self {
        Self::start(&["read", whep, "--wish"])
    }

    /// Waits for `count` keyframe requests to be served, and returns each delay to the first packet in milliseconds.
    pub fn wait_keyframe_requests(&self, count: usize, seconds: u64) -> Vec<f64> {
        let of = |said: &Value| -> Vec<f64> {
            said["wishes"].as_array().into_iter().flatten().filter_map(Value::as_f64).collect()
        };
        of(&self.wait_for("keyframes", seconds, |said| of(said).len() >= count))
    }

    fn start(arguments: &[&str]) -> Self {
        let mut python = Command::new(tools::python());
        python.arg(rust_files::root().join("tests/kit/clients/rtc.py")).args(arguments);
        Self { process: Process::start(format!("aiortc {}", arguments.join(" ")), python) }
    }

    /// Waits for a status report that satisfies `is`.
    pub fn wait_for(&self, what: &str, seconds: u64, is: impl Fn(&Value) -> bool) -> Value {
        let said = std::fmt::from_fn(|f| write!(f, "{what}; aiortc said:\n{}", tail(&self.process.log())));
        wait::until(&said, seconds, || {
            let log = self.process.log();
            log.lines().rev().filter_map(|line| serde_json::from_str(line).ok()).find(&is)
        })
    }

    /// Waits until the client has decoded `frames` non-black frames and audible audio.
    pub fn wait_played(&self, frames: u64, seconds: u64) -> Value {
        self.wait_for("video and audio", seconds, |said| {
            let above = |name: &str, least: f64| said[name].as_f64().is_some_and(|value| value > least);
            said["frames"].as_u64() >= Some(frames)
                && above("sounds", 20.0)
                && above("bright", 30.0)
                && above("loud", 100.0)
        })
    }

    /// Stops the client gracefully, so that it notifies the server.
    pub fn leave(mut self) {
        self.process.signal(Signal::Terminate);
        self.process.wait(10);
    }

    /// Like [`Self::leave`]. Returns the bytes that it has sent and received, by its own statistics.
    pub fn leave_counted(self) -> [u64; 2] {
        self.process.signal(Signal::Terminate);
        let last = self.wait_for("its totals", 20, |said| said["bytesSent"].is_u64());
        ["bytesSent", "bytesReceived"].map(|name| last[name].as_u64().unwrap())
    }
}

/// ffmpeg 9 publishes 25 frames a second of H.264 and Opus to a WHIP endpoint until dropped.
pub fn ffmpeg_whip(whip: &str) -> Process {
    let mut ffmpeg = Command::new(tools::ffmpeg9());
    ffmpeg.args(["-hide_banner", "-loglevel", "info", "-nostdin", "-re"]);
    ffmpeg.args(["-f", "lavfi", "-i", "testsrc2=size=320x240:rate=25"]);
    ffmpeg.args(["-f", "lavfi", "-i", "sine=frequency=440:sample_rate=48000"]);
    ffmpeg.args(["-c:v", "libx264", "-profile:v", "baseline", "-preset", "ultrafast", "-tune", "zerolatency"]);
    ffmpeg.args(["-pix_fmt", "yuv420p", "-g", "25", "-bf", "0", "-c:a", "libopus", "-ac", "2", "-f", "whip"]).arg(whip);
    Process::start(format!("ffmpeg 9 publishing to {whip}"), ffmpeg)
}

fn tail(log: &str) -> String {
    let lines: Vec<&str> = log.lines().collect();
    lines[lines.len().saturating_sub(12)..].join("\n")
}
