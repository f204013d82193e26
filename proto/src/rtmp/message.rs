//! RTMP messages and their type ids (Adobe's RTMP 1.0, sections 5.4 and 7.1).

use bytes::Bytes;

use super::MessageBody;

/// Message type ids.
pub mod kind {
    /// Changes the sender's chunk size (section 5.4.1).
    pub const SET_CHUNK_SIZE: u8 = 1;
    /// Discards the partially sent message of a chunk stream (section 5.4.2).
    pub const ABORT: u8 = 2;
    /// Reports the number of bytes received so far (section 5.4.3).
    pub const ACKNOWLEDGEMENT: u8 = 3;
    /// Carries a user control event (section 6.2).
    pub const USER_CONTROL: u8 = 4;
    /// Sets how many bytes the peer may receive between acknowledgements (section 5.4.4).
    pub const WINDOW_ACKNOWLEDGEMENT_SIZE: u8 = 5;
    /// Limits the peer's unacknowledged data (section 5.4.5).
    pub const SET_PEER_BANDWIDTH: u8 = 6;
    /// Audio data (section 7.1.4).
    pub const AUDIO: u8 = 8;
    /// Video data (section 7.1.5).
    pub const VIDEO: u8 = 9;
    /// Metadata in AMF3 (section 7.1.2). In practice, a zero byte followed by AMF0.
    pub const DATA_AMF3: u8 = 15;
    /// A command in AMF3 (section 7.1.1). In practice, a zero byte followed by AMF0.
    pub const COMMAND_AMF3: u8 = 17;
    /// Metadata (section 7.1.2).
    pub const DATA: u8 = 18;
    /// A command (section 7.1.1).
    pub const COMMAND: u8 = 20;
    /// Several audio and video messages in one (section 7.1.6).
    pub const AGGREGATE: u8 = 22;
}

/// Event types of [`kind::USER_CONTROL`] messages (section 6.2).
pub mod event {
    /// A stream is ready for use.
    pub const STREAM_BEGIN: u16 = 0;
    /// Playback of a stream has ended.
    pub const STREAM_END: u16 = 1;
    /// Reports the client's buffer length in milliseconds.
    pub const SET_BUFFER_LENGTH: u16 = 3;
    /// Tests whether the peer is reachable.
    pub const PING_REQUEST: u16 = 6;
    /// Responds to a ping request.
    pub const PING_RESPONSE: u16 = 7;
}

/// A received message.
#[derive(Clone, Debug, Default)]
pub struct Message {
    /// The message type id; see [`kind`].
    pub kind: u8,
    /// The message stream id. Stream 0 is the connection itself.
    pub stream_id: u32,
    /// The timestamp in milliseconds, which wraps at 2^32.
    pub timestamp: u32,
    /// The payload.
    pub body: MessageBody,
}

/// An outgoing message with timestamp 0. Media is written separately; see [`super::tag`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OutboundMessage {
    /// The message type id; see [`kind`].
    pub kind: u8,
    /// The message stream id. Stream 0 is the connection itself.
    pub stream_id: u32,
    /// The payload, which is never empty.
    pub payload: Bytes,
}

impl OutboundMessage {
    /// Builds a control message with one 32-bit value, such as an acknowledgement or a window size.
    pub fn number(kind: u8, value: u32) -> Self {
        Self { kind, stream_id: 0, payload: value.to_be_bytes().to_vec().into() }
    }

    /// Builds a Set Peer Bandwidth message with the dynamic limit type (section 5.4.5).
    pub fn peer_bandwidth(bytes: u32) -> Self {
        let [a, b, c, d] = bytes.to_be_bytes();
        Self { kind: kind::SET_PEER_BANDWIDTH, stream_id: 0, payload: vec![a, b, c, d, 2].into() }
    }

    /// Builds a user control event with one 32-bit value.
    pub fn event(event: u16, value: u32) -> Self {
        let payload = [&event.to_be_bytes()[..], &value.to_be_bytes()].concat();
        Self { kind: kind::USER_CONTROL, stream_id: 0, payload: payload.into() }
    }

    /// Builds a Set Buffer Length event for a stream.
    pub fn buffer_length(stream_id: u32, millis: u32) -> Self {
        let payload =
            [&event::SET_BUFFER_LENGTH.to_be_bytes()[..], &stream_id.to_be_bytes(), &millis.to_be_bytes()].concat();
        Self { kind: kind::USER_CONTROL, stream_id: 0, payload: payload.into() }
    }
}
