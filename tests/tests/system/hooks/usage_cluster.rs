//! The records of three nodes match what real clients of every protocol have counted, through drains and restarts.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use weft_tests::cluster::{Cluster, Setup};
use weft_tests::counting_proxy::CountingProxy;
use weft_tests::deadline::Deadline;
use weft_tests::process::Process;
use weft_tests::rtc::Aiortc;
use weft_tests::rtsp::UdpPlayer;
use weft_tests::{http, ports, tools, wait};

use super::usage::{billed, is_within_a_percent};
use super::webhooks::endpoint;
use crate::moq::{self, MoqPorts};

/// Each is the name of a path that is read over that protocol, and how it is published.
const PATHS: [(&str, &str); 8] = [
    ("rtsp", "rtsp"),
    ("udp", "rtsp"),
    ("rtmp", "rtmp"),
    ("srt", "srt"),
    ("hls", "rtmp"),
    ("flv", "rtsp"),
    ("websocket", "moq"),
    ("moq", "rtmp"),
];

/// About twenty seconds of the clip, so that the start of a session is well below a percent of its time.
const ROUND_BYTES: u64 = 5_000_000;

/// The ports that a test's node does not have by default.
#[derive(Clone, Copy)]
struct MorePorts {
    srt: SocketAddr,
    playback: SocketAddr,
    moq: MoqPorts,
}

/// What the clients have counted, by path and field.
#[derive(Default)]
struct Counts {
    proxies: Vec<(&'static str, &'static str, CountingProxy)>,
    own: Vec<(&'static str, &'static str, u64)>,
}

impl Counts {
    fn through(&mut self, path: &'static str, field: &'static str, proxy: CountingProxy) -> SocketAddr {
        let address = proxy.address();
        self.proxies.push((path, field, proxy));
        address
    }

    fn totals(&self) -> BTreeMap<(&'static str, &'static str), f64> {
        let mut totals = BTreeMap::new();
        let mut add = |path, field, amount| *totals.entry((path, field)).or_default() += amount;
        for (path, field, proxy) in &self.proxies {
            let bytes = if ["inboundBytes", "forwardBytes"].contains(field) { proxy.sent() } else { proxy.received() };
            add(*path, *field, bytes as f64);
            if *field == "viewerBytes" {
                let time = if *path == "hls" { proxy.requesting_time() } else { proxy.viewing_time() };
                add(*path, "viewerSeconds", time.as_secs_f64());
            }
        }
        self.own.iter().for_each(|(path, field, bytes)| add(*path, *field, *bytes as f64));
        totals
    }
}

fn local(port: u16) -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], port))
}

fn ffmpeg(arguments: &str) -> Process {
    let mut command = Command::new(tools::ffmpeg());
    command.args(["-v", "error", "-nostdin"]).args(arguments.split_whitespace());
    Process::start(format!("ffmpeg {arguments}"), command)
}

/// Reads eight seconds of the path `udp`, and returns the bytes.
fn read_over_udp(server: SocketAddr) -> u64 {
    let mut player = UdpPlayer::start(server, &format!("rtsp://{server}/udp"));
    for _ in 0..200 {
        player.next(Instant::now() + Duration::from_secs(30)).unwrap().unwrap();
    }
    player.leave_counted()
}

/// Publishes all paths to one node, and reads them at another, until the returned clients are dropped.
fn round(
    cluster: &Cluster,
    more: &[MorePorts],
    [from, to]: [usize; 2],
    clip: &Path,
    counts: &mut Counts,
) -> Vec<Process> {
    let (origin, node, mut clients) = (&cluster.nodes[from], &cluster.nodes[to], Vec::new());
    let camera = Aiortc::publish(&format!("http://{}/webrtc/whip", origin.webrtc_address()), "h264", "opus");
    for (path, protocol) in PATHS {
        let mut at = |proxy| counts.through(path, "inboundBytes", proxy);
        let target = match protocol {
            "moq" => {
                let url = format!("moqt://{}/{path}", at(CountingProxy::udp(local(more[from].moq.quic))));
                let encoding = "-vf noise=alls=60:allf=t -c:v libx264 -preset ultrafast -b:v 2M -c:a aac";
                clients.push(moq::publish("publish", &url, &format!("{encoding} {}", moq::FRAGMENTED)));
                continue;
            }
            "rtsp" => {
                format!("rtsp -rtsp_transport tcp rtsp://{}/{path}", at(CountingProxy::tcp(origin.rtsp_address())))
            }
            "rtmp" => format!("flv rtmp://{}/{path}", at(CountingProxy::tcp(origin.rtmp_address()))),
            _ => {
                format!("mpegts srt://{}?streamid=publish:{path}&pkt_size=1316", at(CountingProxy::udp(more[from].srt)))
            }
        };
        clients.push(ffmpeg(&format!("-re -stream_loop -1 -i {} -c copy -f {target}", clip.display())));
    }
    for path in PATHS.map(|(path, _)| path).into_iter().chain(["webrtc"]) {
        cluster.wait_owner(path, Some(&origin.name));
        cluster.wait_readable(path);
    }
    let viewer = Aiortc::read(&format!("http://{}/webrtc/whep", node.webrtc_address()));
    let rtsp = node.rtsp_address();
    let over_udp = thread::spawn(move || read_over_udp(rtsp));
    let first_viewer = counts.proxies.len();
    for (path, _) in PATHS {
        let mut at = |proxy| counts.through(path, "viewerBytes", proxy);
        let source = match path {
            "rtsp" => format!("-rtsp_transport tcp -i rtsp://{}/rtsp", at(CountingProxy::tcp(node.rtsp_address()))),
            "rtmp" => format!("-i rtmp://{}/rtmp", at(CountingProxy::tcp(node.rtmp_address()))),
            "srt" => format!("-i srt://{}?streamid=read:srt", at(CountingProxy::udp(more[to].srt))),
            "hls" => format!("-i http://{}/hls/index.m3u8", at(CountingProxy::tcp(node.hls_address()))),
            "flv" => format!("-i http://{}/flv/stream.flv", at(CountingProxy::tcp(node.hls_address()))),
            "udp" => continue,
            "websocket" => {
                let url = format!("ws://{}/websocket/stream.mp4", at(CountingProxy::tcp(node.hls_address())));
                let mut command = Command::new(tools::node());
                command.args(["-e", "new WebSocket(process.argv[1])", &url]);
                clients.push(Process::start("a WebSocket reader", command));
                continue;
            }
            _ => {
                clients
                    .push(moq::read(&format!("moqt://{}/moq", at(CountingProxy::udp(local(more[to].moq.quic)))), ""));
                continue;
            }
        };
        clients.push(ffmpeg(&format!("{source} -c copy -f null -")));
    }
    for (path, _, proxy) in &counts.proxies[first_viewer..] {
        wait::until(format_args!("the viewer of {path}"), 60, || (proxy.received() > ROUND_BYTES).then_some(()));
    }
    viewer.wait_played(150, 60);
    counts.own.push(("udp", "viewerBytes", over_udp.join().unwrap()));
    counts.own.push(("webrtc", "viewerBytes", viewer.leave_counted()[1]));
    counts.own.push(("webrtc", "inboundBytes", camera.leave_counted()[0]));
    clients
}

/// Plays the recording of `rtsp` back, as a download and over RTSP.
fn replay(cluster: &Cluster, playback: SocketAddr, counts: &mut Counts) {
    let start = cluster.wait_for("footage", |_| {
        http::get(playback, "/list?path=rtsp").ok()?.json()[0]["start"].as_str().map(str::to_owned)
    });
    let download = http::fetch(playback, "GET", &format!("/get?path=rtsp&start={start}&duration=5"), "", 30).unwrap();
    assert_eq!(download.status, 200);
    counts.own.push(("rtsp", "replayBytes", download.body.len() as u64));
    let at = counts.through("rtsp", "replayBytes", CountingProxy::tcp(cluster.nodes[2].rtsp_address()));
    assert!(
        ffmpeg(&format!("-rtsp_transport tcp -i rtsp://{at}/rtsp?from={start} -t 3 -c copy -f null -"))
            .wait(30)
            .success()
    );
}

#[test]
fn long_records_match_what_clients_counted() {
    let _limit = Deadline::seconds(400);
    let folder = tempfile::tempdir().unwrap();
    let clip = folder.path().join("clip.mp4");
    let encoding = "-f lavfi -i testsrc2=size=320x180:rate=25,noise=alls=40:allf=t -f lavfi -i sine -t 4 -c:v libx264 \
                    -preset ultrafast -g 25 -b:v 2M -maxrate 2M -bufsize 1M -c:a aac";
    assert!(ffmpeg(&format!("{encoding} {}", clip.display())).wait(60).success());

    let ((billing, records), platform, mut counts) =
        (endpoint(|_| 200), weft_tests::server::Server::start(), Counts::default());
    let platform_at = counts.through("rtmp", "forwardBytes", CountingProxy::tcp(platform.rtmp_address()));
    let more =
        [(); 3].map(|()| MorePorts { srt: local(ports::udp()), playback: local(ports::tcp()), moq: MoqPorts::free() });
    let setups = Setup::named(&["a", "b", "c"]).into_iter().zip(more).map(|(setup, more)| {
        let setup = more.moq.enable(setup.with_all_protocols());
        setup
            .with_variable("WEFT_SRT", "yes")
            .with_variable("WEFT_SRTADDRESS", &more.srt.to_string())
            .with_variable("WEFT_PLAYBACK", "yes")
            .with_variable("WEFT_PLAYBACKADDRESS", &more.playback.to_string())
            .with(&format!("webhooks: [{{url: 'http://{}/', secret: hunter2, events: [usage]}}]", billing.address()))
            .with_path("rtsp", "record: yes")
            .with_path("rtmp", &format!("forward: [{{dest: 'rtmp://{platform_at}/live'}}]"))
    });
    let mut cluster = Cluster::with(&setups.collect::<Vec<_>>());

    // The node b has the viewers first, and then the publishers.
    for nodes in [[0, 1], [1, 2]] {
        let clients = round(&cluster, &more, nodes, &clip, &mut counts);
        let api = format!("http://{}", cluster.nodes[0].api_address());
        tools::run(Command::new(tools::weft()).args([
            "cluster",
            "drain",
            "b",
            "--wait",
            "--deadline",
            "2s",
            "--api",
            &api,
        ]));
        cluster.nodes[1].terminate();
        drop(clients);
        cluster.nodes[1].start();
        cluster.wait_formed();
    }
    replay(&cluster, more[2].playback, &mut counts);

    // The other nodes report within a minute.
    let table = || {
        let rows = counts.totals().into_iter();
        Vec::from_iter(rows.map(|((path, field), counted)| (path, field, billed(&records, path, field), counted)))
    };
    let what = std::fmt::from_fn(|f| write!(f, "matching records; billed and counted are {:?}", table()));
    wait::until(what, 130, || {
        table().iter().all(|(.., billed, counted)| is_within_a_percent(*billed, *counted)).then_some(())
    });
}
