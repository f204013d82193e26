//! `stream.flv`, `.ts`, `.mp4` and `.mjpeg`, as responses and over WebSockets.

use std::io::{BufRead as _, BufReader, Read, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::process::Command;
use std::time::{Duration, Instant};

use weft_tests::browser::{Browser, number, screenshot};
use weft_tests::clients::Client::Ffmpeg9;
use weft_tests::clients::Transport::Tcp;
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::figures::print_figure;
use weft_tests::media::{Audio, Media, Video};
use weft_tests::process::Process;
use weft_tests::server::Server;
use weft_tests::urls::Urls;
use weft_tests::{decoded, http, signal, tools, wait};

const UPGRADE: &str = "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n\
                       Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n";

/// The options with which ffmpeg publishes M-JPEG.
pub(crate) const M_JPEG: &str =
    "-c:v mjpeg -pix_fmt yuvj420p -huffman default -force_duplicated_matrix 1 -an -f rtsp -rtsp_transport tcp";

const AUDIO_TAG: u8 = 8;
const VIDEO_TAG: u8 = 9;

/// Sends a request, and returns the response's head and the rest. HTTP/1.0 has no chunks.
fn open(address: SocketAddr, target: &str, headers: &str) -> (String, BufReader<TcpStream>) {
    let mut socket = TcpStream::connect(address).expect("a connection");
    let version = if headers.contains("Upgrade") { "1.1" } else { "1.0" };
    write!(socket, "GET {target} HTTP/{version}\r\nHost: {address}\r\n{headers}\r\n").expect("a request");
    let (mut reader, mut head) = (BufReader::new(socket), String::new());
    while !head.ends_with("\r\n\r\n") {
        assert!(reader.read_line(&mut head).expect("a head") > 0, "{head}");
    }
    (head, reader)
}

fn take(reader: &mut impl Read, count: usize) -> Vec<u8> {
    let mut bytes = vec![0; count];
    reader.read_exact(&mut bytes).expect("more of the stream");
    bytes
}

fn big_endian(bytes: &[u8]) -> usize {
    bytes.iter().fold(0, |sum, byte| sum << 8 | usize::from(*byte))
}

/// The next FLV tag's type, time in milliseconds, and body.
fn tag(reader: &mut impl Read) -> (u8, usize, Vec<u8>) {
    let header = take(reader, 11);
    let body = take(reader, big_endian(&header[1..4]));
    assert_eq!(big_endian(&take(reader, 4)), 11 + body.len());
    (header[0], big_endian(&header[4..7]), body)
}

/// Opens an FLV stream, and returns the flags of its header.
fn open_flv(server: &Server, query: &str) -> (u8, BufReader<TcpStream>) {
    let (head, mut reader) = open(server.hls_address(), &format!("/cam/stream.flv{query}"), "");
    assert!(head.contains("video/x-flv") && head.contains("x-accel-buffering: no"), "{head}");
    (take(&mut reader, 13)[4], reader)
}

fn publish(server: &impl Urls, path: &str, video: Video, audio: Audio) -> Process {
    Ffmpeg9.publish_looping(server, Tcp, path, Media::new(video, audio))
}

fn two_nodes() -> (Cluster, Process) {
    let cluster = Cluster::with(&["a", "b"].map(|name| Setup::new(name).with_all_protocols()));
    let publisher = publish(&cluster.nodes[0], "cam", Video::H264Reordered, Audio::Pcmu);
    cluster.wait_readable("cam");
    (cluster, publisher)
}

#[test]
fn ffmpeg_decodes_each_format_from_another_node() {
    let _limit = Deadline::seconds(120);
    let (cluster, _publisher) = two_nodes();
    for format in ["flv", "ts", "mp4"] {
        decoded::wait(&format!("http://{}/cam/stream.{format}", cluster.nodes[1].hls_address()), 50, 50);
    }
}

#[test]
fn browser_players_play_from_another_node() {
    let _limit = Deadline::seconds(180);
    let (cluster, _publisher) = two_nodes();
    let url = |scheme, format| format!("{scheme}://{}/cam/stream.{format}", cluster.nodes[1].hls_address());
    let players = [
        ("flv-js", url("http", "flv")),
        ("mpegts-js-flv", url("ws", "flv")),
        ("mpegts-js", url("http", "ts")),
        ("mp4-over-websocket", url("ws", "mp4?codecs=h264,aac")),
        ("video-element", url("http", "mp4")),
    ];
    let browser = Browser::for_players(&players, &screenshot("http-streams"));
    browser.open_players();
    for (name, _) in players {
        let state = browser.wait_for(name, 60, |state| number(&state["players"][name], "frames") > 200.0);
        assert_eq!(state["players"][name]["failed"], "", "{name}");
        print_figure(&format!("{name}: freezes {}", state["players"][name]["freezes"]));
    }
}

#[test]
fn flv_announces_and_configures_what_it_sends() {
    let _limit = Deadline::seconds(90);
    let server = Server::with("pathDefaults: {readerHold: 20s}\n");
    let publish_at = |hertz: u32| {
        let options = format!("{} -c:a aac -ar {hertz} -f rtsp -rtsp_transport tcp", signal::H264);
        signal::publish(&options, 1, &server.rtsp("cam"))
    };
    let _first = publish_at(48_000);
    server.wait_ready("cam");
    let (flags, mut silent) = open_flv(&server, "?codecs=h264");
    assert!(flags == 1 && (0..50).all(|_| tag(&mut silent).0 != AUDIO_TAG));

    let (flags, mut reader) = open_flv(&server, "");
    let mut audio = std::iter::repeat_with(|| tag(&mut reader)).filter(|tag| tag.0 == AUDIO_TAG).map(|tag| tag.2);
    let config = audio.next().expect("a tag");
    assert_eq!((flags, config[1]), (5, 0), "the configuration comes first");
    let _second = publish_at(44_100);
    assert_ne!(audio.find(|body| body[1] == 0), Some(config));
}

#[test]
fn stalled_reader_gets_no_backlog() {
    let _limit = Deadline::seconds(90);
    let server = Server::with("writeTimeout: 30s\n");
    let _publisher =
        Ffmpeg9.publish_looping(&server, Tcp, "cam", Media::new(Video::H264, Audio::Aac).with_kilobits(4_000));
    server.wait_ready("cam");
    let ((_, mut reader), began) = (open_flv(&server, ""), Instant::now());
    std::thread::sleep(Duration::from_secs(10));
    let (mut video, mut last) = (std::iter::repeat_with(|| tag(&mut reader)).filter(|tag| tag.0 == VIDEO_TAG), 0);
    let (_, millis, body) = video.find(|tag| tag.1 > std::mem::replace(&mut last, tag.1) + 2_000).expect("a skip");
    assert_eq!(body[0] >> 4, 1, "it continues with a keyframe");
    assert!(millis + 3_000 > began.elapsed().as_millis() as usize, "[timing] it continues at {millis} ms");
}

#[test]
fn large_first_group_is_paced() {
    let _limit = Deadline::seconds(90);
    let server = Server::start();
    // Noise without loss: about 3 MB a second, in groups of 6 MB.
    let options = "-vf scale=320:240,noise=alls=100:allf=t -r 25 -c:v libx264 -preset ultrafast -qp 0 -g 50 -an";
    let _publisher = signal::publish(&format!("{options} -f rtsp -rtsp_transport tcp"), 1, &server.rtsp("cam"));
    server.wait_ready("cam");
    for _ in 0..8 {
        let began = Instant::now();
        let (_, mut reader) = open(server.hls_address(), "/cam/stream.mp4", "");
        take(&mut reader, 3_000_000);
        assert!(began.elapsed() > Duration::from_millis(150), "a player's buffer of 2 MB overflows");
    }
}

#[test]
fn default_nginx_adds_no_delay() {
    let _limit = Deadline::seconds(90);
    let server = Server::start();
    // So few bytes would stay in the proxy's buffer for seconds.
    let options = format!("{} -r 5 -b:v 8k -an -f rtsp -rtsp_transport tcp", signal::H264);
    let _publisher = signal::publish(&options, 1, &server.rtsp("cam"));
    server.wait_ready("cam");
    let (_nginx, proxy) = crate::auth::nginx_proxy::start_nginx(&server, server.api_address(), "");
    let (_, mut reader) = open(proxy, "/hls/cam/stream.flv", "");
    take(&mut reader, 13);
    let arrivals = std::iter::repeat_with(|| tag(&mut reader)).map(|_| Instant::now()).take(25).collect::<Vec<_>>();
    let longest = arrivals.windows(2).map(|pair| pair[1] - pair[0]).max().expect("frames");
    assert!(longest < Duration::from_secs(1), "[timing] a frame came after {longest:?}");
}

#[test]
fn websocket_follows_the_access_rules() {
    let _limit = Deadline::seconds(90);
    let users = "authInternalUsers: [{user: any, permissions: [{action: publish}, {action: api}]}, \
                 {user: joe, pass: secret, permissions: [{action: read}]}]\n";
    let login = "Authorization: Basic am9lOnNlY3JldA==\r\n";
    for (allowed, foreign_status) in [("'*', 'https://own.example'", " 401 "), ("'https://own.example'", " 403 ")] {
        let server = Server::with(&format!("{users}hlsAllowOrigins: [{allowed}]\n"));
        let _publisher = publish(&server, "cam", Video::H264, Audio::Aac);
        server.wait_ready("cam");
        let request = |headers: &str| open(server.hls_address(), "/cam/stream.mp4", &format!("{UPGRADE}{headers}"));
        assert!(
            request("").0.contains(" 401 ") && open(server.hls_address(), "/cam/stream.ts", "").0.contains(" 401 ")
        );
        assert!(request(&format!("{login}Origin: https://other.example\r\n")).0.contains(foreign_status));

        let (head, mut socket) = request(&format!("{login}Origin: https://own.example\r\n"));
        assert!(head.contains(" 101 ") && head.contains("s3pPLMBiTxaQ9kYGzzhZRbK+xOo="), "{head}");
        let length = take(&mut socket, 2)[1];
        let text = String::from_utf8(take(&mut socket, length.into())).expect("text");
        assert!(text.contains("video/mp4; codecs=\\\"avc1.") && text.contains("mp4a.40.2"), "{text}");

        let session = server.api("/v3/http/sessions/list").json()["items"][0].clone();
        assert!(session["user"] == "joe" && session["isWebSocket"] == true, "{session}");
        assert_eq!(server.path("cam").expect("the path")["readers"][0]["id"], session["id"]);
        let kick = format!("/v3/httpsessions/kick/{}", session["id"].as_str().expect("an id"));
        assert_eq!(http::post(server.api_address(), &kick).expect("a response").status, 200);
        let mut rest = Vec::new();
        socket.read_to_end(&mut rest).expect("a clean end");
        assert!(rest.ends_with(&[0x88, 2, 0x03, 0xe9]), "a close frame");
        server.wait_readers("cam", 0);
    }
}

#[test]
fn m_jpeg_is_served_only_of_m_jpeg() {
    let _limit = Deadline::seconds(90);
    let server = Server::start();
    let _publishers =
        [signal::publish(M_JPEG, 1, &server.rtsp("jpeg")), publish(&server, "cam", Video::H264, Audio::Aac)];
    ["jpeg", "cam"].iter().for_each(|path| server.wait_ready(path));
    let mut ffprobe = Command::new(tools::ffprobe());
    ffprobe.args("-v error -read_intervals %+#10 -show_entries frame=width -of csv=p=0".split(' '));
    let widths = tools::run(ffprobe.arg(format!("http://{}/jpeg/stream.mjpeg", server.hls_address())));
    assert_eq!(widths.matches("160").count(), 10, "{widths}");
    wait::until("the reader to leave", 20, || {
        (server.api("/v3/httpsessions/list").json()["itemCount"] == 0).then_some(())
    });
    for (target, reason) in [
        ("/cam/stream.mjpeg", "none of the codecs (H264"),
        ("/jpeg/stream.flv", "`transcode: [h264]`"),
        ("/cam/stream.mp4?codecs=hevc", "must be a list of h264"),
    ] {
        let refusal = http::get(server.hls_address(), target).expect("a response");
        assert!(refusal.status == 400 && refusal.body.contains(reason), "{target}: {}", refusal.body);
    }
}

#[test]
fn mp4_suits_safari_and_vlc() {
    let _limit = Deadline::seconds(90);
    let server = Server::start();
    let _publisher = publish(&server, "cam", Video::H264, Audio::Aac);
    server.wait_ready("cam");
    let (head, _) = open(server.hls_address(), "/cam/stream.mp4?a=b", "Range: bytes=0-1\r\n");
    assert!(head.contains("location: index.m3u8?a=b\r\n"), "{head}");

    let (_, mut reader) =
        open(server.hls_address(), "/cam/stream.mp4", "Range: bytes=0-\r\nUser-Agent: VLC/3.0.21 LibVLC/3.0.21\r\n");
    let mut boxes = std::iter::repeat_with(|| {
        let size = big_endian(&take(&mut reader, 4));
        take(&mut reader, size - 4)
    });
    let first = boxes.find(|body| body.starts_with(b"moof")).expect("a fragment");
    assert_eq!(first.windows(4).filter(|name| name == b"tfdt").count(), 2);
}

#[test]
fn websocket_follows_rfc_6455() {
    let _limit = Deadline::seconds(90);
    let server = Server::start();
    let _publisher = publish(&server, "cam", Video::H264, Audio::Aac);
    server.wait_ready("cam");
    let request = |headers: &str| open(server.hls_address(), "/cam/stream.ts", headers);
    let (head, _) = request(&UPGRADE.replace("13", "8"));
    assert!(head.contains(" 400 ") && head.contains("sec-websocket-version: 13"), "{head}");
    // A close with 1000, masked and unmasked.
    for (frame, code) in [(&b"\x88\x82\0\0\0\0\x03\xe8"[..], 1000), (b"\x88\x02\x03\xe8", 1002)] {
        let (head, mut socket) =
            request(&format!("{UPGRADE}Sec-WebSocket-Protocol: a\r\nSec-WebSocket-Protocol: weft\r\n"));
        assert!(head.contains("sec-websocket-protocol: weft"), "{head}");
        socket.get_mut().write_all(frame).expect("a frame");
        let mut rest = Vec::new();
        socket.read_to_end(&mut rest).expect("a clean end");
        assert_eq!(big_endian(&rest[rest.len() - 4..]), 0x8802_0000 + code);
    }
}
