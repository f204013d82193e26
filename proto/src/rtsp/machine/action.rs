//! The types exchanged between the server state machine and the application.

use bytes::Bytes;

use super::super::auth::Credentials;
use super::super::{Method, Request, RequestUri, Response, StatusCode, Transport};

/// The state of a session (RFC 2326 appendix A).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// No session yet.
    Init,
    /// A reader with at least one track set up.
    ReadyToPlay,
    /// A publisher whose description was accepted.
    ReadyToRecord,
    /// The server is sending media.
    Playing,
    /// The server is receiving media.
    Recording,
}

/// A request awaiting the application's decision.
#[derive(Debug)]
pub struct PendingRequest {
    pub(super) method: Method,
    pub(super) uri: String,
    pub(super) path: String,
    pub(super) query: String,
    pub(super) cseq: Option<String>,
    /// The track of a SETUP.
    pub(super) track: usize,
    /// The SETUP switches to another transport, which discards the tracks set up so far.
    pub(super) switches_transport: bool,
}

/// The action that the application must take for a request.
#[derive(Debug)]
pub enum Action {
    /// Send this response.
    Respond(Response),
    /// Send this response, then end the session and close the connection.
    Teardown(Response),
    /// A reader requests the description. Answer with [`Outcome::Described`] or [`Outcome::Refused`].
    Describe {
        /// The request to answer.
        pending: PendingRequest,
        /// The decoded stream path, not yet validated.
        path: String,
        /// The query as it was sent.
        query: String,
        /// The client's credentials.
        authorization: Option<Credentials>,
    },
    /// A publisher announces its stream. Answer with [`Outcome::Announced`] or [`Outcome::Refused`].
    Announce {
        /// The request to answer.
        pending: PendingRequest,
        /// The stream's path.
        path: String,
        /// The query.
        query: String,
        /// The client's credentials.
        authorization: Option<Credentials>,
        /// The description.
        sdp: Bytes,
    },
    /// The client sets up a track. Answer with [`Outcome::SetUp`] or [`Outcome::Refused`].
    Setup {
        /// The request to answer.
        pending: PendingRequest,
        /// The stream's path.
        path: String,
        /// The query.
        query: String,
        /// The client's credentials.
        authorization: Option<Credentials>,
        /// The track index from the control URL. `None` means the only track, index 0; refuse it with
        /// [`StatusCode::AGGREGATE_NOT_ALLOWED`] when the stream has several.
        track: Option<usize>,
        /// The first supported transport, with channels or server ports filled in. The application adds the SSRC,
        /// multicast group and addresses.
        transport: Transport,
        /// Whether the client is publishing.
        record: bool,
    },
    /// Start or resume sending. Answer with [`Outcome::Playing`] or [`Outcome::Refused`].
    Play {
        /// The request to answer.
        pending: PendingRequest,
        /// The query.
        query: String,
        /// The client's credentials.
        authorization: Option<Credentials>,
        /// The `Range` header.
        range: Option<String>,
        /// Whether the session is already playing, in which case the request is only a keepalive.
        already_playing: bool,
    },
    /// Start receiving. Answer with [`Outcome::Accepted`] or [`Outcome::Refused`].
    Record {
        /// The request to answer.
        pending: PendingRequest,
        /// The query.
        query: String,
        /// The client's credentials.
        authorization: Option<Credentials>,
    },
    /// Pause the session. Answer with [`Outcome::Accepted`] or [`Outcome::Refused`].
    Pause {
        /// The request to answer.
        pending: PendingRequest,
    },
}

/// The application's decision on a pending request.
#[derive(Clone, Debug)]
pub enum Outcome {
    /// The description of the stream.
    Described {
        /// The SDP text.
        sdp: String,
    },
    /// The publisher's description was accepted.
    Announced {
        /// The control attribute of each track, or an empty string. Numbers in them need not match track indices.
        controls: Vec<String>,
    },
    /// The track's final transport.
    SetUp {
        /// The proposed transport with the application's additions.
        transport: Transport,
    },
    /// Media will follow.
    Playing {
        /// The start position of each track, for `RTP-Info`.
        rtp_info: Vec<RtpInfo>,
        /// The `Range` header of the response.
        range: Option<String>,
    },
    /// The request was accepted.
    Accepted,
    /// The request was refused, possibly with headers such as `WWW-Authenticate` or `Location`.
    Refused {
        /// The response status.
        status: StatusCode,
        /// Additional header fields.
        headers: Vec<(&'static str, String)>,
    },
}

/// The position of a track in the PLAY response (RFC 2326 section 12.33).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RtpInfo {
    /// Index of the track.
    pub track: usize,
    /// The sequence number of the next packet, if known.
    pub sequence: Option<u16>,
    /// The RTP timestamp at a reference time shared by all tracks.
    pub timestamp: u32,
}

impl Outcome {
    /// A refusal without further header fields.
    pub const fn refused(status: StatusCode) -> Self {
        Self::Refused { status, headers: Vec::new() }
    }
}

impl PendingRequest {
    pub(super) fn new(request: &Request, uri: &RequestUri) -> Self {
        Self {
            method: request.method.clone(),
            uri: request.uri.clone(),
            path: uri.path.clone(),
            query: uri.query.clone(),
            cseq: request.headers.get("CSeq").map(str::to_owned),
            track: 0,
            switches_transport: false,
        }
    }
}
