//! Recorded footage as a stream of units, for protocols that replay it.
//!
//! The playback server is a [`FootageSource`], which protocols reach through the [`FootageLink`]. `query` reads what a
//! URL asks for, `progress` keeps a frame from being sent twice, and `timeline` gives the frames their timestamps.
//! [`view`](crate::view) joins the footage to the live stream.

mod progress;
mod query;
mod timeline;

use std::ops::Range;
use std::sync::OnceLock;

use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use weft_config::NamedFootage;
use weft_proto::id::PathName;
use weft_proto::media::{TimedMessage, Tracks, Unit};
use weft_proto::time::WallClock;

pub use self::progress::{Moment, ReplayProgress};
pub use self::query::{ReplayQuery, asks_for_replay};
pub use self::timeline::ReplayTimeline;
use crate::http::{Arrival, Exposure};

/// Reads recordings. Dates are in microseconds since 1970.
pub trait FootageSource: Send + Sync {
    /// Which clients may get footage on this connection.
    fn exposure(&self, arrival: &Arrival) -> Exposure;

    /// The tracks of the first footage in an interval.
    fn tracks(&self, path: PathName, dates: Range<i64>) -> BoxFuture<'static, Result<Tracks, ReplayError>>;

    /// Reads what follows `progress`, a batch for each poll, and counts as a download until it is dropped. It follows a
    /// recording that grows, and yields an empty batch whenever it has caught up with that.
    fn read(&self, request: FootageRequest, progress: ReplayProgress) -> Result<FootageStream, ReplayError>;
}

/// The batches of a replay.
pub type FootageStream = BoxStream<'static, Result<Vec<ReplayItem>, ReplayError>>;

/// Selects the footage of a replay.
#[derive(Clone, Debug)]
pub struct FootageRequest {
    /// The path.
    pub path: PathName,
    /// The footage that this name led to when the client asked. A rename changes that, and ends the replay.
    pub camera: Vec<NamedFootage>,
    /// The replay begins with the keyframe at or before their start. Without an end, they reach to `i64::MAX`.
    pub dates: Range<i64>,
    /// The tracks that the client knows. Units have their ids.
    pub tracks: Tracks,
    /// Whether all other frames are left out.
    pub only_keyframes: bool,
    /// Whether the client takes timed data.
    pub with_messages: bool,
}

/// An item of a replay.
#[derive(Clone, Debug)]
pub enum ReplayItem {
    /// Media.
    Unit {
        /// Its timestamps are in path time.
        unit: Unit,
        /// The date of path time zero.
        zero: WallClock,
    },
    /// Timed data.
    Message(TimedMessage),
    /// The next unit does not continue the last.
    Gap,
    /// The live stream follows.
    Live,
}

/// Why a replay cannot begin or continue. The client may see the message.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ReplayError {
    /// The request is malformed.
    #[error("{0}")]
    Invalid(String),
    /// There is no such footage.
    #[error("{0}")]
    NotFound(String),
    /// The footage cannot be replayed in this way.
    #[error("{0}")]
    Unsupported(String),
    /// Another attempt may succeed.
    #[error("{0}")]
    Unavailable(String),
}

impl ReplayError {
    /// The node serves no recordings to this client.
    pub fn off() -> Self {
        Self::NotFound(
            "this port serves no recordings: see the keys `playback`, `playbackAddress` and `hlsPlayback`".into(),
        )
    }
}

/// A handle to the source, which starts after the services that it uses.
#[derive(Default)]
pub struct FootageLink(OnceLock<Box<dyn FootageSource>>);

impl FootageLink {
    /// Sets the source. Later calls have no effect.
    pub fn connect(&self, source: impl FootageSource + 'static) {
        self.0.get_or_init(|| Box::new(source));
    }

    /// The source.
    pub fn source(&self) -> Result<&dyn FootageSource, ReplayError> {
        self.0.get().map(Box::as_ref).ok_or_else(ReplayError::off)
    }
}
