//! Finds the newest keyframe of a stream's video track.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use weft_cluster::Clock;
use weft_cluster::stream::{Entry, Stream, StreamKey};
use weft_proto::id::Position;
use weft_proto::media::{Kind, Track, Unit};
use weft_proto::opaque::newest_keyframe;
use weft_proto::time::WallClock;

use super::SnapshotError;

/// x264 sends a keyframe every 10 s by default.
const WAIT: Duration = Duration::from_secs(11);

/// Polling is enough, because a request waits for seconds if it waits at all.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Identifies a keyframe on this node, first by its position among the video tracks. Later ones of a track compare
/// greater, also after the path was recreated.
pub(super) type KeyframeId = (u8, StreamKey, Position);

/// A whole keyframe with the parameters of its track.
#[derive(Clone, Debug)]
pub(super) struct Keyframe {
    pub(super) id: KeyframeId,
    /// When it reached the cluster.
    arrived: WallClock,
    pub(super) date: WallClock,
    pub(super) track: Track,
    pub(super) unit: Unit,
}

/// Finds a keyframe for one request.
pub(super) struct KeyframeSearch<'a> {
    pub(super) stream: &'a Stream,
    pub(super) clock: Clock,
    /// The position among the video tracks.
    pub(super) track: u8,
    /// Keyframes that arrived earlier are too old.
    not_before: WallClock,
    /// This keyframe and earlier ones are of no use.
    pub(super) rejected: Option<KeyframeId>,
    deadline: Instant,
}

impl<'a> KeyframeSearch<'a> {
    pub(super) fn new(stream: &'a Stream, clock: Clock, max_age: Option<Duration>) -> Self {
        let max_age = max_age.and_then(|age| i64::try_from(age.as_micros()).ok()).unwrap_or(i64::MAX);
        let not_before = WallClock::from_unix_micros(clock.wall().unix_micros().saturating_sub(max_age));
        Self { stream, clock, track: 0, not_before, rejected: None, deadline: Instant::now() + WAIT }
    }

    /// Returns the newest keyframe, if it will do.
    pub(super) fn find(&self) -> Result<Option<Keyframe>, SnapshotError> {
        let is_usable = |keyframe: &Keyframe| keyframe.arrived >= self.not_before && Some(keyframe.id) > self.rejected;
        let found = if self.track == 0 { newest(self.stream, self.clock)? } else { self.newest_of_further_track() };
        Ok(found.filter(is_usable))
    }

    /// The log's groups follow only the first video track, so the keyframes of others must be searched for.
    fn newest_of_further_track(&self) -> Option<Keyframe> {
        let video = self.stream.tracks()?.video_at_most(self.track)?;
        let entry = self.stream.retained(video).into_iter().rfind(|entry| entry.unit.random_access)?;
        Some(Keyframe {
            id: (self.track, self.stream.key(), entry.position),
            arrived: arrival(&entry, self.clock),
            date: date(self.stream, &entry),
            track: entry.tracks.get(video)?.clone(),
            unit: entry.unit.clone(),
        })
    }

    /// Waits for a keyframe that will do.
    pub(super) async fn wait(&self) -> Result<Keyframe, SnapshotError> {
        self.stream.request_keyframe();
        while Instant::now() < self.deadline {
            sleep(POLL_INTERVAL).await;
            if let Some(keyframe) = self.find()? {
                return Ok(keyframe);
            }
        }
        Err(SnapshotError::NoKeyframe)
    }
}

fn date(stream: &Stream, entry: &Entry) -> WallClock {
    let track = entry.tracks.get(entry.unit.track);
    let micros = track.map_or(entry.dts_micros, |track| track.clock_rate.to_micros(entry.unit.pts));
    let own =
        entry.date.after_burst().map(|zero| WallClock::from_unix_micros(zero.unix_micros().saturating_add(micros)));
    own.unwrap_or_else(|| stream.date_of(micros))
}

/// When an entry reached the cluster.
fn arrival(entry: &Entry, clock: Clock) -> WallClock {
    let age = clock.now().since(entry.arrived).as_micros() as i64;
    let here = clock.wall().unix_micros() - age;
    // A new relay receives the cached group long after its owner did.
    let stamped = entry.marks.and_then(|marks| marks.segment?.zero.wall());
    let by_timestamp = stamped.unwrap_or(entry.date.zero).unix_micros().saturating_add(entry.dts_micros);
    WallClock::from_unix_micros(if entry.is_relayed { here.min(by_timestamp) } else { here })
}

/// Returns the stream's newest keyframe, if it has one.
pub(super) fn newest(stream: &Stream, clock: Clock) -> Result<Option<Keyframe>, SnapshotError> {
    let tracks = stream.tracks().ok_or(SnapshotError::NoStream)?;
    let keyframe = |entry: &Entry, track, unit| Keyframe {
        id: (0, stream.key(), entry.position),
        arrived: arrival(entry, clock),
        date: date(stream, entry),
        track,
        unit,
    };
    if tracks.leading().is_some() {
        // The group may still be that of an earlier publisher with other tracks.
        return Ok(stream.newest_group_start().and_then(|entry| {
            let track = entry.tracks.get(entry.unit.track).filter(|track| track.codec.has_dependent_units())?;
            Some(keyframe(&entry, track.clone(), entry.unit.clone()))
        }));
    }
    let (video, track) = tracks.iter().find(|(_, track)| track.kind() == Kind::Video).ok_or(SnapshotError::NoVideo)?;
    if !weft_proto::mp4::carries(&track.codec) {
        return Err(SnapshotError::NoVideo);
    }
    let entries = stream.retained(video);
    let found = newest_keyframe(track, &entries.iter().map(|entry| &entry.unit).collect::<Vec<_>>());
    Ok(found.map(|found| keyframe(&entries[found.index], found.track, found.unit)))
}
