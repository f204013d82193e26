//! Blocking RTMP session setup: handshake, connect, createStream, then publish or play.

use std::io::{Read, Write};
use std::time::Duration;

use weft_proto::rtmp::message::kind;
use weft_proto::rtmp::{self, ClientEvent, ClientMachine, OutboundMessage};

use super::super::ProbeError;
use super::super::url::Url;
use super::{CHUNK_BYTES, ChunkParser, put_message};
use crate::probe::stream::Stream;

/// Size of C1, S1, C2 and S2 (RTMP 1.0 section 5.2).
const HANDSHAKE_BYTES: usize = 1536;

/// Time to wait for a response from the server.
const TIMEOUT: Duration = Duration::from_secs(10);

/// A connection that has started publishing or playing.
pub(super) struct RtmpConnection {
    pub(super) socket: Stream,
    pub(super) parser: ChunkParser,
    pub(super) stream_id: u32,
    /// Media bytes that arrived together with the last response.
    pub(super) early: Vec<u8>,
    /// Number of bytes received after the handshake.
    pub(super) received: u64,
}

/// Connects to `url` and starts publishing or playing.
pub(super) fn begin(url: &Url, publish: bool) -> Result<RtmpConnection, ProbeError> {
    let (mut socket, _) = Stream::connect(url, TIMEOUT)?;
    handshake(&mut socket).map_err(ProbeError::io("RTMP handshake"))?;
    let (app, key) = url.path.rsplit_once('/').unwrap_or(("", &url.path));
    let key = format!("{key}{}", url.query_with_credentials());
    let mut machine = ClientMachine::new(app, &format!("rtmp://{}/{app}", url.authority), &key, publish, true);
    let mut parser = ChunkParser::new();
    let mut chunks = Vec::new();
    put_message(kind::SET_CHUNK_SIZE, 0, 0, &[&CHUNK_BYTES.to_be_bytes()], &mut chunks);
    put(&machine.connect(), &mut chunks);
    socket.write_all(&chunks).map_err(ProbeError::io("send"))?;
    let (mut received, mut begun) = (0, None);
    let mut early = Vec::new();
    while begun.is_none() {
        let mut chunk = [0; 4096];
        let count = socket.read(&mut chunk).map_err(ProbeError::io("wait for response"))?;
        if count == 0 {
            return Err(refused(url, publish, "the server closed the connection"));
        }
        received += count as u64;
        // Feed one byte at a time, so that anything after the response is left for the reader thread.
        for (at, byte) in chunk[..count].iter().enumerate() {
            let mut events = Vec::new();
            let mut failed = None;
            let parsed = parser.feed(std::slice::from_ref(byte), |message| {
                let body = bytes::Bytes::copy_from_slice(message.bytes).into();
                let (kind, stream_id, timestamp) = (message.kind, message.stream_id, message.timestamp);
                let message = rtmp::Message { kind, stream_id, timestamp, body };
                failed = machine.message(message, &mut events).err();
            });
            if parsed.is_err() || failed.is_some() {
                return Err(refused(url, publish, "malformed response"));
            }
            let mut answers = Vec::new();
            for event in events {
                match event {
                    ClientEvent::Send(message) => put(&message, &mut answers),
                    ClientEvent::Begun { stream_id } => begun = Some(stream_id),
                    ClientEvent::Ended { code, .. } => return Err(refused(url, publish, &code)),
                    ClientEvent::Media(_) | ClientEvent::Reconnect { .. } => {}
                }
            }
            socket.write_all(&answers).map_err(ProbeError::io("send"))?;
            if begun.is_some() {
                early = chunk[at + 1..count].to_vec();
                break;
            }
        }
    }
    Ok(RtmpConnection { socket, parser, stream_id: begun.unwrap_or(1), early, received })
}

fn put(message: &OutboundMessage, out: &mut Vec<u8>) {
    put_message(message.kind, message.stream_id, 0, &[&message.payload], out);
}

fn refused(url: &Url, publish: bool, reason: &str) -> ProbeError {
    let method = if publish { "publish" } else { "play" };
    ProbeError::Refused { method, url: url.to_string(), status: 0, reason: reason.to_owned() }
}

/// Performs the simple handshake as a client.
pub fn handshake(mut socket: impl Read + Write) -> std::io::Result<()> {
    let mut hello = vec![0; 1 + HANDSHAKE_BYTES];
    hello[0] = 3;
    socket.write_all(&hello)?;
    let mut answer = vec![0; 1 + 2 * HANDSHAKE_BYTES];
    socket.read_exact(&mut answer)?;
    socket.write_all(&answer[1..=HANDSHAKE_BYTES])
}
