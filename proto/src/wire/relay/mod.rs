//! The relay protocol: a child node subscribes to a path on its parent, which then sends the media.
//!
//! A subscription is a bidirectional stream that the child opens on a relay connection. It carries control frames both
//! ways for as long as it lasts. The parent sends media on unidirectional streams, one per track and group: a
//! [`GroupHead`], then a header and payload for each unit ([`UnitWriter`], [`GroupReader`]). A lost packet therefore
//! only blocks one track of one group, and a stale group is dropped by resetting its streams.
//!
//! A child may also send other requests ([`ToParent::Ask`]), each on its own stream.
//!
//! The child sorts units back into position order. For that, each unit names the units of other tracks that precede it
//! ([`UnitHead::after`]).
//!
//! A child may name the video tracks that it reads. Of the others it gets only the headers, so that positions, marks and
//! timing stay complete. It fetches the payloads with a [`PayloadRequest`] when a reader turns up.

mod group;
mod payloads;
mod tail;
mod tracks;

use bincode::{Decode, Encode};

pub use group::{GroupError, GroupHead, GroupReader, ReceivedUnit, UnitHead, UnitMeta, UnitWriter};
pub use payloads::{OmittedPayloads, PayloadRequest, decode_payloads, encode_payloads};
pub use tail::{LogTail, TailRequest, TailWriter, decode_tail};
pub use tracks::{decode_tracks, encode_tracks};

use super::entry::NodeId;
use super::links::ForwardedCall;
use super::{WireFrame, from_bytes, messages};
use crate::id::{Epoch, PathName, Position};
use crate::media::VideoSet;
use crate::media::marks::Numbers;

messages! {
    /// A message from the child to its parent.
    ToParent {
        /// Starts a subscription. Always its first message.
        1 => Subscribe(Subscribe),
        /// A reader is waiting for a random access point.
        2 => KeyframeWanted(()),
        /// A request from a higher layer, which the fabric does not interpret. It is the only message on its stream.
        3 => Ask(Vec<u8>),
        /// Like `Ask`, for a node that the sender has no link with. The receiver passes it on.
        4 => Forward(ForwardedCall),
        /// An `Ask` that the sender passes on for another node.
        5 => Forwarded(ForwardedCall),
        /// The video tracks whose payloads the child needs from now on.
        6 => Videos(VideoSet),
    }
}

messages! {
    /// A message from the parent to its child.
    ToChild {
        /// The subscription was accepted, and media follows.
        1 => Accepted(SubscribeOk),
        /// The subscription was refused. This is the last message.
        2 => Refused(RelayRefusal),
        /// The rest of a track's group will not be sent.
        3 => Dropped(DroppedGroup),
        /// The path no longer has a publisher at the parent. This is the last message.
        4 => Ended(()),
        /// The response to `Ask` follows, up to the end of the stream. If there is none, the stream ends without this.
        5 => Answered(()),
        /// The parent's live edge. Follows [`Self::Accepted`] if the parent has any media.
        6 => Live(LiveEdge),
        /// A publisher left at this point. Readers are held until later units come, and new ones get none before it.
        7 => Left(LiveEdge),
    }
}

/// A request to subscribe to a path.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Subscribe {
    /// The path to subscribe to.
    pub path: PathName,
    /// The starting point.
    pub from: SubscribeFrom,
    /// The latest epoch that the child knows. A parent with an older one cannot serve it.
    pub epoch: Epoch,
    /// The child and its descendants for this path. To prevent loops, none of them may be upstream of it.
    pub hops: Vec<NodeId>,
}

impl Subscribe {
    /// Encodes [`ToParent::Subscribe`] and appends the key of the child's span.
    pub fn encode_traced(self, span_key: Option<u64>) -> Vec<u8> {
        let message = ToParent::Subscribe(self.clone());
        span_key.map_or_else(|| message.encode(), |key| WireFrame::write(message.kind(), &(self, key)))
    }

    /// Like [`Self::encode_traced`], and appends the video tracks that the child needs.
    pub fn encode_for(self, span_key: Option<u64>, videos: VideoSet) -> Vec<u8> {
        match videos {
            VideoSet::ALL => self.encode_traced(span_key),
            _ => WireFrame::write(ToParent::Subscribe(self.clone()).kind(), &(self, span_key.unwrap_or(0), videos)),
        }
    }

    /// Extracts the span key from a subscribe frame, if present.
    pub fn span_key(frame: &WireFrame) -> Option<u64> {
        from_bytes::<(Self, u64)>(&frame.body).map(|(_, key)| key)
    }

    /// Extracts the video tracks from a subscribe frame.
    pub fn videos(frame: &WireFrame) -> VideoSet {
        from_bytes::<(Self, u64, VideoSet)>(&frame.body).map_or(VideoSet::ALL, |(.., videos)| videos)
    }
}

/// The starting point of a subscription.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum SubscribeFrom {
    /// Start with the newest group.
    NewestGroup,
    /// Resume after a unit that the child has. Falls back to the newest group if the parent no longer has it.
    After(Position),
    /// Start with the oldest unit that the parent has.
    Everything,
}

/// The details of an accepted subscription.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SubscribeOk {
    /// The epoch of the media that follows.
    pub epoch: Epoch,
    /// The tracks in effect, encoded with [`encode_tracks`].
    pub tracks: Vec<u8>,
    /// The chain of nodes from the owner to the parent, inclusive.
    pub above: Vec<NodeId>,
    /// The parent's newest unit. The child has caught up once it receives it.
    pub newest: Option<Position>,
}

/// A path's live edge at a parent. The child moves its readers there, even while earlier units are still in transit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct LiveEdge {
    /// The DTS in microseconds of path time.
    pub micros: i64,
    /// The last unit before the edge.
    pub newest: Position,
}

/// The reason a subscription was refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Encode, Decode)]
#[non_exhaustive]
pub enum RelayRefusal {
    /// The parent does not have the path, or not in the epoch that the child knows.
    #[error("the node does not have the path")]
    NoStream,
    /// The parent receives the path through the child, or would do so.
    #[error("the relay would form a loop or have too many hops")]
    Loop,
    /// The parent has reached its subscriber limit. These nodes also have the path.
    #[error("the node has reached its maximum number of relay subscribers")]
    Busy(Vec<NodeId>),
}

/// Identifies a track's group whose remaining units will not arrive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct DroppedGroup {
    /// The group's epoch.
    pub epoch: Epoch,
    /// The sequence number of the group's first unit.
    pub group: u64,
    /// The affected track.
    pub track: u8,
}

/// A node's progress on a path, from which a new owner continues.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PathProgress {
    /// The epoch of the node's latest unit.
    pub epoch: Epoch,
    /// The latest path time, in microseconds.
    pub path_micros: i64,
    /// Segments, parts and discontinuities so far.
    pub numbers: Numbers,
}
