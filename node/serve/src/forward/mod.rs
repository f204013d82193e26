//! Forwarding: a path's owner sends its stream to other servers.
//!
//! `supervisor` decides which forwards run on this node, `fence` stops them while the node is cut off, and `shows` limits
//! their filler. `task` runs one of them on a worker: it subscribes and retries. Each protocol implements an attempt as a
//! [`ForwardClient`], with the help of a [`ForwardContext`]. `tracks` chooses what it sends. `status` and
//! `health` hold what the API and the metrics show.

mod context;
mod fence;
mod health;
mod shows;
mod status;
mod supervisor;
mod task;
mod tracks;

use futures_util::future::LocalBoxFuture;
use weft_cluster::{Subscription, TrackTolerance};
use weft_proto::media::Codec;

pub use self::context::ForwardContext;
pub use self::health::LinkReport;
pub use self::shows::ShowTimes;
pub use self::status::{FORWARDS_BY_PATH, ForwardRegistry, ForwardView};
pub use self::supervisor::Forwarder;
use crate::pull::SourceEnd;

/// The kind of session as which a forward reads its path.
pub const READER_KIND: &str = "forward";

/// The reason an attempt ended. Forwards share their protocol clients with sources, and so their errors.
pub type ForwardEnd = SourceEnd;

/// Sends streams to other servers over one protocol.
pub trait ForwardClient: Send + Sync {
    /// Whether destinations take audio in this codec.
    fn accepts_audio(&self, codec: &Codec) -> bool;

    /// Whether accepted audio is also in a format that all destinations take. If not, it is converted where possible.
    fn prefers_audio(&self, _codec: &Codec) -> bool {
        true
    }

    /// The changes of a track that a connection can express.
    fn tolerance(&self) -> TrackTolerance {
        TrackTolerance::Described
    }

    /// Whether destinations take video or data in this codec.
    fn accepts_other(&self, codec: &Codec) -> bool;

    /// Whether destinations take several tracks of one kind. If not, they get the first video and the main audio.
    fn is_multitrack(&self) -> bool;

    /// Whether it sends MPEG-TS, whose tables name the streams for timed data.
    fn sends_transport_stream(&self) -> bool {
        false
    }

    /// Connects to `forward.url` and sends the subscription's `forward.tracks` until that fails or is stopped. Runs on a
    /// worker; the caller retries. The future is dropped if it does not end soon after the stop.
    fn forward<'a>(&'a self, forward: &'a ForwardContext, subscription: Subscription)
    -> LocalBoxFuture<'a, ForwardEnd>;
}
