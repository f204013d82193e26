//! Several versions of a path's video: readers that name one, and readers that switch between them.

mod fixed;
mod hls_group;
mod hls_switching;
mod whep_switching;

use std::path::PathBuf;
use std::process::Command;

use weft_tests::browser::{Browser, Role, screenshot};
use weft_tests::cluster::{Cluster, Node, Setup, Timers};
use weft_tests::media::cached;
use weft_tests::process::Process;
use weft_tests::tools;
use weft_tests::urls::Urls as _;

/// RTMP needs both an application and a stream name.
const PATH: &str = "live/cam";
const SUB_PATH: &str = "live/sub";

const LAYERS: &str = "renditions: [{name: low, track: 2}]";
const SUB_STREAM: &str = "renditions: [{name: low, path: live/sub}]";
const SIMULCAST: &str = "renditions: [{name: medium, track: 2}, {name: low, track: 3}]";

/// The widths of the renditions, which have 2.5 Mbit/s and 400 kbit/s.
const HIGH: u64 = 640;
const LOW: u64 = 320;

const FAST_LINK: u64 = 5_000_000;
const SLOW_LINK: u64 = 600_000;

/// How long the link is slow for a viewer that has no rendition to go to.
const SLOW_SPELL: std::time::Duration = std::time::Duration::from_secs(20);

/// The streams of [`media`], for `-map`.
const HIGH_VIDEO: &str = "0:0";
const LOW_VIDEO: &str = "0:1";
const LOW_VIDEO_WITH_OWN_KEYFRAMES: &str = "0:2";
const AUDIO: &str = "0:3";

/// Twelve seconds, which all keyframe intervals divide.
fn media() -> PathBuf {
    cached("renditions-1.nut", |file| {
        let mut arguments = "-hide_banner -loglevel error -nostdin -y -f lavfi -i testsrc2=size=640x480:rate=25:duration=12 \
            -f lavfi -i sine=sample_rate=48000:duration=12 -map 0 -map 0 -map 0 -map 1 -c:a aac -b:a 48k -pix_fmt yuv420p \
            -c:v libx264 -preset ultrafast -tune zerolatency -x264-params nal-hrd=cbr -sc_threshold 0 -flags +global_header"
            .to_owned();
        for (index, (width, kilobits, group)) in [(HIGH, 2_500, 50), (LOW, 400, 50), (LOW, 400, 30)].iter().enumerate()
        {
            arguments += &format!(" -filter:v:{index} scale={width}:-2,noise=alls=20:allf=t -g:v:{index} {group}");
            for option in ["b", "maxrate", "bufsize"] {
                arguments +=
                    &format!(" -{option}:v:{index} {}k", if option == "bufsize" { kilobits / 2 } else { *kilobits });
            }
        }
        tools::run(Command::new(tools::ffmpeg()).args(arguments.split_whitespace()).args(["-f", "nut"]).arg(file));
    })
}

/// Publishes these streams of [`media`] in a loop, over RTSP or multitrack RTMP.
fn publish(url: &str, streams: &[&str]) -> Process {
    publish_with(url, streams, &[])
}

fn publish_with(url: &str, streams: &[&str], input_options: &[&str]) -> Process {
    let mut ffmpeg = Command::new(tools::ffmpeg9());
    ffmpeg.args(input_options);
    ffmpeg.args(["-hide_banner", "-loglevel", "error", "-nostdin", "-re", "-stream_loop", "-1", "-i"]).arg(media());
    ffmpeg.args(streams.iter().flat_map(|stream| ["-map", stream])).args(["-c", "copy"]);
    let format: &[&str] =
        if url.starts_with("rtsp") { &["-f", "rtsp", "-rtsp_transport", "tcp"] } else { &["-f", "flv"] };
    ffmpeg.args(format).arg(url);
    Process::start(format!("ffmpeg publishing {url}"), ffmpeg)
}

/// Starts three nodes. `keys` are those of the path, and `more` global ones.
fn start_cluster(timers: Timers, keys: &str, more: &str) -> Cluster {
    let setup = |name| Setup::new(name).with_all_protocols().with("webrtcTrackGatherTimeout: 10s").with(more);
    Cluster::timed(timers, &["a", "b", "c"].map(|name| setup(name).with_path(PATH, keys)))
}

/// Publishes the main stream and a sub stream with its own keyframes, each to the node at its index.
fn publish_two_paths(cluster: &Cluster, [main, sub]: [usize; 2]) -> [Process; 2] {
    let main = publish(&cluster.nodes[main].rtsp(PATH), &[HIGH_VIDEO, AUDIO]);
    cluster.wait_owned(PATH);
    let sub = publish(&cluster.nodes[sub].rtsp(SUB_PATH), &[LOW_VIDEO_WITH_OWN_KEYFRAMES, AUDIO]);
    cluster.wait_owned(SUB_PATH);
    [main, sub]
}

fn publish_simulcast(node: &Node) -> Browser {
    let page = format!("{}/{PATH}/publish?video-codec=h264", node.webrtc());
    let publisher = Browser::open_webrtc(Role::Simulcast, &page, &screenshot("renditions-simulcast"));
    publisher.wait_for("the page to publish", 60, |state| state["say"] == "Live");
    publisher
}
