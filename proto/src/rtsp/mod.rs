//! RTSP 1.0 (RFC 2326): messages, transports, URIs, authentication, and the client and server state machines.
//!
//! Parsing is lenient and output is strict. To drive a session:
//! 1. read from the socket into [`MessageReader::buffer`];
//! 2. call [`MessageReader::next`] until it returns `None`;
//! 3. pass interleaved data to the track returned by [`machine::ServerMachine::track_of_channel`];
//! 4. pass requests to [`machine::ServerMachine::request`];
//! 5. write the response from [`machine::Action::Respond`], or build one with [`machine::ServerMachine::answer`];
//! 6. close the connection after [`machine::Action::Teardown`] or a [`ReadError`].

pub mod auth;
pub mod machine;
mod message;
mod range;
mod reader;
mod status;
mod transport;
pub mod tunnel;
mod uri;

pub use message::{Headers, Method, Request, Response, Version};
pub use range::{ClockRange, RangeError};
pub use reader::{MessageReader, ReadError, RtspMessage, write_interleaved_header};
pub use status::StatusCode;
pub use transport::{Channels, Delivery, LowerTransport, Mode, Ports, Profile, Transport};
pub use uri::{RequestUri, Scheme, UriError, UserInfo};
