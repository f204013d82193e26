//! Publishes a test pattern and a tone with ffmpeg, for tests that do not compare bytes.

use std::process::Command;

use crate::process::Process;
use crate::server::Server;
use crate::tools;

/// Publishes 25 frames a second of H.264 with a keyframe every `gop_seconds`, and AAC, until dropped.
pub fn publish(server: &Server, path: &str, gop_seconds: u32) -> Process {
    publish_rtsp(server, path, gop_seconds, "tcp")
}

/// Like [`publish`], over `udp` or `tcp`.
pub fn publish_rtsp(server: &Server, path: &str, gop_seconds: u32, transport: &str) -> Process {
    let mut ffmpeg = encoder(gop_seconds);
    ffmpeg.args(["-f", "rtsp", "-rtsp_transport", transport]).arg(server.rtsp(path));
    Process::start(format!("ffmpeg publishing {path}"), ffmpeg)
}

/// Like [`publish`], with Opus and a keyframe every second.
pub fn publish_opus(server: &Server, path: &str) -> Process {
    let mut ffmpeg = encoder(1);
    ffmpeg.args(["-c:a", "libopus", "-f", "rtsp", "-rtsp_transport", "tcp"]).arg(server.rtsp(path));
    Process::start(format!("ffmpeg publishing {path}"), ffmpeg)
}

/// Publishes only a tone over RTSP with this ffmpeg codec: stereo at 48 kHz, otherwise mono.
pub fn publish_audio(server: &Server, path: &str, codec: &str, hertz: u32) -> Process {
    let mut ffmpeg = Command::new(tools::ffmpeg());
    ffmpeg.args(["-hide_banner", "-loglevel", "error", "-nostdin", "-re"]);
    let channels = if hertz == 48_000 { "2" } else { "1" };
    ffmpeg.args(["-f", "lavfi", "-i", "sine=frequency=440:sample_rate=48000"]);
    ffmpeg.args(["-ac", channels, "-ar", &hertz.to_string(), "-c:a", codec]);
    ffmpeg.args(["-f", "rtsp", "-rtsp_transport", "tcp"]).arg(server.rtsp(path));
    Process::start(format!("ffmpeg publishing {path}"), ffmpeg)
}

/// Publishes H.264 and AAC over RTMP.
pub fn publish_rtmp(server: &Server, path: &str, gop_seconds: u32) -> Process {
    let mut ffmpeg = encoder(gop_seconds);
    ffmpeg.args(["-f", "flv"]).arg(server.rtmp(path));
    Process::start(format!("ffmpeg publishing {path}"), ffmpeg)
}

/// Like [`publish_rtmp`], to any RTMP URL.
pub fn publish_rtmp_to(url: &str) -> Process {
    let mut ffmpeg = encoder(1);
    ffmpeg.args(["-f", "flv"]).arg(url);
    Process::start(format!("ffmpeg publishing {url}"), ffmpeg)
}

/// Publishes over RTSP with a keyframe every 2 s for `short_seconds`, and every 12 s afterwards.
pub fn publish_growing(server: &Server, path: &str, short_seconds: u32) -> Process {
    let mut ffmpeg = encoder(1_000);
    let groups = short_seconds / 2;
    let keys =
        format!("expr:if(lt(n_forced,{groups}),gte(t,n_forced*2),gte(t,{short_seconds}+(n_forced-{groups})*12))");
    ffmpeg.args(["-force_key_frames", &keys, "-f", "rtsp", "-rtsp_transport", "tcp"]).arg(server.rtsp(path));
    Process::start(format!("ffmpeg publishing {path}"), ffmpeg)
}

/// The width of the video of [`publish_tiny`].
pub const TINY_WIDTH: u64 = 96;

/// Publishes 10 frames a second at up to 100 kbit/s, and AAC, to an RTSP URL. Players need little CPU time for it.
pub fn publish_tiny(url: &str, gop_frames: u32) -> Process {
    let arguments = format!(
        "-hide_banner -loglevel error -nostdin -re -f lavfi -i testsrc2=size={TINY_WIDTH}x54:rate=10 \
         -re -f lavfi -i sine=sample_rate=24000 -c:v libx264 -threads 1 -preset ultrafast -tune zerolatency -b:v 100k \
         -g {gop_frames} -sc_threshold 0 -c:a aac -aac_coder fast -b:a 24k -muxdelay 0 -f rtsp -rtsp_transport tcp {url}"
    );
    let mut ffmpeg = Command::new(tools::ffmpeg());
    ffmpeg.args(arguments.split_whitespace());
    Process::start(format!("ffmpeg publishing {url}"), ffmpeg)
}

fn encoder(gop_seconds: u32) -> Command {
    let gop = (25 * gop_seconds).to_string();
    let mut ffmpeg = Command::new(tools::ffmpeg());
    ffmpeg.args(["-hide_banner", "-loglevel", "error", "-nostdin", "-re"]);
    ffmpeg.args(["-f", "lavfi", "-i", "testsrc2=size=320x240:rate=25", "-f", "lavfi", "-i", "sine=frequency=440"]);
    ffmpeg.args(["-c:v", "libx264", "-preset", "ultrafast", "-tune", "zerolatency", "-g", &gop, "-keyint_min", &gop]);
    ffmpeg.args(["-sc_threshold", "0", "-c:a", "aac"]);
    ffmpeg
}
