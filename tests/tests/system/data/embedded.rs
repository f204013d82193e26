//! SEI and CEA-608 within the video, and audio in several languages.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use base64::Engine as _;
use serde_json::{Value, json};
use weft_proto::time::parse_iso8601;
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::process::Process;
use weft_tests::{http, ports, tools};

use super::EventReader;

/// The captions repeat after this many frames, which are three seconds.
const CYCLE_FRAMES: usize = 60;

const FRAME_MICROS: i64 = 50_000;

const UUID: &str = "77656674-2074-6573-7420-757569642e2e";
const UUID_AS_TEXT: &str = "weft test uuid..";

/// A pair of bytes for each frame: a pop-on caption, and a second later two rows that roll up.
const CAPTIONS: [(usize, &[u8]); 2] =
    [(0, b"\x14\x20\x14\x70<i>POP & ON\0\x14\x2f"), (28, b"\x14\x25\x14\x70ROLL\x14\x2dUP")];

/// Sends MPEG-TS over UDP, with English at 440 Hz and Spanish at 880 Hz.
pub(super) struct Programme {
    port: u16,
    _process: Process,
    _folder: tempfile::TempDir,
}

impl Programme {
    /// `encoder` has ffmpeg's options for the video. Without one, there is only audio.
    pub(super) fn start(encoder: Option<&str>) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let port = ports::udp();
        let tones = "-re -f lavfi -i sine=440:r=48000 -re -f lavfi -i sine=880:r=48000";
        let video = encoder.map_or_else(String::new, |encoder| {
            write_video(folder.path());
            format!("-re -r 20 -i source.h264 -map 2 -g 20 -a53cc 1 -udu_sei 1 -c:v {encoder}")
        });
        let words = format!(
            "{tones} {video} -map 0 -map 1 -c:a aac -aac_coder fast -metadata:s:a:0 language=eng \
             -metadata:s:a:1 language=spa -pes_payload_size 0 -f mpegts udp://127.0.0.1:{port}?pkt_size=1316"
        );
        // Debian's ffmpeg passes no captions to x265.
        let process = Process::start("ffmpeg sending a programme", ffmpeg(tools::ffmpeg9(), folder.path(), &words));
        Self { port, _process: process, _folder: folder }
    }

    /// The keys with which node `a` receives it.
    pub(super) fn keys(&self) -> String {
        format!("source: 'udp+mpegts://127.0.0.1:{}', sourceNodes: [a]", self.port)
    }
}

fn ffmpeg(program: PathBuf, folder: &Path, words: &str) -> Command {
    let mut command = Command::new(program);
    command.args(["-nostdin", "-loglevel", "warning"]).args(words.split_whitespace()).current_dir(folder);
    command
}

/// Writes five minutes of H.264. Each frame has its captions, and SEI with its number in the cycle. ffmpeg's encoders take
/// both over, and put them into their own order of frames.
fn write_video(folder: &Path) {
    const DELIMITER: &[u8] = &[0, 0, 0, 1, 9];
    let words =
        "-f lavfi -i color=gray:size=128x72:rate=20 -t 3 -c:v libx264 -preset ultrafast -x264-params aud=1 cycle.h264";
    tools::run(&mut ffmpeg(tools::ffmpeg(), folder, words));
    let mut video = fs::read(folder.join("cycle.h264")).unwrap();
    let frames = Vec::from_iter((0..video.len()).filter(|at| video[*at..].starts_with(DELIMITER)));
    assert_eq!(frames.len(), CYCLE_FRAMES);
    // Backwards, so that the offsets stay true.
    for (number, at) in frames.into_iter().enumerate().rev() {
        let after = at + DELIMITER.len() + 1;
        video.splice(after..after, sei_of(number));
    }
    fs::write(folder.join("source.h264"), video.repeat(100)).unwrap();
}

fn sei_of(number: usize) -> Vec<u8> {
    let pair = CAPTIONS.iter().find_map(|(first, bytes)| bytes.as_chunks().0.get(number.checked_sub(*first)?));
    let pair: [u8; 2] = pair.copied().unwrap_or_default();
    let pair = pair.map(|byte| if byte.count_ones() % 2 == 0 { byte | 0x80 } else { byte });
    let captions = [&b"\x04\x0e\xb5\x00\x31GA94\x03\x41\xff\xfc"[..], &pair, &[0xff]].concat();
    let user_data = format!("\x05\x13{UUID_AS_TEXT}{number:03}");
    [&[0, 0, 1, 6][..], &captions, user_data.as_bytes(), &[0x80]].concat()
}

fn micros(message: &Value) -> i64 {
    parse_iso8601(message["date"].as_str().unwrap()).unwrap().unix_micros()
}

/// The number in the SEI of `sei_of`.
fn frame_number(message: &Value) -> Option<usize> {
    let data = &message["data"];
    let bytes = base64::engine::general_purpose::STANDARD.decode(data["base64"].as_str()?).ok()?;
    let text = str::from_utf8(&bytes).ok()?;
    // x265 puts its own UUID before the one that it is given.
    let digits = if data["uuid"] == UUID { text } else { text.strip_prefix(UUID_AS_TEXT)? };
    digits.parse().ok()
}

fn two_nodes(keys: &str) -> Cluster {
    let cluster = Cluster::with(&["a", "b"].map(|name| Setup::new(name).with_all_protocols().with_path("cam", keys)));
    cluster.wait_readable("cam");
    cluster
}

/// The path has no key `data`, and the reader is on another node.
fn assert_extracted(encoder: &str) {
    let _limit = Deadline::seconds(90);
    let programme = Programme::start(Some(encoder));
    let cluster = two_nodes(&programme.keys());
    let hls = cluster.nodes[1].hls_address();
    assert_eq!(http::get(hls, "/cam/data.sse").unwrap().status, 400);
    let is_enough = |all: &[Value]| all.iter().filter_map(frame_number).count() > 2 * CYCLE_FRAMES;
    let messages = EventReader::start(hls, "name=sei,cc1").wait("two cycles", is_enough);

    let frames = Vec::from_iter(messages.iter().filter_map(|it| Some((frame_number(it)?, micros(it)))));
    let start = frames.iter().rposition(|(number, _)| *number == CYCLE_FRAMES - 1).unwrap() + 1 - CYCLE_FRAMES;
    let cycle = &frames[start..start + CYCLE_FRAMES];
    assert!(cycle.iter().map(|(number, _)| *number).eq(0..CYCLE_FRAMES), "{cycle:?}");
    let steps = cycle.windows(2).map(|pair| pair[1].1 - pair[0].1);
    // The owner corrects its dates while the publisher has just begun.
    assert!(steps.filter(|step| (step - FRAME_MICROS).abs() > 1).count() < 10, "{cycle:?}");

    let frame_of = |caption: &Value| cycle.iter().position(|(_, date)| *date == micros(caption));
    let captions = messages.iter().filter(|message| message["name"] == "cc1");
    let shown = Value::from_iter(captions.filter_map(|caption| Some(json!([frame_of(caption)?, caption["data"]]))));
    assert_eq!(shown, json!([[8, "<i>POP & ON"], [28, ""], [30, "RO"], [31, "ROLL"], [33, "ROLL\nUP"]]));
}

#[test]
fn long_h264_with_b_frames_yields_sei_and_captions() {
    assert_extracted("libx264 -preset veryfast -x264-params bframes=3:b-adapt=0:rc-lookahead=4");
}

#[test]
fn long_h265_with_b_frames_yields_sei_and_captions() {
    assert_extracted("libx265 -preset ultrafast -x265-params bframes=3:b-adapt=0:open-gop=0:log-level=error");
}

#[test]
fn long_readers_get_their_language() {
    let _limit = Deadline::seconds(120);
    let programme = Programme::start(Some("libx264 -preset ultrafast -tune zerolatency"));
    let cluster = two_nodes(&programme.keys());
    let node = &cluster.nodes[1];
    let urls = [
        format!("rtsp://{}/cam?language=", node.rtsp_address()),
        format!("rtmp://{}/cam?language=", node.rtmp_address()),
        format!("http://{}/cam/stream.ts?language=", node.hls_address()),
        format!("http://{}/cam/stream.flv?language=", node.hls_address()),
    ];
    for url in urls {
        for (language, expected) in [("es", 880), ("xx", 440)] {
            let pitch = pitch(&format!("{url}{language}"));
            assert!(pitch.abs_diff(expected) < 40, "{url}{language}: {pitch} Hz");
        }
    }
}

/// Counts the cycles in half a second of a stream's audio. ffmpeg fails if there are several tracks.
fn pitch(url: &str) -> usize {
    let folder = tempfile::tempdir().unwrap();
    // The probe must outlast a group, because the cached frames come without their audio.
    let words = format!("-analyzeduration 1500000 -i {url} -map 0:a -frames:a 50 -ar 8000 -ac 1 -f s8 samples");
    tools::run(&mut ffmpeg(tools::ffmpeg(), folder.path(), &words));
    let samples = fs::read(folder.path().join("samples")).unwrap();
    let is_rising = |pair: &&[u8]| pair[0].cast_signed() < 0 && pair[1].cast_signed() >= 0;
    samples[samples.len() - 4_000..].windows(2).filter(is_rising).count() * 2
}
