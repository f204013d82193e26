//! An RTMP server that accepts any number of publishers and keeps every message, with its time of arrival.

use std::io::{self, Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Instant;

use bytes::Bytes;
use weft_proto::rtmp::amf0::{self, Value};
use weft_proto::rtmp::message::kind;
use weft_proto::rtmp::{ChunkReader, OutboundMessage};
use weft_tests::rtmp::chunked;
use weft_tests::wait;

/// The server. It refuses a stream key that starts with `refused`, and quotes it. After any other key's tenth video
/// frame, the app `moving` asks the publisher to reconnect to the app `moved`.
pub(super) struct RtmpSink {
    address: SocketAddr,
    connections: Arc<Mutex<Vec<SinkConnection>>>,
}

#[derive(Clone, Default)]
pub(super) struct SinkConnection {
    /// The name and arguments of each command.
    pub(super) commands: Vec<Vec<Value>>,
    /// The data, audio and video messages.
    pub(super) media: Vec<SinkMessage>,
    pub(super) is_closed: bool,
}

#[derive(Clone)]
pub(super) struct SinkMessage {
    pub(super) at: Instant,
    pub(super) kind: u8,
    pub(super) timestamp: u32,
    pub(super) body: Bytes,
}

impl RtmpSink {
    pub(super) fn start() -> Self {
        let listener = TcpListener::bind(("127.0.0.1", weft_tests::ports::tcp())).unwrap();
        let sink = Self { address: listener.local_addr().unwrap(), connections: Arc::default() };
        let connections = sink.connections.clone();
        thread::spawn(move || {
            for (index, socket) in listener.incoming().flatten().enumerate() {
                connections.lock().unwrap().push(SinkConnection::default());
                let connections = connections.clone();
                thread::spawn(move || {
                    // Any error means that the connection has ended.
                    let _ = serve(socket, &connections, index);
                    connections.lock().unwrap()[index].is_closed = true;
                });
            }
        });
        sink
    }

    pub(super) fn url(&self, rest: &str) -> String {
        format!("rtmp://{}/{rest}", self.address)
    }

    pub(super) fn connections(&self) -> Vec<SinkConnection> {
        self.connections.lock().unwrap().clone()
    }

    /// Waits until the only open connection is the latest one, and has sent another ten video frames. Returns its index.
    pub(super) fn wait_flowing(&self) -> usize {
        let since = Instant::now();
        wait::until("video on one connection", 30, || {
            let all = self.connections();
            let (last, earlier) = all.split_last()?;
            let frames = last.of(kind::VIDEO).filter(|frame| frame.at > since).count();
            (frames >= 10 && !last.is_closed && earlier.iter().all(|it| it.is_closed)).then_some(earlier.len())
        })
    }
}

impl SinkConnection {
    pub(super) fn of(&self, kind: u8) -> impl DoubleEndedIterator<Item = &SinkMessage> {
        self.media.iter().filter(move |message| message.kind == kind)
    }

    pub(super) fn app(&self) -> &str {
        self.command("connect")[2].as_object().and_then(|object| object.get("app")?.as_str()).unwrap_or_default()
    }

    pub(super) fn command(&self, name: &str) -> &[Value] {
        self.commands.iter().find(|values| values[0].as_str() == Some(name)).expect(name)
    }
}

fn serve(mut socket: TcpStream, connections: &Mutex<Vec<SinkConnection>>, index: usize) -> io::Result<()> {
    let mut bytes = [0; 1537];
    socket.read_exact(&mut bytes)?;
    socket.write_all(&[&[3][..], &[0; 1536], &bytes[1..]].concat())?;
    socket.read_exact(&mut bytes[1..])?;
    let mut reader = ChunkReader::new();
    reader.allow_media();
    loop {
        let count = socket.read(&mut bytes)?;
        if count == 0 {
            return Ok(());
        }
        reader.buffer().extend_from_slice(&bytes[..count]);
        while let Some(message) = reader.next().expect("valid chunks") {
            let (connection, body) = (&mut connections.lock().unwrap()[index], message.body.to_bytes());
            if message.kind == kind::COMMAND {
                let values = amf0::read_all(&body).expect("valid AMF0");
                socket.write_all(&response(&values).map(|sent| chunked(&sent, 0)).unwrap_or_default())?;
                connection.commands.push(values);
            } else if matches!(message.kind, kind::DATA | kind::AUDIO | kind::VIDEO) {
                let (at, kind, timestamp) = (Instant::now(), message.kind, message.timestamp);
                connection.media.push(SinkMessage { at, kind, timestamp, body });
                if kind == kind::VIDEO && connection.app() == "moving" && connection.of(kind).count() == 10 {
                    let fields =
                        [("level", "status"), ("code", "NetConnection.Connect.ReconnectRequest"), ("tcUrl", "/moved")];
                    let request = Value::object(fields.map(|(name, text)| (name, Value::String(text.to_owned()))));
                    let payload =
                        amf0::write_all(&[Value::String("onStatus".into()), Value::Number(0.0), Value::Null, request]);
                    socket.write_all(&chunked(&OutboundMessage { kind: kind::COMMAND, stream_id: 0, payload }, 0))?;
                }
            }
        }
    }
}

fn response(command: &[Value]) -> Option<OutboundMessage> {
    let text = |text: &str| Value::String(text.to_owned());
    let (name, result) = match command[0].as_str()? {
        "connect" | "createStream" => ("_result", Value::Number(1.0)),
        "publish" => {
            let key = command[3].as_str()?;
            let (level, code) = if key.starts_with("refused") { ("error", "BadName") } else { ("status", "Start") };
            let code = text(&format!("NetStream.Publish.{code}"));
            ("onStatus", Value::object([("level", text(level)), ("code", code), ("description", text(key))]))
        }
        _ => return None,
    };
    let payload = amf0::write_all(&[text(name), command[1].clone(), Value::Null, result]);
    Some(OutboundMessage { kind: kind::COMMAND, stream_id: 0, payload })
}
