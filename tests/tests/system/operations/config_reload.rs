//! A changed file is applied immediately and atomically, without disturbing unaffected clients.

use std::net::{SocketAddr, TcpStream};
use std::process::Command;
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use weft_proto::media::Kind;
use weft_tests::deadline::Deadline;
use weft_tests::process::{Process, code};
use weft_tests::rtsp::Player;
use weft_tests::server::{Ports, Server};
use weft_tests::sys::Signal;
use weft_tests::{ffmpeg, ports, tools, wait};

const RELOADED: &str = "configuration reloaded";

/// Publishes one stream and reads it with `readers` clients. The process fails if a frame is lost or a reader is
/// disconnected.
fn load(server: &Server, readers: u32, seconds: u32) -> Process {
    let mut chaos = Command::new(tools::chaos());
    chaos.args(["load", "--publish", &server.rtsp("load"), "--readers", &readers.to_string(), "--quiet"]);
    chaos.args(["--bitrate", "200k", "--join-rate", "400/s", "--duration", &format!("{seconds}s")]);
    Process::start("the load", chaos)
}

/// Waits until the port is closed. Each worker closes its own socket, so this is not immediate.
fn wait_closed(address: SocketAddr) {
    wait::until("the old port to be closed", 10, || TcpStream::connect(address).is_err().then_some(()));
}

/// Reports each video frame until the stream stops. The server would drop a reader that pauses while the test waits.
fn read_in_background(mut player: Player) -> mpsc::Receiver<()> {
    let (sender, frames) = mpsc::channel();
    let units = std::iter::from_fn(move || player.next(Instant::now() + Duration::from_secs(10)).ok().flatten());
    thread::spawn(move || units.filter(|unit| unit.kind == Kind::Video).try_for_each(|_| sender.send(())));
    frames
}

#[test]
fn unrelated_changes_leave_readers_undisturbed() {
    let _limit = Deadline::seconds(120);
    // Without a capacity, a busy machine would make it refuse some of the readers.
    let server = Server::with("capacityReaders: 1000");
    let mut load = load(&server, 200, 6);
    wait::until("200 readers", 30, || (server.path("load")?["readers"].as_array()?.len() == 200).then_some(()));
    // Disable RTSPS, add a path, and change the log level, a timeout, the multicast port, the API origin and the path
    // defaults.
    let ports = Ports { multicast: ports::udp_pair(), ..server.ports() };
    let more = "capacityReaders: 1000\nwriteTimeout: 7s\napiAllowOrigins: ['https://a.example']\npathDefaults: {readerHold: 3s}";
    let changed = ports.configuration(more).replace("rtspEncryption: optional", "rtspEncryption: no");
    server.rewrite(&(changed.replace("logLevel: debug", "logLevel: info") + "  other: {maxReaders: 1}\n"));
    server.wait_log(&[RELOADED, "logLevel", "writeTimeout", "paths.other", "rtspEncryption"]);
    wait_closed(([127, 0, 0, 1], ports.rtsps).into());
    server.rewrite("rtspAddress: [\n");
    server.wait_log(&["configuration not reloaded"]);
    let status = load.wait(60);
    assert_eq!(code(status), Ok(0), "{}", load.log());
}

#[test]
fn invalid_file_is_rejected_with_location() {
    let _limit = Deadline::seconds(60);
    let mut server = Server::start();
    let broken = server.ports().configuration("readTimeout: soon\nrtspAdress: :1");
    server.rewrite(&broken.replace("rtspEncryption: optional", "rtspEncryption: no"));
    server.wait_log(&["weft.yml:", "readTimeout"]);
    server.wait_log(&["unknown key `rtspAdress`", "rtspAddress"]);
    server.wait_log(&["2 errors", "not reloaded"]);
    assert!(TcpStream::connect(("127.0.0.1", server.ports().rtsps)).is_ok(), "RTSPS is still on");
    server.process.assert_running();
}

#[test]
fn sessions_survive_listener_move() {
    let _limit = Deadline::seconds(60);
    let server = Server::start();
    let _publisher = ffmpeg::publish(&server, "cam", 1);
    server.wait_ready("cam");
    let mut player = Player::start(server.rtsp_address(), &server.rtsp("cam"));
    player.video(5);
    let moved = Ports { rtsp: ports::tcp(), ..server.ports() };
    server.rewrite(&moved.configuration(""));
    server.wait_log(&[RELOADED, "rtspAddress"]);
    wait_closed(server.rtsp_address());
    let address = ([127, 0, 0, 1], moved.rtsp).into();
    Player::start(address, &format!("rtsp://127.0.0.1:{}/cam", moved.rtsp)).video(5);
    for _ in 0..50 {
        player.video(5);
    }
}

#[test]
fn listeners_change_host_on_same_port() {
    let _limit = Deadline::seconds(90);
    let server = Server::start();
    let _publisher = ffmpeg::publish_rtsp(&server, "cam", 1, "udp");
    server.wait_ready("cam");
    let frames = read_in_background(Player::start(server.rtsp_address(), &server.rtsp("cam")));
    let here = server.ports().configuration("");
    for (times, host, elsewhere) in [(1, "", true), (2, "127.0.0.1", false), (3, "0.0.0.0", true)] {
        server.rewrite(&here.replace("Address: 127.0.0.1:", &format!("Address: {host}:")));
        wait::until("the reload", 20, || (server.process.log().matches(RELOADED).count() == times).then_some(()));
        let Ports { rtsp, rtsps, rtmp, rtmps, hls, api, .. } = server.ports();
        for port in [rtsp, rtsps, rtmp, rtmps, hls, api] {
            assert!(TcpStream::connect(("127.0.0.1", port)).is_ok(), "{host}:{port}");
            let other = (std::net::Ipv4Addr::new(127, 0, 0, 2), port).into();
            if elsewhere { drop(TcpStream::connect(other).expect("the other address")) } else { wait_closed(other) }
        }
        frames.try_iter().for_each(drop);
        for _ in 0..50 {
            wait::until(format!("a video frame after reload {times}"), 5, || frames.try_recv().ok());
        }
        // New sessions, including UDP ones, use the new sockets.
        let path = format!("cam-{times}");
        let _publisher = ffmpeg::publish_rtsp(&server, &path, 1, "udp");
        server.wait_ready(&path);
        Player::start(server.rtsp_address(), &server.rtsp(&path)).video(5);
    }
}

#[test]
fn port_conflict_on_new_host_aborts_reload() {
    let _limit = Deadline::seconds(60);
    let server = Server::start();
    let other = std::net::TcpListener::bind(("127.0.0.2", server.ports().rtsp)).expect("bind another host's port");
    let wide = format!("rtspAddress: 0.0.0.0:{}", server.ports().rtsp);
    let here = server.ports().configuration("");
    server.rewrite(&here.replace(&format!("rtspAddress: 127.0.0.1:{}", server.ports().rtsp), &wide));
    server.wait_log(&["not reloaded", "RTSP", &format!("pid {}", std::process::id())]);
    assert!(TcpStream::connect(server.rtsp_address()).is_ok());
    drop(other);
}

#[test]
fn port_conflict_aborts_reload() {
    let _limit = Deadline::seconds(60);
    let server = Server::start();
    let holder = Server::start();
    let wanted = Ports { rtsp: holder.ports().rtsp, ..server.ports() };
    server.rewrite(&wanted.configuration("pathDefaults: {maxReaders: 1}"));
    server.wait_log(&["not reloaded", "RTSP", &format!("pid {}", holder.process.pid())]);
    assert!(TcpStream::connect(server.rtsp_address()).is_ok());
    assert!(!server.process.log().contains(RELOADED));
}

#[test]
fn removing_path_ends_only_its_sessions() {
    let _limit = Deadline::seconds(60);
    let server = Server::start();
    let configuration = server.ports().configuration("");
    let paths = |names: &[&str]| {
        let named: String = names.iter().map(|name| format!("  {name}: {{}}\n")).collect();
        configuration.replace("  all_others:\n", &named)
    };
    server.rewrite(&paths(&["one", "two"]));
    server.wait_log(&[RELOADED]);
    let mut publishers = [ffmpeg::publish(&server, "one", 1), ffmpeg::publish(&server, "two", 1)];
    server.wait_ready("one");
    server.wait_ready("two");
    let mut players = ["one", "two"].map(|path| Player::start(server.rtsp_address(), &server.rtsp(path)));
    server.rewrite(&paths(&["two"]));
    server.wait_log(&["publisher left", "the configuration no longer allows the path", "one"]);
    publishers[0].wait(15);
    let limit = Instant::now() + Duration::from_secs(10);
    while let Ok(unit) = players[0].next(limit) {
        assert!(unit.is_some(), "the reader of the removed path was not disconnected");
    }
    for _ in 0..50 {
        players[1].video(5);
    }
}

#[test]
fn sighup_reloads_file_and_certificate() {
    let _limit = Deadline::seconds(60);
    let server = Server::start();
    server.process.signal(Signal::HangUp);
    server.wait_log(&[RELOADED]);
    let served = || {
        let mut openssl = Command::new("openssl");
        openssl.args(["s_client", "-connect", &format!("127.0.0.1:{}", server.ports().rtsps)]);
        let output = openssl.stdin(std::process::Stdio::null()).output().expect("run openssl");
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        text.split_once("-----BEGIN CERTIFICATE-----").map(|(_, rest)| rest[..200].to_owned())
    };
    let before = served();
    assert!(before.is_some());
    weft_tests::server::certificate(server.folder());
    wait::until("the new certificate to be served", 20, || (served()? != *before.as_ref()?).then_some(()));
}
