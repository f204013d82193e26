//! The client and server state machines of an RTMP connection (Adobe's RTMP 1.0, section 7.2).
//!
//! Both are sans-IO: they take messages and decisions and return actions and messages. The session handles media,
//! timers and sockets.

mod action;
mod capabilities;
mod client;
mod command;
mod login;
mod server;
mod url;

pub use action::{Action, MediaMessage, Outcome, PendingRequest, RejectReason};
pub use capabilities::ClientCapabilities;
pub use client::{ClientEvent, ClientMachine};
pub use login::{AdobeChallenge, AdobeLogin, AdobeResponse, LOGIN_QUESTIONS, log_in};
pub use server::{ConnectInfo, ServerMachine};

use super::amf0::AmfError;

/// A protocol error that ends the connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum MachineError {
    /// A command contains invalid AMF0.
    #[error("command: {0}")]
    Amf(#[from] AmfError),
    /// A command is malformed or out of sequence.
    #[error("{0}")]
    Sequence(&'static str),
    /// A control message has the wrong length.
    #[error("control message of the wrong length")]
    Control,
}

/// The acknowledgement window and peer bandwidth, in bytes. ffmpeg and FMS use the same value.
const WINDOW_BYTES: u32 = 2_500_000;

#[cfg(test)]
mod tests;
