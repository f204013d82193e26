//! Timed data: posts, what publishers send, recordings and players.

pub(crate) mod broadcast;
mod browsers;
mod embedded;
mod generated_client;
mod posts;
mod publishers;
mod recordings;
mod renditions;
mod subtitles;

use std::net::SocketAddr;
use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};
use weft_tests::cluster::Setup;
use weft_tests::process::Process;
use weft_tests::{http, ports, tools};

use crate::srt::codecs::klv_file;

const USERS: &str = "authInternalUsers:
  - {user: any, permissions: [{action: api}, {action: publish}, {action: read}, {action: playback}]}
  - {user: detector, pass: secret, permissions: [{action: data}]}";

const RECORD: &str = "record: yes, recordPath: 'r/%path/%Y-%m-%d_%H-%M-%S-%f'";

const LOGIN: &str = "Authorization: Bearer detector:secret\r\n";

/// A source of ffmpeg with ten frames a second. Each shows its number as eight bars.
const NUMBERED_BARS: &str =
    "color=size=128x64:rate=10,geq=lum='16+219*mod(floor(N/pow(2,floor(X/16))),2)':cb=128:cr=128";

/// A node whose path `cam` has these further keys.
fn setup(name: &str, keys: &str) -> Setup {
    let keys = format!("data: [boxes, captions, klv, cue], {keys}");
    Setup::new(name).with_all_protocols().with(USERS).with_path("cam", &keys)
}

fn post(hls: SocketAddr, body: &Value) -> http::Answer {
    http::send_with("POST", hls, "/cam/data.json", LOGIN, &body.to_string(), Duration::from_secs(20)).unwrap()
}

fn boxes(number: u64) -> Value {
    json!({"name": "boxes", "data": {"number": number}})
}

fn numbers(messages: &[Value]) -> Vec<u64> {
    messages.iter().filter_map(|message| message["data"]["number"].as_u64()).collect()
}

fn curl(url: &str) -> Command {
    let mut curl = Command::new("curl");
    curl.args(["--silent", "--show-error", "--fail", "--no-buffer", "--location", "--noproxy", "*", url]);
    curl
}

/// Joins a path, whose name may have a query, and returns the media playlist whose name begins like this.
fn media_playlist(hls: SocketAddr, path: &str, name: &str) -> String {
    let (path, query) = path.split_once('?').unwrap_or((path, ""));
    let index = tools::run(&mut curl(&format!("http://{hls}/{path}/index.m3u8?{query}")));
    let uri = index.lines().find(|line| line.starts_with(name)).unwrap_or_else(|| panic!("no {name}: {index}"));
    http::get(hls, &format!("/{path}/{uri}")).unwrap().body
}

/// A client of `data.sse`.
struct EventReader(Process);

impl EventReader {
    fn start(hls: SocketAddr, query: &str) -> Self {
        let curl = curl(&format!("http://{hls}/cam/data.sse?{query}"));
        let mut process = Process::start("curl reading events", curl);
        process.wait_output("the first comment", 30, |output| output.contains(":\n"));
        Self(process)
    }

    /// Returns all messages so far, once they are enough.
    fn wait(&mut self, what: &str, is_enough: impl Fn(&[Value]) -> bool) -> Vec<Value> {
        let parse = |output: &str| -> Vec<Value> {
            output.lines().filter_map(|line| serde_json::from_str(line.strip_prefix("data: ")?).ok()).collect()
        };
        self.0.wait_output(what, 30, |output| is_enough(&parse(output)));
        parse(&self.0.log())
    }
}

/// Sends numbered frames as MPEG-TS over UDP, each with KLV that has its number.
struct Drone {
    port: u16,
    _process: Process,
    _folder: tempfile::TempDir,
}

impl Drone {
    fn start() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let port = ports::udp();
        klv_file(&folder.path().join("klv.ts"), 3_000);
        let words = format!(
            "-nostdin -loglevel warning -re -f lavfi -i {NUMBERED_BARS} -i klv.ts -map 0 -map 1 -c:d copy -c:v libx264 \
             -preset ultrafast -tune zerolatency -pix_fmt yuv420p -g 10 -omit_video_pes_length 0 -flush_packets 1 \
             -f mpegts udp://127.0.0.1:{port}?pkt_size=1316"
        );
        let mut ffmpeg = Command::new(tools::ffmpeg());
        ffmpeg.args(words.split_whitespace()).current_dir(folder.path());
        Self { port, _process: Process::start("ffmpeg sending KLV", ffmpeg), _folder: folder }
    }

    /// The keys with which node `a` receives it.
    fn keys(&self) -> String {
        format!("source: 'udp+mpegts://127.0.0.1:{}', sourceNodes: [a]", self.port)
    }
}
