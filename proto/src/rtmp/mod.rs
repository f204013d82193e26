//! RTMP (Adobe's RTMP 1.0) with Enhanced RTMP v2 (veovera.org): chunks, AMF0, tags, the machines of both ends.
//!
//! The way in: [`ChunkReader`] cuts bytes into [`Message`]s; a machine ([`ServerMachine`], [`ClientMachine`]) understands
//! commands and passes media on; [`Receiver`] makes tracks and units of it. The way out: [`tag`] writes units as the
//! bodies of messages. The handshake and the writing of chunks are the node's, for they want chance and speed.

pub mod amf0;
mod body;
mod chunk;
mod machine;
pub mod message;
mod receiver;
pub mod tag;

pub use crate::query::query_value;
pub use body::MessageBody;
pub use chunk::{ChunkError, ChunkReader};
pub use machine::{
    Action, AdobeChallenge, AdobeLogin, AdobeResponse, ClientCapabilities, ClientEvent, ClientMachine, ConnectInfo,
    LOGIN_QUESTIONS, MachineError, MediaMessage, Outcome, PendingRequest, RejectReason, ServerMachine, log_in,
};
pub use message::{Message, OutboundMessage};
pub use receiver::{GATHER, ReceivedUnit, Receiver, ReceiverError};
