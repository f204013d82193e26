//! RTSP sessions over an in-memory connection.

use std::rc::Rc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use futures_util::FutureExt as _;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::Instant;
use weft_media::testing::{FRAME_BYTES, SDP, push_frame};
use weft_proto::rtp::{RtcpItem, rtcp};
use weft_proto::rtsp::{MessageReader, Method, RtspMessage, StatusCode};
use weft_serve::limits::HANDSHAKE_TIMEOUT;
use weft_serve::session::SessionEnd;
use weft_serve::session::permit::Role;
use weft_serve::session::stream_loop::cases::assert_frames_are_published_before;
use weft_serve::session::stream_loop::{Accepted, StreamLoop};
use weft_serve::session::testing::{PORT, TestClient, TestConnection, TestNode};
use weft_serve::shared_cases;

use super::server::LocalServer;
use super::session::Session;

struct RtspTestClient {
    connection: TestConnection,
    reader: MessageReader,
    /// Header lines sent with every request.
    headers: String,
}

impl RtspTestClient {
    /// Formats a request. `rest` holds any further header lines, the blank line and the body.
    fn request(&self, method: &str, path: &str, rest: &str) -> Vec<u8> {
        format!("{method} rtsp://localhost/{path} RTSP/1.0\r\nCSeq: 1\r\n{}{rest}", self.headers).into()
    }

    async fn send(&mut self, method: &str, path: &str, rest: &str) {
        let request = self.request(method, path, rest);
        self.connection.stream.write_all(&request).await.unwrap();
    }

    async fn next(&mut self) -> RtspMessage {
        loop {
            if let Some(incoming) = self.reader.next().unwrap() {
                return incoming;
            }
            assert_ne!(self.connection.stream.read_buf(self.reader.buffer()).await.unwrap(), 0, "closed");
        }
    }

    async fn status(&mut self) -> StatusCode {
        loop {
            let RtspMessage::Response(response) = self.next().await else { continue };
            if let Some(session) = response.headers.get("Session").filter(|_| !self.headers.contains("Session")) {
                self.headers += &format!("Session: {}\r\n", session.split(';').next().unwrap());
            }
            return response.status;
        }
    }

    async fn succeeds(&mut self, method: &str, path: &str, rest: &str) -> bool {
        self.send(method, path, rest).await;
        self.status().await == StatusCode::OK
    }
}

impl TestClient for RtspTestClient {
    async fn connect(node: &TestNode) -> Self {
        let local =
            Rc::new(LocalServer { server: node.server(), worker: node.worker.clone(), udp: None, secure_udp: None });
        let connection = node.connect(|accepted| Session::new(local, accepted));
        Self { connection, reader: MessageReader::new(), headers: String::new() }
    }

    async fn begin(&mut self, role: Role, password: Option<&str>) -> bool {
        if let Some(password) = password {
            self.headers += &format!("Authorization: Basic {}\r\n", STANDARD.encode(format!("joe:{password}")));
        }
        let description = format!("Content-Type: application/sdp\r\nContent-Length: {}\r\n\r\n{SDP}", SDP.len());
        let (first, rest, mode, last) = match role {
            Role::Reader => ("DESCRIBE", "\r\n", "", "PLAY"),
            Role::Publisher => ("ANNOUNCE", description.as_str(), ";mode=record", "RECORD"),
        };
        let transport = format!("Transport: RTP/AVP/TCP;unicast;interleaved=0-1{mode}\r\n\r\n");
        self.succeeds(first, "cam", rest).await
            && self.succeeds("SETUP", "cam/trackID=0", &transport).await
            && self.succeeds(last, "cam", "\r\n").await
    }

    async fn send_frame(&mut self, number: u8) {
        let timestamp = (u32::from(number) * FRAME_BYTES as u32).to_be_bytes();
        let head = [b'$', 0, 0, 12 + FRAME_BYTES as u8, 0x80, 0, 0, number];
        let packet = [&head[..], &timestamp, b"ssrc", &[number; FRAME_BYTES]].concat();
        self.connection.stream.write_all(&packet).await.unwrap();
    }

    async fn next_frame(&mut self) -> Option<u8> {
        loop {
            let RtspMessage::Interleaved { channel, data } = self.next().await else { continue };
            if channel == 0 {
                return data.last().copied();
            }
            if rtcp::parse(&data).any(|item| matches!(item, RtcpItem::Bye { .. })) {
                return None;
            }
        }
    }

    fn ping() -> Vec<u8> {
        b"OPTIONS rtsp://localhost/cam RTSP/1.0\r\nCSeq: 1\r\n\r\n".into()
    }

    fn malformed() -> Vec<u8> {
        b"OPTIONS * RTSP/1.0\r\nCSeq: 1\r\nContent-Length: 999999999\r\n\r\n".into()
    }

    fn connection(&mut self) -> &mut TestConnection {
        &mut self.connection
    }
}

shared_cases!(RtspTestClient);

#[actix::test]
async fn frames_before_teardown_are_published() {
    assert_frames_are_published_before(|client: &RtspTestClient| client.request("TEARDOWN", "cam", "\r\n")).await;
}

#[actix::test]
async fn frames_before_pause_are_published() {
    assert_frames_are_published_before(|client: &RtspTestClient| client.request("PAUSE", "cam", "\r\n")).await;
}

#[actix::test]
async fn pipelined_requests_yield_to_other_clients() {
    let node = TestNode::start("");
    let local =
        Rc::new(LocalServer { server: node.server(), worker: node.worker.clone(), udp: None, secure_udp: None });
    let peer = ([127, 0, 0, 1], 1).into();
    let session = Session::new(
        local,
        Accepted { peer, is_proxied: false, local_ip: peer.ip(), local_port: 554, is_encrypted: false },
    );
    let (requests, mut responses) = (RtspTestClient::ping().repeat(2000), Vec::new());
    let admitted = node.services.admission.admit(PORT, peer.ip()).unwrap();
    assert!(StreamLoop::new(session, admitted, &requests[..], &mut responses).run().now_or_never().is_none());
    let answered = String::from_utf8(responses).unwrap().matches("200 OK").count();
    assert!((1..100).contains(&answered), "{answered}");
}

#[actix::test]
async fn pending_request_blocks_neither_media_nor_drain() {
    let node = TestNode::start("");
    let mut publication = node.publish().await;
    let mut client = RtspTestClient::connect(&node).await;
    assert!(client.begin(Role::Reader, None).await);
    *node.backend.auth_delay.lock() = Duration::from_secs(5);
    let asked = Instant::now();
    client.send("DESCRIBE", "other", "\r\n").await;
    tokio::time::sleep(Duration::from_secs(1)).await;
    push_frame(&mut publication, 1);
    assert_eq!(client.next_frame().await, Some(1));
    node.services.fabric.drain();
    let RtspMessage::Request(request) = client.next().await else { panic!("no request") };
    assert_eq!((request.method, request.uri.as_str()), (Method::Redirect, "rtsp://b.example:554/cam"));
    assert_eq!(asked.elapsed().as_secs(), 1);
    assert_eq!(client.status().await, StatusCode::SERVICE_UNAVAILABLE);
    assert_eq!(client.connection.record.status().path, "cam");
}

#[actix::test]
async fn half_closed_client_gets_ordered_responses() {
    let node = TestNode::start("");
    *node.backend.auth_delay.lock() = Duration::from_millis(500);
    let mut client = RtspTestClient::connect(&node).await;
    client.send("DESCRIBE", "cam", "\r\n").await;
    client.send("OPTIONS", "cam", "\r\n").await;
    client.connection.stream.shutdown().await.unwrap();
    assert_eq!([client.status().await, client.status().await], [StatusCode::NOT_FOUND, StatusCode::OK]);
}

#[actix::test]
async fn pipelining_does_not_extend_handshake_timeout() {
    let node = TestNode::start("");
    *node.backend.auth_delay.lock() = Duration::from_millis(770);
    let mut client = RtspTestClient::connect(&node).await;
    for _ in 0..50 {
        client.send("DESCRIBE", "cam", "\r\n").await;
    }
    assert!(matches!(client.connection.ended_within(HANDSHAKE_TIMEOUT.as_secs() + 1).await, SessionEnd::TimedOut(_)));
}
