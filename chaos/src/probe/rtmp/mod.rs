//! A minimal RTMP client for the probes. `weft_proto`'s state machine handles the commands, while a separate chunk
//! parser avoids buffering whole media messages.

mod chunks;
mod client;
mod play;
mod record;

pub use chunks::{ChunkError, ChunkParser, Message};
pub use client::handshake;
pub use play::play;
pub use record::{RtmpSink, record};

use weft_proto::rtmp::OutboundMessage;
use weft_proto::rtmp::message::kind;

/// Our chunk size, larger than any frame that we generate.
const CHUNK_BYTES: u32 = 8 << 20;

/// Appends a message in one chunk with a full header (RTMP 1.0 section 5.3.1.2.1).
fn put_message(kind: u8, stream_id: u32, timestamp: u32, parts: &[&[u8]], out: &mut Vec<u8>) {
    let id = match kind {
        kind::AUDIO => 4,
        kind::VIDEO => 6,
        kind::SET_CHUNK_SIZE..=kind::SET_PEER_BANDWIDTH => 2,
        _ => 3,
    };
    let length: usize = parts.iter().map(|part| part.len()).sum();
    out.push(id);
    out.extend_from_slice(&timestamp.min(0xff_ffff).to_be_bytes()[1..]);
    out.extend_from_slice(&(length as u32).to_be_bytes()[1..]);
    out.push(kind);
    out.extend_from_slice(&stream_id.to_le_bytes());
    if timestamp >= 0xff_ffff {
        out.extend_from_slice(&timestamp.to_be_bytes());
    }
    parts.iter().for_each(|part| out.extend_from_slice(part));
}

/// Builds an Acknowledgement message for `bytes` received bytes.
pub fn acknowledgement(bytes: u64) -> Vec<u8> {
    let OutboundMessage { kind, stream_id, payload } = OutboundMessage::number(kind::ACKNOWLEDGEMENT, bytes as u32);
    let mut out = Vec::new();
    put_message(kind, stream_id, 0, &[&payload], &mut out);
    out
}
