//! Errors for refused publishers and readers.

use crate::ownership::ClaimError;

/// Why a publisher is not accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum PublishError {
    /// The path has a publisher, and its configuration does not allow replacing it.
    #[error("someone is already publishing to this path, and overridePublisher is off")]
    AlreadyPublished,
    /// The path has a publisher on another node, and its configuration does not allow replacing it.
    #[error("someone is already publishing to this path on another node, and overridePublisher is off")]
    PublishedElsewhere,
    /// The publisher cannot be a standby because this codec's random access points cannot be detected.
    #[error("a publisher of {0} cannot be a standby: keyframes cannot be detected in this codec")]
    NoRandomAccess(&'static str),
    /// A majority of the voters is unreachable.
    #[error("the cluster has no quorum: new publishers have to wait")]
    NoQuorum,
    /// No configuration entry allows the path, or there are too many paths.
    #[error("the path is not configured, or is disabled")]
    NotConfigured,
    /// A node pulls the path's stream.
    #[error("cannot publish to a path that has a `source`")]
    Pulled,
    /// The node is draining and accepts no new sessions.
    #[error("the node is being drained")]
    Draining,
    /// The cluster does not assign paths to this node.
    #[error(
        "the node does not accept publishers: it is a witness, is being drained, was removed, or cannot write its \
         data folder"
    )]
    NotServing,
    /// The fabric is unavailable.
    #[error("the node cannot accept publishers right now")]
    Unavailable,
    /// The node is a pool node.
    #[error("a pool node only serves viewers: publish to a core node")]
    PoolNode,
}

/// Why a reader is not accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SubscribeError {
    /// The path has no publisher.
    #[error("no one is publishing to this path")]
    NoStream,
    /// The path has reached its reader limit.
    #[error("the path has reached its maximum number of readers")]
    TooManyReaders,
    /// No configuration entry allows the path, or there are too many paths.
    #[error("the path is not configured, or is disabled")]
    NotConfigured,
    /// The node is draining and accepts no new sessions.
    #[error("the node is being drained")]
    Draining,
    /// The node has reached its capacity.
    #[error("the node is full: try again later")]
    NodeFull,
    /// Another node has the stream, but no relay to it can be opened.
    #[error("the node that has this stream cannot be reached from here: try another node")]
    OwnerUnreachable,
    /// The fabric is unavailable.
    #[error("the node cannot accept readers right now")]
    Unavailable,
    /// The path is a transcoded output that cannot be started.
    #[error(transparent)]
    Transcoder(#[from] crate::ownership::NoTranscoder),
    /// The path is a transcoded output that did not start in time, although its original is live.
    #[error("the path is live, but its transcoded output did not start: {0}")]
    Output(OutputFailure),
}

/// The reason that a transcoded output has no video.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OutputFailure {
    /// The original has no recent video.
    #[error("the publisher is sending no video")]
    NoVideo,
    /// The original's log has no point at which decoding can start.
    #[error("the publisher has sent no recent keyframe")]
    NoKeyframe,
    /// The transcoder had input.
    #[error("ffmpeg has failed or is too slow; `weft inspect` shows its last error")]
    Transcoder,
}

impl From<ClaimError> for PublishError {
    fn from(error: ClaimError) -> Self {
        match error {
            ClaimError::Owned(_) => Self::PublishedElsewhere,
            ClaimError::NoQuorum => Self::NoQuorum,
            ClaimError::NotServing | ClaimError::NoNode => Self::NotServing,
            ClaimError::TooMany => Self::NotConfigured,
        }
    }
}
