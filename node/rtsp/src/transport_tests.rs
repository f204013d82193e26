//! Tunnels and SRTP over in-memory connections.

use std::rc::Rc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use weft_media::srtp::counter::SrtpReceiver;
use weft_media::testing::{FRAME_BYTES, SDP, cam, push_frame};
use weft_proto::rtp::mikey::MasterKey;
use weft_proto::rtsp::tunnel::{HttpHead, TunnelRequest, encode_post};
use weft_proto::rtsp::{MessageReader, Response, RtspMessage};
use weft_proto::websocket::{FrameKind, masked_frame};
use weft_serve::limits::READ_AHEAD_BYTES_MAX;
use weft_serve::session::stream_loop::Accepted;
use weft_serve::session::testing::{TestConnection, TestNode};

use super::server::LocalServer;
use super::session::Session;
use crate::limits::RTSP_TUNNEL_POSTS_MAX;

struct Peer {
    connection: TestConnection,
    reader: MessageReader,
}

fn start() -> (TestNode, Rc<LocalServer>) {
    let node = TestNode::start("");
    let local = LocalServer { server: node.server(), worker: node.worker.clone(), udp: None, secure_udp: None };
    (node, Rc::new(local))
}

fn request(method: &str, path: &str, rest: &str) -> String {
    format!("{method} rtsp://localhost/{path} RTSP/1.0\r\nCSeq: 1\r\n{rest}")
}

fn announce() -> String {
    request("ANNOUNCE", "cam", &format!("Content-Type: application/sdp\r\nContent-Length: {}\r\n\r\n{SDP}", SDP.len()))
}

fn session_of(response: &Response) -> String {
    format!("Session: {}\r\n\r\n", response.headers.get("Session").unwrap().split(';').next().unwrap())
}

impl Peer {
    fn connect((node, local): &(TestNode, Rc<LocalServer>), is_encrypted: bool) -> Self {
        let connection = node.connect(|accepted| Session::new(local.clone(), Accepted { is_encrypted, ..accepted }));
        Self { connection, reader: MessageReader::new() }
    }

    async fn open(rig: &(TestNode, Rc<LocalServer>), request: &TunnelRequest) -> Self {
        let mut peer = Self::connect(rig, false);
        peer.send(request.write("/", &[])).await;
        peer
    }

    async fn send(&mut self, bytes: impl AsRef<[u8]>) {
        self.connection.stream.write_all(bytes.as_ref()).await.unwrap();
    }

    async fn read(&mut self) -> &mut BytesMut {
        assert_ne!(self.connection.stream.read_buf(self.reader.buffer()).await.unwrap(), 0, "closed");
        self.reader.buffer()
    }

    async fn http_status(&mut self) -> u16 {
        loop {
            if let Some(head) = HttpHead::take(self.read().await, &mut 0).unwrap() {
                return head.status().unwrap();
            }
        }
    }

    async fn next<T>(&mut self, wanted: impl Fn(RtspMessage) -> Option<T>) -> T {
        loop {
            match self.reader.next().unwrap().map(&wanted) {
                Some(Some(found)) => return found,
                Some(None) => {}
                None => _ = self.read().await,
            }
        }
    }

    async fn response(&mut self) -> Response {
        self.next(|message| if let RtspMessage::Response(response) = message { Some(response) } else { None }).await
    }

    async fn ask(&mut self, request: String) -> Response {
        self.send(request).await;
        self.response().await
    }

    async fn rtp(&mut self) -> Bytes {
        self.next(|message| if let RtspMessage::Interleaved { channel: 0, data } = message { Some(data) } else { None })
            .await
    }
}

#[actix::test]
async fn http_tunnel_publishes_during_slow_claim() {
    let rig = start();
    *rig.0.ownership.claim_delay.lock() = Duration::from_secs(2);
    let mut get = Peer::open(&rig, &TunnelRequest::Get("c".into())).await;
    assert_eq!(get.http_status().await, 200);
    Peer::open(&rig, &TunnelRequest::Post("c".into())).await.send(encode_post(announce().as_bytes())).await;
    let session = session_of(&get.response().await);
    // A client may replace its POST connection.
    let mut post = Peer::open(&rig, &TunnelRequest::Post("c".into())).await;
    let setup =
        request("SETUP", "cam/trackID=0", &format!("Transport: RTP/AVP/TCP;interleaved=0-1;mode=record\r\n{session}"));
    post.send(encode_post((setup + &request("RECORD", "cam", &session)).as_bytes())).await;
    for number in 0..1_000u16 {
        let (head, timestamp) = ([b'$', 0, 0, 12 + FRAME_BYTES as u8, 0x80, 0], u32::from(number) * FRAME_BYTES as u32);
        let packet = [&head[..], &number.to_be_bytes(), &timestamp.to_be_bytes(), b"ssrc", &[1; FRAME_BYTES]].concat();
        post.send(encode_post(&packet)).await;
    }
    post.send(encode_post(request("OPTIONS", "cam", "\r\n").as_bytes())).await;
    for _ in 0..3 {
        assert_eq!(get.response().await.status.code(), 200);
    }
    assert_eq!(rig.0.services.fabric.describe(&cam()).unwrap().inbound_bytes, 1_000 * FRAME_BYTES as u64);
    drop(get);
    post.connection.ended_within(2).await;
}

#[actix::test]
async fn unmatched_tunnel_requests_are_refused() {
    let (rig, get, post) = (start(), TunnelRequest::Get("c".into()), TunnelRequest::Post("c".into()));
    assert_eq!(Peer::open(&rig, &post).await.http_status().await, 400);
    let mut open = vec![Peer::open(&rig, &get).await];
    assert_eq!(open[0].http_status().await, 200);
    assert_eq!(Peer::open(&rig, &get).await.http_status().await, 400);
    for _ in 0..RTSP_TUNNEL_POSTS_MAX {
        open.push(Peer::open(&rig, &post).await);
    }
    assert_eq!(Peer::open(&rig, &post).await.http_status().await, 400);
    // Without an authorized request, the tunnel and its POST connections are dropped.
    for peer in &mut open {
        peer.connection.ended_within(13).await;
    }
}

#[actix::test]
async fn websocket_answers_ping_and_close() {
    let rig = start();
    let mut peer = Peer::open(&rig, &TunnelRequest::websocket([1; 16])).await;
    assert_eq!(peer.http_status().await, 101);
    peer.send(b"\x89\x82\0\0\0\0hi").await;
    assert_eq!(peer.read().await.split(), b"\x8a\x02hi"[..]);
    peer.send(masked_frame(FrameKind::Close, &[], [1; 4])).await;
    assert_eq!(peer.read().await.split(), b"\x88\0"[..]);
}

#[actix::test]
async fn websocket_bounds_pipelined_requests() {
    let rig = start();
    *rig.0.backend.auth_delay.lock() = Duration::from_secs(1);
    let mut peer = Peer::open(&rig, &TunnelRequest::websocket([1; 16])).await;
    let mut sent = 0;
    let flood = async {
        loop {
            // Each request needs a new permit, and so keeps the session waiting.
            let describe = request("DESCRIBE", &format!("cam{sent}"), "\r\n");
            let frame = masked_frame(FrameKind::Binary, describe.as_bytes(), [1; 4]);
            peer.send(&frame).await;
            sent += frame.len();
        }
    };
    assert!(tokio::time::timeout(Duration::from_secs(9), flood).await.is_err());
    assert!(sent < 7 * READ_AHEAD_BYTES_MAX, "{sent}");
}

#[actix::test]
async fn srtp_indices_continue_after_pause() {
    let rig = start();
    let (mut publication, mut peer) = (rig.0.publish().await, Peer::connect(&rig, true));
    let set_up = peer.ask(request("SETUP", "cam/trackID=0", "Transport: RTP/SAVP/TCP;interleaved=0-1\r\n\r\n")).await;
    let key = MasterKey::from_header(set_up.headers.get("KeyMgmt").unwrap()).unwrap();
    let mut receiver = SrtpReceiver::new(&key).unwrap();
    for number in 1..=2 {
        peer.ask(request("PLAY", "cam", &session_of(&set_up))).await;
        push_frame(&mut publication, number);
        // The receiver refuses an index that it has seen.
        while receiver.unprotect_rtp(&peer.rtp().await).unwrap().last() != Some(&number) {}
        peer.ask(request("PAUSE", "cam", &session_of(&set_up))).await;
    }
}

#[actix::test]
async fn srtp_publisher_needs_tls_and_key() {
    let rig = start();
    for (is_encrypted, key, status) in
        [(false, "", 461), (true, "", 400), (true, "KeyMgmt: prot=mikey;data=AAAA\r\n", 400)]
    {
        let mut peer = Peer::connect(&rig, is_encrypted);
        let session = session_of(&peer.ask(announce()).await);
        let rest = format!("Transport: RTP/SAVP/TCP;interleaved=0-1;mode=record\r\n{key}{session}");
        assert_eq!(peer.ask(request("SETUP", "cam/trackID=0", &rest)).await.status.code(), status);
    }
}
