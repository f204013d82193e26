//! Bad input on the RTMP port closes at most its own connection and affects neither the node nor its readers.

use std::io::{ErrorKind, Read, Write};
use std::net::Ipv4Addr;
use std::thread;
use std::time::{Duration, Instant};

use weft_proto::rtmp::OutboundMessage;
use weft_proto::rtmp::message::kind;
use weft_tests::deadline::Deadline;
use weft_tests::rtmp::{self, Connection, Player, chunked, media};
use weft_tests::server::Server;
use weft_tests::{ffmpeg, wait};

const CLIENT_IP: Ipv4Addr = Ipv4Addr::LOCALHOST;

/// Starts a server with a publisher and a player that must stay unaffected.
fn start_with_stream() -> (Server, weft_tests::process::Process, Player) {
    let server = Server::start();
    let publisher = ffmpeg::publish_rtmp(&server, "live/cam", 1);
    server.wait_ready("live/cam");
    let mut player = Player::start(server.rtmp_address(), "live/cam");
    player.video(5);
    (server, publisher, player)
}

fn assert_playing(player: &mut Player) {
    let mut last = player.video(5).micros;
    for _ in 0..50 {
        last = next_frame(player, last);
    }
}

/// Returns the next frame's timestamp, which must closely follow `last`.
fn next_frame(player: &mut Player, last: i64) -> i64 {
    let next = player.video(5).micros;
    assert!(next > last && next - last < 500_000, "from {last} to {next}");
    next
}

/// Whether the server closes the connection in time.
fn is_closed(socket: &socket2::Socket) -> bool {
    let limit = Instant::now() + Duration::from_secs(20);
    let mut chunk = [0; 4096];
    while Instant::now() < limit {
        socket.set_read_timeout(Some(Duration::from_secs(1))).unwrap();
        match (&*socket).read(&mut chunk) {
            Ok(0) => return true,
            Ok(_) => {}
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => {}
            Err(_) => return true,
        }
    }
    false
}

/// Sends bytes after a handshake and returns whether the server closes the connection.
fn refused(server: &Server, bytes: &[u8]) -> bool {
    let socket = rtmp::connect(server.rtmp_address(), CLIENT_IP, None).unwrap();
    rtmp::handshake(&socket).unwrap();
    // It may have closed before all is sent.
    let _ = (&socket).write_all(bytes);
    is_closed(&socket)
}

fn command(payload: Vec<u8>) -> Vec<u8> {
    chunked(&OutboundMessage { kind: kind::COMMAND, stream_id: 0, payload: payload.into() }, 0)
}

#[test]
fn amf_bombs_and_bad_chunks_close_connection() {
    let _limit = Deadline::seconds(120);
    let (server, _publisher, mut player) = start_with_stream();
    let name = b"\x02\0\x07connect\0\x3f\xf0\0\0\0\0\0\0";
    // Nested arrays, nested objects, and a long run of nulls.
    for bomb in [[10u8, 0, 0, 0, 1].repeat(12_000), [3u8, 0, 1, b'a'].repeat(15_000), vec![5; 60_000]] {
        assert!(refused(&server, &command([&name[..], &bomb].concat())));
    }
    // A string that extends past the end of the message.
    assert!(refused(&server, &command([&name[..], &[12, 0xff, 0xff, 0xff, 0xff]].concat())));
    // A command over the size limit.
    assert!(refused(&server, &command(vec![0; 100_000])));
    for size in [0u32, 0x8000_0000, u32::MAX] {
        let payload = size.to_be_bytes().to_vec().into();
        assert!(refused(&server, &chunked(&OutboundMessage { kind: kind::SET_CHUNK_SIZE, stream_id: 0, payload }, 0)));
    }
    // A chunk header that needs a previous one, then a command before `connect`.
    assert!(refused(&server, &[0xc9, 0, 0, 0]));
    assert!(refused(&server, &command(b"\x02\0\x04play\0\0\0\0\0\0\0\0\0".to_vec())));
    assert_playing(&mut player);
    assert_eq!(server.api("/health").status, 200);
}

#[test]
fn announced_sizes_are_not_preallocated() {
    let _limit = Deadline::seconds(120);
    let (server, _publisher, mut player) = start_with_stream();
    // A client that is not publishing announces 60 KB on each of 60 chunk streams.
    let begun =
        |id: u8, length: u32| [&[id, 0, 0, 0][..], &length.to_be_bytes()[1..], &[9, 1, 0, 0, 0], &[0; 128]].concat();
    assert!(refused(&server, &(3..63).flat_map(|id| begun(id, 60_000)).collect::<Vec<_>>()));
    let before = server.process.memory();
    let mut held = Vec::new();
    for number in 0..16 {
        // A publisher may send large messages, but not 16 MB on every stream.
        let mut publisher = Connection::open(server.rtmp_address(), &format!("live/x{number}"), true, None).unwrap();
        publisher.wait_accepted().unwrap();
        let grow = chunked(
            &OutboundMessage {
                kind: kind::SET_CHUNK_SIZE,
                stream_id: 0,
                payload: 0x7fff_ffffu32.to_be_bytes().to_vec().into(),
            },
            0,
        );
        publisher.send_bytes(&grow).unwrap();
        let header = [&[40, 0, 0, 0][..], &0xff_fff0u32.to_be_bytes()[1..], &[9, 1, 0, 0, 0]].concat();
        publisher.send_bytes(&header).unwrap();
        held.push(publisher);
    }
    assert_playing(&mut player);
    assert!(server.process.memory() < before + (32 << 20), "announced sizes are not allocated");
}

#[test]
fn malformed_tags_drop_only_their_frame() {
    let _limit = Deadline::seconds(120);
    let (server, _publisher, mut player) = start_with_stream();
    let mut publisher = Connection::open(server.rtmp_address(), "live/lies", true, None).unwrap();
    let id = publisher.wait_accepted().unwrap();
    for (body, kind) in [
        // NAL units longer than their message, a garbage configuration, and an AAC frame before its configuration.
        (vec![0x17, 1, 0, 0, 0, 0x7f, 0xff, 0xff, 0xff, 0x65], kind::VIDEO),
        (vec![0x17, 0, 0, 0, 0, 1, 2, 3], kind::VIDEO),
        (vec![0xaf, 1, 0x21, 0x10], kind::AUDIO),
        (vec![], kind::VIDEO),
    ] {
        if !body.is_empty() {
            publisher.send(&media(kind, id, body), 0).unwrap();
        }
    }
    // G.711 is still accepted.
    for n in 0..200u32 {
        publisher.send(&media(kind::AUDIO, id, [&[0x72][..], &[0xd5; 160]].concat()), n * 20).unwrap();
    }
    wait::until("the valid track", 10, || {
        let path = server.path("live/lies")?;
        (path["tracks"][0] == "G711").then_some(())
    });
    // Multitrack packets whose tracks overrun the packet are dropped and counted, and the valid track continues.
    let count = |name: &str| server.path("live/lies").expect("it still publishes")[name].as_u64().expect("a number");
    let (errors, bytes) = (count("inboundFramesInError"), count("inboundBytes"));
    let lying = [&[0x95, 0x11][..], b"Opus", &[0, 0xff, 0xff, 0xff, 1]].concat();
    for n in 200..250u32 {
        publisher.send(&media(kind::AUDIO, id, lying.clone()), n * 20).unwrap();
        publisher.send(&media(kind::AUDIO, id, [&[0x72][..], &[0xd5; 160]].concat()), n * 20).unwrap();
    }
    wait::until("the malformed packets to be counted", 10, || {
        (count("inboundFramesInError") == errors + 50).then_some(())
    });
    wait::until("the valid track to continue", 10, || (count("inboundBytes") >= bytes + 50 * 160).then_some(()));
    assert_eq!(server.path("live/lies").unwrap()["ready"], true);
    assert_playing(&mut player);
}

#[test]
fn garbage_and_partial_handshakes_are_closed() {
    let _limit = Deadline::seconds(120);
    let (server, _publisher, mut player) = start_with_stream();
    let mut half = Vec::new();
    for bytes in [&b"\x03"[..], b"\x03half a handshake", &[]] {
        let socket = rtmp::connect(server.rtmp_address(), CLIENT_IP, None).unwrap();
        (&socket).write_all(bytes).unwrap();
        half.push(socket);
    }
    for bytes in
        [&b"GET / HTTP/1.1\r\n\r\n"[..], b"\x16\x03\x01\x02\x00\x01\x00", b"DESCRIBE rtsp://h/cam RTSP/1.0\r\n"]
    {
        let socket = rtmp::connect(server.rtmp_address(), CLIENT_IP, None).unwrap();
        (&socket).write_all(bytes).unwrap();
        assert!(is_closed(&socket), "{bytes:?}");
    }
    assert_playing(&mut player);
    for socket in half {
        assert!(is_closed(&socket), "slow handshakes time out");
    }
}

/// Opens as many connections from one address as the server accepts, and starts a handshake on each.
fn half_open(server: &Server) -> Vec<socket2::Socket> {
    let greedy = Ipv4Addr::new(127, 0, 0, 2);
    let mut held = Vec::new();
    for _ in 0..3_000 {
        if let Ok(socket) = rtmp::connect(server.rtmp_address(), greedy, None) {
            let _ = (&socket).write_all(&[3; 1000]);
            held.push(socket);
        }
    }
    held
}

#[test]
fn half_open_flood_spares_other_clients() {
    let _limit = Deadline::seconds(120);
    let (server, _publisher, mut player) = start_with_stream();
    let before = server.process.memory();
    let _held = thread::scope(|scope| {
        let opening = scope.spawn(|| half_open(&server));
        // Keep reading, or the player would fall behind regardless of the server.
        let mut last = player.video(5).micros;
        while !opening.is_finished() {
            last = next_frame(&mut player, last);
        }
        opening.join().expect("failed connections are skipped")
    });
    let mut other = Player::start(server.rtmp_address(), "live/cam");
    other.video(5);
    assert_playing(&mut player);
    assert!(server.process.memory() < before + (32 << 20));
}
