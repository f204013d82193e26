//! The actions that the server state machine emits and the decisions that the application returns.

use super::super::{MessageBody, OutboundMessage};

/// An action for the application to perform.
#[derive(Debug)]
pub enum Action {
    /// Send a message to the client.
    Send(OutboundMessage),
    /// Announce our chunk size to the client and use it from then on.
    SetChunkSize,
    /// The client wants to publish. Respond with [`Outcome::Accepted`] or [`Outcome::Refused`].
    Publish {
        /// The request to respond to.
        pending: PendingRequest,
        /// The requested path: the app joined with the stream key. It has not been validated.
        path: String,
        /// The combined query strings of the app, the URL and the stream key.
        query: String,
    },
    /// The client wants to play. Respond with [`Outcome::Accepted`] or [`Outcome::Refused`].
    Play {
        /// The request to respond to.
        pending: PendingRequest,
        /// The requested path.
        path: String,
        /// The combined query strings.
        query: String,
    },
    /// Media from the publisher.
    Media(MediaMessage),
    /// The reader pauses (`true`) or resumes (`false`).
    Pause(bool),
    /// The client has stopped publishing or playing. It may start again on the same connection.
    Stop,
}

/// A received media message and its timestamp.
#[derive(Debug)]
pub enum MediaMessage {
    /// The body of an audio message.
    Audio(u32, MessageBody),
    /// The body of a video message.
    Video(u32, MessageBody),
    /// The body of a data message, in AMF0.
    Data(u32, MessageBody),
    /// The body of an aggregate message: a sequence of audio and video messages.
    Aggregate(u32, MessageBody),
}

/// A request that is waiting for the application's decision.
#[derive(Debug)]
pub struct PendingRequest {
    pub(super) publish: bool,
    pub(super) stream_id: u32,
    pub(super) key: String,
}

impl PendingRequest {
    /// Returns the id of the request's message stream.
    pub const fn stream_id(&self) -> u32 {
        self.stream_id
    }
}

/// The application's decision on a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The request is accepted.
    Accepted,
    /// The request is refused. The caller must close the connection after sending the response.
    Refused(RejectReason),
}

/// The reason for refusing a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RejectReason {
    /// The credentials are missing, wrong or insufficient. Contains a description for the user.
    Denied(&'static str),
    /// The path has no publisher or is not configured.
    NotFound,
    /// The path already has a publisher.
    Taken,
    /// The name is not a valid path.
    BadName,
    /// The path has reached its reader limit.
    Full,
    /// The server has reached its capacity.
    ServerFull,
    /// The server takes no publishers.
    ViewersOnly,
    /// None of the tracks is supported on this connection.
    NoTracks,
    /// The server is temporarily unavailable.
    Unavailable,
}

impl RejectReason {
    /// Returns the standard status code and a description.
    pub(super) const fn status(self, publish: bool) -> (&'static str, &'static str) {
        match (self, publish) {
            (Self::Denied(why), true) => ("NetStream.Publish.Denied", why),
            (Self::Denied(why), false) => ("NetStream.Play.Failed", why),
            (Self::Taken, _) => ("NetStream.Publish.BadName", "someone is already publishing to this path"),
            (Self::BadName, true) => ("NetStream.Publish.BadName", "this name cannot be a path"),
            (Self::BadName, false) => ("NetStream.Play.StreamNotFound", "this name cannot be a path"),
            (Self::NotFound, true) => ("NetStream.Publish.BadName", "the path is not configured"),
            (Self::NotFound, false) => ("NetStream.Play.StreamNotFound", "no one is publishing to this path"),
            (Self::Full, _) => ("NetStream.Play.InsufficientBW", "the path has reached its maximum number of readers"),
            (Self::ServerFull, _) => ("NetStream.Play.InsufficientBW", "the node is full: try again later"),
            (Self::ViewersOnly, _) => {
                ("NetStream.Publish.Failed", "a pool node only serves viewers: publish to a core node")
            }
            (Self::NoTracks, true) => ("NetStream.Publish.Failed", "none of the tracks can be carried"),
            (Self::NoTracks, false) => {
                ("NetStream.Play.NoSupportedTrackFound", "the client supports none of the stream's codecs")
            }
            (Self::Unavailable, true) => ("NetStream.Publish.Failed", "the server cannot take publishers right now"),
            (Self::Unavailable, false) => ("NetStream.Play.Failed", "the server cannot take readers right now"),
        }
    }
}
