//! Reasons why there is no snapshot.

use axum::http::StatusCode;
use serde::{Deserialize, Serialize};

use super::request::SIDE_MIN;
use crate::limits::{SNAPSHOT_PIXELS_MAX, SNAPSHOT_SIDE_MAX};

/// Why there is no snapshot. Owners send it to other nodes as JSON.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "camelCase")]
pub enum SnapshotError {
    /// The `width` parameter is invalid.
    #[error("`width` expects a number from {SIDE_MIN} to {SNAPSHOT_SIDE_MAX}")]
    BadWidth,
    /// The `height` parameter is invalid.
    #[error("`height` expects a number from {SIDE_MIN} to {SNAPSHOT_SIDE_MAX}")]
    BadHeight,
    /// The `maxAge` parameter is invalid.
    #[error("`maxAge` expects a number of seconds, such as 0 or 2.5")]
    BadMaxAge,
    /// The path is not live.
    #[error("no one is publishing to this path")]
    NoStream,
    /// The stream has no video track.
    #[error("the stream has no video")]
    NoVideo,
    /// The keyframe has this width and height, which exceed the limits.
    #[error(
        "the keyframe has {0} x {1} pixels, but at most {SNAPSHOT_PIXELS_MAX} are decoded, and {SNAPSHOT_SIDE_MAX} on a side"
    )]
    TooLarge(usize, usize),
    /// There is no decoder for this codec.
    #[error("JPEG snapshots need H.264, H.265 or M-JPEG, but the video is {0}: use snapshot.mp4, or set `transcode`")]
    NoDecoder(String),
    /// The keyframe is damaged, or uses a feature that the decoder lacks.
    #[error("cannot decode the keyframe: {0}")]
    Undecodable(String),
    /// The feature `snapshot-jpeg` is off.
    #[error("this build has no JPEG snapshots (cargo feature `snapshot-jpeg`): use snapshot.mp4")]
    NotBuilt,
    /// There is no keyframe that is new enough, and none arrived in time.
    #[error("the stream has no recent keyframe: try again later")]
    NoKeyframe,
    /// The queue is full, or the request waited too long.
    #[error("too many snapshots are waiting: try again later")]
    Busy,
    /// The owner is unreachable, or the snapshot does not fit into its response.
    #[error("the node that owns the path sent no snapshot")]
    OwnerUnavailable,
}

impl SnapshotError {
    /// The HTTP status.
    pub const fn status(&self) -> StatusCode {
        match self {
            Self::BadWidth | Self::BadHeight | Self::BadMaxAge => StatusCode::BAD_REQUEST,
            Self::NoStream | Self::NoVideo => StatusCode::NOT_FOUND,
            Self::TooLarge(..) | Self::NoDecoder(_) | Self::Undecodable(_) => StatusCode::UNPROCESSABLE_ENTITY,
            Self::NotBuilt => StatusCode::NOT_IMPLEMENTED,
            Self::NoKeyframe | Self::Busy | Self::OwnerUnavailable => StatusCode::SERVICE_UNAVAILABLE,
        }
    }

    /// Slices of the keyframe are missing. This is no variant of its own, because nodes of 0.5.0 send and expect this text.
    pub(super) fn incomplete() -> Self {
        Self::undecodable("it has no complete frame")
    }

    /// The frames between a keyframe and the wanted one exceed the bounds on size or time.
    pub fn too_far() -> Self {
        Self::undecodable("the frame is too far from it: ask without `exact`, or shorten the keyframe interval")
    }

    /// Whether another decoder may succeed.
    pub(super) fn is_declined(&self) -> bool {
        matches!(self, Self::NoDecoder(_) | Self::Undecodable(_) | Self::NotBuilt) && *self != Self::incomplete()
    }

    pub(super) fn panicked() -> Self {
        Self::undecodable("the decoder panicked")
    }

    pub(super) fn undecodable(why: impl std::fmt::Display) -> Self {
        Self::Undecodable(why.to_string())
    }
}
