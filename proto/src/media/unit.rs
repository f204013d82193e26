//! The unit of media that a path carries.

use super::{Kind, Payload, TrackId, Tracks};
use crate::time::{ClockRate, WallClock};

/// One access unit: a whole video frame as NAL units or OBUs, or one audio frame; for opaque tracks one RTP payload.
///
/// Timestamps are in ticks of the track's clock. A random access unit starts with the active parameter sets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unit {
    /// The track that the unit belongs to.
    pub track: TrackId,
    /// The presentation timestamp.
    pub pts: i64,
    /// The decoding timestamp. Never greater than `pts`, and never less than the previous unit's in this track,
    /// apart from [covered audio](Self::is_covered_audio).
    pub dts: i64,
    /// The capture time, if the publisher provided it.
    pub captured: Option<WallClock>,
    /// Decoding can start here (keyframe, GDR recovery point). Always set for codecs with independent units.
    pub random_access: bool,
    /// No other unit refers to this one, so it is dropped first when a reader is slow. Audio is discardable if some readers
    /// omit it: [filled silence](Self::is_filled_silence) and [covered audio](Self::is_covered_audio).
    pub discardable: bool,
    /// RTP marker bit, which matters only for opaque tracks. Of discardable audio, it marks the publisher's frames.
    pub marker: bool,
    /// The encoded media.
    pub payload: Payload,
}

impl Unit {
    /// Whether it holds a [message](super::TimedMessage) instead of media.
    pub fn is_message(&self) -> bool {
        self.track == TrackId::MESSAGES
    }

    /// Whether the path's owner made this unit, in place of audio that the publisher did not send.
    pub fn is_filled_silence(&self, tracks: &Tracks) -> bool {
        !self.marker && self.is_discardable_audio(tracks)
    }

    /// Whether this is audio of the publisher that came after its time had been filled with silence. A reader takes
    /// either this or the silence.
    #[inline]
    pub fn is_covered_audio(&self, tracks: &Tracks) -> bool {
        self.marker && self.is_discardable_audio(tracks)
    }

    fn is_discardable_audio(&self, tracks: &Tracks) -> bool {
        self.discardable && tracks.get(self.track).is_some_and(|track| track.kind() == Kind::Audio)
    }

    /// The publisher's wall clock at timestamp zero, if the unit has a capture time from 1970 to 9999. `rate` is that of
    /// its track.
    pub fn capture_origin(&self, rate: ClockRate) -> Option<WallClock> {
        const YEAR_10000_MICROS: i64 = 253_402_300_800_000_000;
        let captured = Some(self.captured?.unix_micros()).filter(|micros| (0..YEAR_10000_MICROS).contains(micros))?;
        Some(WallClock::from_unix_micros(captured.saturating_sub(rate.to_micros(self.pts))))
    }
}
