//! `source: redirect` and `fallback` send readers of RTSP, HLS and WHEP elsewhere.

use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpStream};

use weft_tests::decoded;
use weft_tests::publisher::Publisher;
use weft_tests::server::Server;

/// The status of the response, followed by its `Location` if it has one.
fn ask(server: SocketAddr, request: &str) -> String {
    let mut stream = TcpStream::connect(server).unwrap();
    stream.write_all(request.as_bytes()).unwrap();
    let mut head = BufReader::new(stream).lines().map(Result::unwrap).take_while(|line| !line.is_empty());
    let status = head.next().unwrap().split(' ').nth(1).unwrap().to_owned();
    status + &head.find_map(|line| line.to_lowercase().strip_prefix("location:").map(str::to_owned)).unwrap_or_default()
}

fn offer() -> String {
    format!(
        "v=0\r\no=- 1 1 IN IP4 127.0.0.1\r\ns=-\r\nt=0 0\r\na=group:BUNDLE 0\r\nm=video 9 UDP/TLS/RTP/SAVPF 96\r\n\
         c=IN IP4 0.0.0.0\r\na=mid:0\r\na=ice-ufrag:abcd\r\na=ice-pwd:abcdefghijklmnopqrstuvwx\r\na=setup:actpass\r\n\
         a=fingerprint:sha-256 {}\r\na=recvonly\r\na=rtcp-mux\r\na=rtpmap:96 H264/90000\r\n",
        ["AB"; 32].join(":")
    )
}

#[test]
fn rtsp_hls_and_whep_are_redirected() {
    let server = Server::with_paths(
        "pathDefaults: {fallback: /empty}",
        "  slate: {alwaysAvailable: yes, alwaysAvailableTracks: [{codec: H264}]}\n  live/cam: {fallback: /slate}\n  \
         old: {source: redirect, sourceRedirect: /live/cam}\n  ping: {fallback: /pong}\n  pong: {fallback: /ping}\n  \
         moved: {source: redirect, sourceRedirect: 'rtsp://other.example/new'}\n  web: {fallback: 'https://other.example/new'}\n",
    );
    let describe = |path: &str| {
        ask(server.rtsp_address(), &format!("DESCRIBE {}?a=1 RTSP/1.0\r\nCSeq: 1\r\n\r\n", server.rtsp(path)))
    };
    let answers = |path: &str| {
        let body = format!("Content-Type: application/sdp\r\nContent-Length: {}\r\n\r\n{}", offer().len(), offer());
        let playlist = format!("GET /{path}/index.m3u8?a=1&cookieCheck=1 HTTP/1.1\r\nHost: localhost\r\n\r\n");
        let whep = format!("POST /{path}/whep?a=1 HTTP/1.1\r\nHost: localhost\r\n{body}");
        [describe(path), ask(server.hls_address(), &playlist), ask(server.webrtc_address(), &whep)]
    };
    let slate = format!("302 {}", server.rtsp("slate?a=1"));
    assert_eq!(answers("live/cam"), [&slate, "302 ../../slate/index.m3u8?a=1", "307 ../../slate/whep?a=1"]);
    assert_eq!(answers("moved"), ["302 rtsp://other.example/new", "404", "404"]);
    assert_eq!(
        answers("web"),
        ["404", "302 https://other.example/new/index.m3u8", "307 https://other.example/new/whep"]
    );
    assert_eq!([answers("empty"), answers("ping")], [["404"; 3]; 2], "no loops");
    assert_eq!(server.path("old").unwrap()["source"]["type"], "redirect");

    server.wait_ready("slate");
    decoded::wait(&server.rtsp("old"), 1, 0);
    decoded::wait(&server.hls("old"), 1, 0);

    assert!(Publisher::start(server.rtsp_address(), "old").is_err());
    let _publisher = Publisher::start(server.rtsp_address(), "live/cam").unwrap();
    assert_eq!(describe("live/cam"), "200");
}
