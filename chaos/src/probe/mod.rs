//! Synthetic publishers and measuring readers.
//!
//! A publisher generates units that carry their identity and send time ([`stamp`]); a reader extracts those to measure
//! delivery without decoding. Any media server can sit between the two. Protocol details are hidden behind
//! [`protocol`]: a [`protocol::Sink`] accepts units, and a [`protocol::ReaderSession`] is a connection that a reader
//! thread receives packets from.

pub mod aac;
pub mod h264;
pub mod hls;
pub(crate) mod http;
pub mod moq;
pub mod protocol;
pub mod publisher;
pub mod reader;
pub mod rtmp;
pub mod rtp;
pub mod rtsp;
mod session;
mod sink;
pub mod srt;
pub mod stamp;
pub mod stream;
pub mod trust;
mod url;
pub mod webrtc;

use std::io;
use std::net::SocketAddr;

pub use self::http::decode_chunks;
pub use crate::sys::clock;

/// An error from a publisher or reader.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ProbeError {
    /// The URL is invalid or unsupported.
    #[error("{url}: {reason}")]
    Url {
        /// The URL as given.
        url: String,
        /// The reason why it was rejected.
        reason: &'static str,
    },
    /// The connection could not be established.
    #[error("connect to {addr}: {source}")]
    Connect {
        /// The host and port that were dialed.
        addr: String,
        /// The underlying error.
        source: io::Error,
    },
    /// The server rejected a request.
    #[error("{method} {url}: server answered {status} {reason}")]
    Refused {
        /// The request method.
        method: &'static str,
        /// The request URL.
        url: String,
        /// The response's status code.
        status: u16,
        /// The reason given by the server.
        reason: String,
    },
    /// The server closed a session because the client's credentials do not allow it.
    #[error("{peer}: closed by the server: {reason}")]
    Unauthorized {
        /// The server's address.
        peer: SocketAddr,
        /// The reason given by the server.
        reason: String,
    },
    /// The server's response was invalid or unexpected.
    #[error("{peer}: {what}")]
    Protocol {
        /// The server's address.
        peer: SocketAddr,
        /// A description of the problem.
        what: &'static str,
    },
    /// A session could not be established.
    #[error("{peer}: {what}")]
    Session {
        /// The server's address.
        peer: SocketAddr,
        /// A description of the problem.
        what: String,
    },
    /// An I/O operation failed.
    #[error("{what}: {source}")]
    Io {
        /// The operation that failed.
        what: &'static str,
        /// The underlying error.
        source: io::Error,
    },
}

impl ProbeError {
    pub(crate) const fn io(what: &'static str) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::Io { what, source }
    }
}
