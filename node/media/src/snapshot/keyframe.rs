//! Finds the newest keyframe of a stream's first video track.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use weft_cluster::stream::{Entry, Stream, StreamKey};
use weft_proto::id::Position;
use weft_proto::media::{Kind, Track, Unit};
use weft_proto::opaque::newest_keyframe;

use super::SnapshotError;

/// x264 sends a keyframe every 10 s by default.
const WAIT: Duration = Duration::from_secs(11);

/// Polling is enough, because the log lacks a keyframe only when a stream starts or its groups are too long.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Identifies a keyframe on this node. Later ones compare greater, also after the path was recreated.
pub(super) type KeyframeId = (StreamKey, Position);

/// A whole keyframe with the parameters of its track.
#[derive(Clone, Debug)]
pub(super) struct Keyframe {
    pub(super) id: KeyframeId,
    pub(super) track: Track,
    pub(super) unit: Unit,
}

/// Returns the newest keyframe, waiting for one if the log has none.
pub(super) async fn wait(stream: &Stream) -> Result<Keyframe, SnapshotError> {
    let deadline = Instant::now() + WAIT;
    while Instant::now() < deadline {
        if let Some(keyframe) = newest(stream)? {
            return Ok(keyframe);
        }
        sleep(POLL_INTERVAL).await;
    }
    Err(SnapshotError::NoKeyframe)
}

/// Returns the newest keyframe in the log, if there is one.
pub(super) fn newest(stream: &Stream) -> Result<Option<Keyframe>, SnapshotError> {
    let tracks = stream.tracks().ok_or(SnapshotError::NoStream)?;
    let id = |entry: &Entry| (stream.key(), entry.position);
    if tracks.leading().is_some() {
        // The group may still be that of an earlier publisher with other tracks.
        return Ok(stream.newest_group_start().and_then(|entry| {
            let track = entry.tracks.get(entry.unit.track).filter(|track| track.codec.has_dependent_units())?;
            Some(Keyframe { id: id(&entry), track: track.clone(), unit: entry.unit.clone() })
        }));
    }
    let (video, track) = tracks.iter().find(|(_, track)| track.kind() == Kind::Video).ok_or(SnapshotError::NoVideo)?;
    if !weft_proto::mp4::carries(&track.codec) {
        return Err(SnapshotError::NoVideo);
    }
    let entries = stream.retained(video);
    let found = newest_keyframe(track, &entries.iter().map(|entry| &entry.unit).collect::<Vec<_>>());
    Ok(found.map(|found| Keyframe { id: id(&entries[found.index]), track: found.track, unit: found.unit }))
}
