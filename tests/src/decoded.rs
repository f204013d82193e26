//! Checks with ffmpeg that a stream can be decoded.

use std::process::Command;

use crate::clients::ENHANCED;
use crate::process::Process;
use crate::tools;

/// Reads an RTSP, RTMP or HLS URL with ffmpeg 9 until it has decoded this many video and audio frames.
///
/// ffmpeg's own frame limit is not used: a new reader gets a whole GOP at once, possibly before any audio.
pub fn wait(url: &str, pictures: usize, sounds: usize) {
    let wanted = format!("{pictures} video and {sounds} audio frames");
    start(url).wait_output(wanted, 40, |log| frames(log, "video") >= pictures && frames(log, "audio") >= sounds);
}

/// Starts decoding a URL. The output has a line for each frame, and the decoder's errors.
pub fn start(url: &str) -> Process {
    let mut ffmpeg = Command::new(tools::ffmpeg9());
    ffmpeg.args(["-hide_banner", "-loglevel", "error", "-nostdin"]);
    match url.split_once(':') {
        Some(("rtsp", _)) => drop(ffmpeg.args(["-rtsp_transport", "tcp"])),
        Some(("rtmp", _)) => drop(ffmpeg.args(["-rtmp_enhanced_codecs", ENHANCED])),
        _ => {}
    }
    ffmpeg.args(["-i", url, "-flush_packets", "1", "-f", "framecrc", "-"]);
    Process::start(format!("ffmpeg decoding {url}"), ffmpeg)
}

/// Counts the frames of a kind. Each line starts with a stream index, and `#` header lines map indices to kinds.
pub fn frames(log: &str, kind: &str) -> usize {
    let stream = log.lines().find_map(|line| line.strip_prefix("#media_type ")?.strip_suffix(kind)?.strip_suffix(": "));
    let is_of = |line: &&str| line.split(',').next().map(str::trim) == stream;
    log.lines().filter(is_of).count()
}
