//! A publisher whose pictures tell when they were taken: how far behind live a viewer is can be read from what it shows.
//!
//! One ffmpeg encodes into a pipe, another sends what comes out of it to the server. So the first can stop for a while, or go on in
//! another size, and the server still has the same publisher.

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
    /// The pipe has somebody who writes, whoever comes and goes: else it would be at its end.
    _pipe: File,
    folder: TempDir,
    begun: Instant,
}

/// Width and height of a picture.
pub type Size = (u32, u32);

/// The usual one.
pub const SMALL: Size = (320, 180);

/// Pictures a second, and from one keyframe to the next.
const RATE: u32 = 15;

/// The width of a cell, in pixels of [`SMALL`].
const CELL: u32 = 24;

/// Bits of the time that a picture tells. `tests/browser/players-page.js` reads them.
const BITS: u32 = 11;

/// Steps a second in which they count.
const STEPS: u32 = 20;

/// Of ffmpeg's `select`: when no frame has come for over 0.8 s, it drops as much of the stream. Variable 0 is the clock at the frame
/// before, and 1 the stream's time at which it goes on.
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
        new.go_on(SMALL);
        new
    }

    /// No more pictures and no more sound, but the server has its publisher still.
    pub fn pause(&mut self) {
        self.encoder = None;
    }

    /// The encoder hangs, and drops what it has missed. It goes on in the middle of its group of pictures.
    pub fn hang(&self, time: Duration) {
        let encoder = self.encoder.as_ref().expect("an encoder that runs");
        encoder.signal(Signal::Stop);
        std::thread::sleep(time);
        encoder.signal(Signal::Continue);
    }

    /// Goes on where the time has got to, in this size.
    pub fn go_on(&mut self, (width, height): Size) {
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

/// A filter that draws the time into a picture: a white cell, a black one, then one for each bit, the lowest first. They are in Gray
/// code: each is drawn a little later than the one before, and a step that comes between changes no more than one of them.
fn clock() -> String {
    let cell = |at: u32, when: &str| format!(",drawbox={}:0:{CELL}:{CELL}:white:fill{when}", at * CELL);
    let now = format!("floor(time(0)*{STEPS})");
    let bit = |bit: u32| match bit + 1 {
        // The last one goes round with the count.
        BITS => format!("floor({now}/{})", 1 << bit),
        next => format!("floor(({now}+{})/{})", 1 << bit, 1 << next),
    };
    let bits = (0..BITS).map(|at| cell(at + 2, &format!(":enable='mod({},2)'", bit(at))));
    format!("drawbox=0:0:{}:{CELL}:black:fill{}{}", (BITS + 2) * CELL, cell(0, ""), bits.collect::<String>())
}
