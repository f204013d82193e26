//! RTMP (Adobe's RTMP 1.0) and Enhanced RTMP v2 (veovera.org): chunks, AMF0, tags and the state machines.
//!
//! On input, [`ChunkReader`] splits bytes into [`Message`]s, [`ServerMachine`] or [`ClientMachine`] handles commands
//! and forwards media, and [`Receiver`] turns the media into tracks and units. On output, [`tag`] writes units as
//! message bodies. The node implements the handshake, which needs randomness, and chunk writing, which must be fast.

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
pub use receiver::{Cue, CueContent, GATHER, ReceivedUnit, Receiver, ReceiverError};
