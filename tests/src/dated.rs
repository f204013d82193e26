//! A publisher that draws the capture time into each frame, so that a viewer's latency can be read from the screen.
//!
//! One ffmpeg encodes into a pipe and another sends the result. The encoder can therefore pause or change resolution
//! while the publisher stays connected.

use std::fs::{File, OpenOptions};
use std::process::Command;
use std::time::{Duration, Instant};

use tempfile::TempDir;

use crate::process::Process;
use crate::server::Server;
use crate::sys::Signal;
use crate::tools;

/// Publishes until dropped.
#[derive(Debug)]
pub struct Dated {
    encoder: Option<Process>,
    _sender: Process,
    /// Keeps the pipe open for writing, so the sender sees no EOF between encoders.
    _pipe: File,
    folder: TempDir,
    begun: Instant,
}

/// Width and height of a picture.
pub type Size = (u32, u32);

/// The default size.
pub const SMALL: Size = (320, 180);

/// The frame rate, and the GOP length in frames.
const RATE: u32 = 15;

/// The width of a cell, in pixels of [`SMALL`].
const CELL: u32 = 24;

/// The number of timestamp bits per frame. `tests/browser/players-page.js` reads them.
const BITS: u32 = 11;

/// Timestamp ticks per second.
const STEPS: u32 = 20;

/// An ffmpeg `select` expression that drops as much media as was missed in a stall of over 0.8 s. Variable 0 is the
/// wall time of the previous frame, and variable 1 is the stream time at which to resume.
const ON_TIME: &str = "'if(n*gt(time(0)-ld(0),0.8),st(1,t+time(0)-ld(0)));st(0,time(0));gte(t,ld(1))'";

impl Dated {
    /// Publishes H.264 and AAC with a keyframe each second to all these paths.
    pub fn publish(server: &Server, paths: &[&str]) -> Self {
        let folder = TempDir::new().expect("make a temporary folder");
        let pipe = folder.path().join("pipe");
        tools::run(Command::new("mkfifo").arg(&pipe));
        let held = OpenOptions::new().read(true).write(true).open(&pipe).expect("open the pipe");
        let to = |path: &&str| format!("[f=rtsp:rtsp_transport=tcp]{}", server.rtsp(path));
        let all: Vec<String> = paths.iter().map(to).collect();
        let mut ffmpeg = Command::new(tools::ffmpeg());
        ffmpeg.args(["-hide_banner", "-loglevel", "error", "-nostdin", "-fflags", "nobuffer"]);
        ffmpeg.args(["-probesize", "100000", "-analyzeduration", "500000", "-f", "mpegts", "-i"]).arg(&pipe);
        ffmpeg.args(["-map", "0:v", "-map", "0:a", "-c:v", "copy", "-c:a", "aac", "-f", "tee"]).arg(all.join("|"));
        let sender = Process::start("ffmpeg sending", ffmpeg);
        let mut new = Self { encoder: None, _sender: sender, _pipe: held, folder, begun: Instant::now() };
        new.resume(SMALL);
        new
    }

    /// Stops video and audio but keeps the publisher connected.
    pub fn pause(&mut self) {
        self.encoder = None;
    }

    /// Freezes the encoder. It drops the missed frames and resumes mid-GOP.
    pub fn hang(&self, time: Duration) {
        let encoder = self.encoder.as_ref().expect("an encoder that runs");
        encoder.signal(Signal::Stop);
        std::thread::sleep(time);
        encoder.signal(Signal::Continue);
    }

    /// Makes the timestamps run ahead from the next [`Self::resume`] on. The server then corrects its dates for minutes, as
    /// it does for a clock that drifts.
    pub fn advance_clock(&mut self, by: Duration) {
        self.begun -= by;
    }

    /// Resumes at the current time with this resolution.
    pub fn resume(&mut self, (width, height): Size) {
        self.pause();
        let (small_width, small_height) = SMALL;
        let picture = format!("testsrc2=size={small_width}x{small_height}:rate={RATE}");
        let filter = format!("select={ON_TIME},{},scale={width}:{height}", clock());
        let group = RATE.to_string();
        let at = format!("{:.3}", self.begun.elapsed().as_secs_f64());
        let mut ffmpeg = Command::new(tools::ffmpeg());
        ffmpeg.args(["-hide_banner", "-loglevel", "error", "-nostdin", "-re", "-f", "lavfi", "-i", &picture]);
        ffmpeg.args(["-re", "-f", "lavfi", "-i", "sine=frequency=440:sample_rate=48000"]);
        ffmpeg.args(["-filter_threads", "1", "-vf", &filter, "-c:v", "libx264", "-threads", "1"]);
        ffmpeg.args(["-af", &format!("aselect={ON_TIME}"), "-fps_mode", "passthrough"]);
        ffmpeg.args(["-preset", "ultrafast", "-tune", "zerolatency", "-sc_threshold", "0"]);
        ffmpeg.args(["-g", &group, "-keyint_min", &group, "-c:a", "aac", "-output_ts_offset", &at]);
        ffmpeg
            .args(["-flush_packets", "1", "-muxdelay", "0", "-muxpreload", "0", "-f", "mpegts", "-y"])
            .arg(self.folder.path().join("pipe"));
        self.encoder = Some(Process::start("ffmpeg encoding", ffmpeg));
    }
}

/// A filter that draws the time: a white cell, a black cell, then one cell per bit, lowest first. Gray code is used
/// because the cells are drawn one after another, and a tick in between then changes at most one.
fn clock() -> String {
    let cell = |at: u32, when: &str| format!(",drawbox={}:0:{CELL}:{CELL}:white:fill{when}", at * CELL);
    let now = format!("floor(time(0)*{STEPS})");
    let bit = |bit: u32| match bit + 1 {
        // The top bit wraps with the counter.
        BITS => format!("floor({now}/{})", 1 << bit),
        next => format!("floor(({now}+{})/{})", 1 << bit, 1 << next),
    };
    let bits = (0..BITS).map(|at| cell(at + 2, &format!(":enable='mod({},2)'", bit(at))));
    format!("drawbox=0:0:{}:{CELL}:black:fill{}{}", (BITS + 2) * CELL, cell(0, ""), bits.collect::<String>())
}
