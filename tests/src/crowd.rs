//! Many cheap viewers of one stream.

use std::process::Command;

use crate::process::Process;
use crate::server::Server;
use crate::tools;

/// The path that they read.
pub const PATH: &str = "crowd";

/// Publishes a small stream with audio, and waits until this many RTSP viewers read it.
pub fn start(server: &Server, viewers: usize) -> Process {
    let mut chaos = Command::new(tools::chaos());
    chaos.args("load --quiet --bitrate 20k --gop 400ms --join-rate 500/s --duration 10m".split(' '));
    chaos.args(["--publish", &server.rtsp(PATH), "--readers", &viewers.to_string()]);
    let crowd = Process::start("the crowd", chaos);
    server.wait_readers(PATH, viewers);
    crowd
}
