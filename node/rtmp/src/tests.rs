//! Tests of RTMP sessions over an in-memory connection.

use std::collections::VecDeque;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use weft_media::testing::FRAME_BYTES;
use weft_proto::rtmp::message::{event, kind};
use weft_proto::rtmp::{ChunkReader, ClientEvent, ClientMachine, MediaMessage, OutboundMessage};
use weft_serve::session::permit::Role;
use weft_serve::session::testing::{TestClient, TestConnection, TestNode};
use weft_serve::shared_cases;

use super::chunks::chunked;
use super::session::Session;

/// Size of C1, C2, S1 and S2 (RTMP 1.0 section 5.2).
const HANDSHAKE_BYTES: usize = 1536;

/// The default chunk size, which the test client never changes.
const CHUNK_BYTES: u32 = 128;

struct RtmpTestClient {
    connection: TestConnection,
    reader: ChunkReader,
    machine: Option<ClientMachine>,
    events: VecDeque<ClientEvent>,
    stream_id: u32,
}

impl RtmpTestClient {
    async fn send(&mut self, message: OutboundMessage, timestamp: u32) {
        self.connection.stream.write_all(&chunked(message, timestamp, CHUNK_BYTES)).await.unwrap();
    }

    /// Returns the next event that the state machine does not handle itself.
    async fn next(&mut self) -> ClientEvent {
        loop {
            match self.events.pop_front() {
                Some(ClientEvent::Send(message)) => self.send(message, 0).await,
                Some(event) => return event,
                None if let Some(message) = self.reader.next().unwrap() => {
                    let mut events = Vec::new();
                    self.machine.as_mut().unwrap().message(message, &mut events).unwrap();
                    self.events.extend(events);
                }
                None => assert_ne!(self.connection.stream.read_buf(self.reader.buffer()).await.unwrap(), 0, "closed"),
            }
        }
    }
}

impl TestClient for RtmpTestClient {
    async fn connect(node: &TestNode) -> Self {
        let mut connection = node.connect(|accepted| Session::new(node.server(), node.worker.clone(), accepted));
        let mut answer = [0; 1 + 2 * HANDSHAKE_BYTES];
        connection.stream.write_all(&[&[3][..], &[0; HANDSHAKE_BYTES]].concat()).await.unwrap();
        connection.stream.read_exact(&mut answer).await.unwrap();
        connection.stream.write_all(&answer[1..=HANDSHAKE_BYTES]).await.unwrap();
        let mut reader = ChunkReader::new();
        reader.allow_media();
        Self { connection, reader, machine: None, events: VecDeque::new(), stream_id: 0 }
    }

    async fn begin(&mut self, role: Role, password: Option<&str>) -> bool {
        let key = password.map_or("cam".into(), |password| format!("cam?user=joe&pass={password}"));
        let machine = ClientMachine::new("", "rtmp://localhost/", &key, role == Role::Publisher, true);
        self.send(machine.connect(), 0).await;
        self.machine = Some(machine);
        let ClientEvent::Begun { stream_id } = self.next().await else { return false };
        self.stream_id = stream_id;
        true
    }

    async fn send_frame(&mut self, number: u8) {
        // The tag header indicates mono G.711 µ-law.
        let payload = [&[0x82][..], &[number; FRAME_BYTES]].concat().into();
        self.send(OutboundMessage { kind: kind::AUDIO, stream_id: self.stream_id, payload }, u32::from(number) * 20)
            .await;
    }

    async fn next_frame(&mut self) -> Option<u8> {
        loop {
            match self.next().await {
                ClientEvent::Media(MediaMessage::Audio(_, body)) => return body.peek().map(|[_, number]| number),
                ClientEvent::Ended { .. } => return None,
                _ => {}
            }
        }
    }

    fn ping() -> Vec<u8> {
        chunked(OutboundMessage::event(event::PING_REQUEST, 0), 0, CHUNK_BYTES).into()
    }

    fn malformed() -> Vec<u8> {
        chunked(OutboundMessage::number(kind::SET_CHUNK_SIZE, 0), 0, CHUNK_BYTES).into()
    }

    fn connection(&mut self) -> &mut TestConnection {
        &mut self.connection
    }
}

shared_cases!(RtmpTestClient);

#[actix::test]
async fn drain_asks_enhanced_client_to_reconnect() {
    let node = TestNode::start("");
    let _publication = node.publish().await;
    let mut client = RtmpTestClient::connect(&node).await;
    assert!(client.begin(Role::Reader, None).await);
    node.services.fabric.drain();
    loop {
        if let ClientEvent::Reconnect { tc_url } = client.next().await {
            return assert!(tc_url.unwrap().contains("b.example"));
        }
    }
}
