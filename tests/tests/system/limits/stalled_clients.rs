//! A hundred clients ignore responses, stop reading media, or never finish a message. The node's memory stays bounded
//! and other clients are still served.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};

use weft_proto::rtmp::OutboundMessage;
use weft_proto::rtmp::message::kind;
use weft_proto::rtsp::Method;
use weft_tests::deadline::Deadline;
use weft_tests::flood::Flood;
use weft_tests::process::Process;
use weft_tests::rtsp::{Player, request};
use weft_tests::server::Server;
use weft_tests::{ffmpeg, rtmp};

const CLIENTS: usize = 100;

/// The memory limit for all clients together, excluding their sockets.
const BYTES_MAX: u64 = 64 << 20;

/// Starts a server with a publisher, and measures its baseline memory.
fn start_with_stream() -> (Server, Process, u64) {
    // Without a capacity, a node that a flood slows down on a busy machine is full, and refuses the other reader.
    let server = Server::with("capacityReaders: 10000");
    let publisher = ffmpeg::publish(&server, "cam", 1);
    server.wait_ready("cam");
    Player::start(server.rtsp_address(), &server.rtsp("cam")).video(5);
    let idle = server.process.memory();
    (server, publisher, idle)
}

/// Asserts that memory stayed bounded and that another reader gets video.
fn assert_unaffected(what: &str, server: &Server, (idle, most): (u64, u64)) {
    let more = most.saturating_sub(idle);
    assert!(more < BYTES_MAX, "{what}: {} MB more", more >> 20);
    let mut other = Player::start(server.rtsp_address(), &server.rtsp("cam"));
    (0..10).for_each(|_| drop(other.video(5)));
}

/// Sends a request and returns the result of a single read.
fn ask(stream: &mut TcpStream, request: &str) -> String {
    stream.write_all(request.as_bytes()).expect("send a request");
    let mut answer = [0; 4096];
    let length = stream.read(&mut answer).expect("an answer");
    String::from_utf8_lossy(&answer[..length]).into_owned()
}

fn session(answer: &str) -> String {
    let line = answer.lines().find_map(|line| line.strip_prefix("Session: ")).unwrap_or_else(|| panic!("{answer}"));
    format!("Session: {}\r\n", line.split(';').next().unwrap_or(line))
}

#[test]
fn unread_responses_apply_backpressure() {
    let _limit = Deadline::seconds(120);
    let (server, _publisher, idle) = start_with_stream();
    let get = |path: &str| format!("GET {path} HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n");
    let uri = server.rtsp("cam");
    let floods: [(&str, SocketAddr, String); 5] = [
        ("OPTIONS", server.rtsp_address(), request(&Method::Options, &uri, 1, "")),
        ("DESCRIBE", server.rtsp_address(), request(&Method::Describe, &uri, 1, "")),
        ("the API", server.api_address(), get("/v3/paths/list")),
        ("HLS", server.hls_address(), get("/cam/")),
        ("WebRTC", server.webrtc_address(), get("/cam/")),
    ];
    for (what, address, text) in floods {
        let mut flood = Flood::connect(address, CLIENTS, |_, _| {});
        let most = flood.send_until_blocked(text.repeat(500).as_bytes(), true, &server.process);
        assert_unaffected(what, &server, (idle, most));
    }
    let ping = OutboundMessage { kind: kind::COMMAND, stream_id: 0, payload: CREATE_STREAM.into() };
    let mut flood = Flood::connect(server.rtmp_address(), CLIENTS, |_, stream| {
        let socket = socket2::Socket::from(stream.try_clone().expect("the same socket"));
        rtmp::handshake(&socket).expect("handshake");
        let connect = OutboundMessage { kind: kind::COMMAND, stream_id: 0, payload: CONNECT.into() };
        stream.write_all(&rtmp::chunked(&connect, 0)).expect("connect to an application");
    });
    let most = flood.send_until_blocked(&rtmp::chunked(&ping, 0).repeat(500), true, &server.process);
    assert_unaffected("RTMP", &server, (idle, most));
}

/// `createStream` with transaction id 2 and a null argument.
const CREATE_STREAM: &[u8] = b"\x02\0\x0ccreateStream\0\x40\0\0\0\0\0\0\0\x05";

/// `connect` with transaction id 1 and `{app: "live"}`.
const CONNECT: &[u8] = b"\x02\0\x07connect\0\x3f\xf0\0\0\0\0\0\0\x03\0\x03app\x02\0\x04live\0\0\x09";

#[test]
fn stalled_readers_do_not_affect_others() {
    let _limit = Deadline::seconds(120);
    let (server, _publisher, idle) = start_with_stream();
    let uri = server.rtsp("cam");
    let mut players = Flood::connect(server.rtsp_address(), CLIENTS, |_, stream| {
        let transport = "Transport: RTP/AVP/TCP;unicast;interleaved=0-1\r\n";
        let own = session(&ask(stream, &request(&Method::Setup, &format!("{uri}/trackID=0"), 1, transport)));
        stream.write_all(request(&Method::Play, &uri, 2, &own).as_bytes()).expect("play");
    });
    // They also send requests, whose responses queue behind the video.
    let most = players.send_until_blocked(
        request(&Method::Options, &uri, 3, "").repeat(500).as_bytes(),
        true,
        &server.process,
    );
    assert_unaffected("RTSP", &server, (idle, most));
    let silent: Vec<_> =
        (0..CLIENTS).map(|_| rtmp::Player::start_with(server.rtmp_address(), "cam", Some(4096))).collect();
    assert_unaffected("RTMP", &server, (idle, server.process.memory()));
    drop(silent);
}

/// Announces a video track and sends SETUP and RECORD.
fn begin_publishing(stream: &mut TcpStream, uri: &str) {
    const SDP: &str = "v=0\r\no=- 0 0 IN IP4 0.0.0.0\r\ns=x\r\nt=0 0\r\nm=video 0 RTP/AVP 96\r\na=rtpmap:96 H264/90000\r\na=control:trackID=0\r\n";
    let body = format!("Content-Type: application/sdp\r\nContent-Length: {}\r\n", SDP.len());
    ask(stream, &(request(&Method::Announce, uri, 1, &body) + SDP));
    let transport = "Transport: RTP/AVP/TCP;unicast;interleaved=0-1;mode=record\r\n";
    let own = session(&ask(stream, &request(&Method::Setup, &format!("{uri}/trackID=0"), 2, transport)));
    ask(stream, &request(&Method::Record, uri, 3, &own));
}

/// The first 15 MB of a keyframe in fragments of 1,400 bytes.
fn endless_frame() -> Vec<u8> {
    let fragment = |number: u16| {
        let begins = if number == 0 { 0x80 } else { 0 };
        let head =
            [&[b'$', 0, 5, 134, 0x80, 96][..], &number.to_be_bytes(), &[0, 0, 0, 9, 0, 0, 0, 7, 0x7c, 5 | begins]];
        [&head.concat()[..], &[0x88; 1400]].concat()
    };
    (0..11_000).flat_map(fragment).collect()
}

#[test]
fn unfinished_messages_use_bounded_memory() {
    let _limit = Deadline::seconds(120);
    let (server, _publisher, idle) = start_with_stream();
    let post = |path: &str, kind: &str, length: usize| {
        format!("POST {path} HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Type: {kind}\r\nContent-Length: {length}\r\n\r\n")
    };
    for (what, address, head, length) in [
        ("the API", server.api_address(), post("/v3/config/paths/add/x", "application/json", 9 << 20), 9 << 20),
        ("WHIP", server.webrtc_address(), post("/x/whip", "application/sdp", 60_000), 60_000),
    ] {
        let mut flood = Flood::connect(address, CLIENTS, |_, stream| stream.write_all(head.as_bytes()).expect("ask"));
        let most = flood.send_until_blocked(&vec![b'x'; length - 1], false, &server.process);
        assert_unaffected(what, &server, (idle, most));
    }
    let uri = server.rtsp("endless");
    let mut flood = Flood::connect(server.rtsp_address(), CLIENTS, |number, stream| {
        begin_publishing(stream, &format!("{uri}{number}"));
    });
    let most = flood.send_until_blocked(&endless_frame(), false, &server.process);
    assert_unaffected("RTSP", &server, (idle, most));
    drop(flood);

    let mut publishers = Vec::new();
    let mut flood = Flood::connect(server.rtmp_address(), 0, |_, _| {});
    for number in 0..CLIENTS {
        let mut publisher =
            rtmp::Connection::open(server.rtmp_address(), &format!("live/x{number}"), true, None).expect("connect");
        publisher.wait_accepted().expect("publish");
        let grow = 0x7fff_ffffu32.to_be_bytes().to_vec().into();
        let grow = OutboundMessage { kind: kind::SET_CHUNK_SIZE, stream_id: 0, payload: grow };
        publisher.send_bytes(&rtmp::chunked(&grow, 0)).expect("set the size of chunks");
        publisher.send_bytes(&[6, 0, 0, 0, 0xff, 0xff, 0xf0, 9, 1, 0, 0, 0]).expect("begin a message of 16 MB");
        flood.take(publisher.stream());
        publishers.push(publisher);
    }
    let most = flood.send_until_blocked(&vec![0x17; 0xff_ff00], false, &server.process);
    assert_unaffected("RTMP", &server, (idle, most));
}
