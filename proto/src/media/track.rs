//! Tracks and track lists.

use std::sync::Arc;

use smallvec::SmallVec;

use super::message::MESSAGE_TRACK;
use super::{Codec, Kind, TrackTags};
use crate::limits::TRACKS_MAX;
use crate::time::ClockRate;

/// The index of a track in its stream.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TrackId(pub u8);

impl TrackId {
    /// The track of a path's [messages](super::message). Every stream has it, but no list of tracks shows it, so outputs
    /// that do not carry messages are the same with and without them.
    pub const MESSAGES: Self = Self(128);
}

/// One elementary stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Track {
    /// Codec and parameters.
    pub codec: Codec,
    /// The clock rate of the units' `pts` and `dts`.
    pub clock_rate: ClockRate,
}

impl Track {
    /// Returns the media type.
    pub const fn kind(&self) -> Kind {
        self.codec.kind()
    }

    /// Whether a decoder that was set up for `old` can decode this track.
    pub fn continues(&self, old: &Track) -> bool {
        self.clock_rate == old.clock_rate && self.codec.continues(&old.codec)
    }

    /// Whether both have the same codec, with any parameters.
    pub fn has_codec_of(&self, other: &Track) -> bool {
        self.continues(other) || !matches!(self.codec, Codec::Opaque(_)) && self.codec.label() == other.codec.label()
    }
}

/// The tracks of a stream, shared and immutable; a change makes a new list. It is a thin pointer, because every log entry
/// has one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tracks(Arc<SmallVec<(Track, TrackTags), 2>>);

/// The reason a track list is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TracksError {
    /// No track.
    #[error("a stream needs at least one track")]
    Empty,
    /// More than [`TRACKS_MAX`].
    #[error("a stream may have {TRACKS_MAX} tracks at most")]
    TooMany,
}

impl Tracks {
    /// Creates a list of one to [`TRACKS_MAX`] tracks.
    pub fn new(tracks: Vec<Track>) -> Result<Self, TracksError> {
        Self::tagged(tracks.into_iter().map(|track| (track, TrackTags::default())))
    }

    /// Like [`Self::new`], with each track's language and purpose.
    pub fn tagged(tracks: impl IntoIterator<Item = (Track, TrackTags)>) -> Result<Self, TracksError> {
        let tracks: Vec<_> = tracks.into_iter().collect();
        match tracks.len() {
            0 => Err(TracksError::Empty),
            1..=TRACKS_MAX => Ok(Self(Arc::new(tracks.into()))),
            _ => Err(TracksError::TooMany),
        }
    }

    /// Compares by pointer. Cheap, but false for equal lists that were created separately.
    pub fn is_same_list(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }

    /// The track with this id.
    #[inline]
    pub fn get(&self, id: TrackId) -> Option<&Track> {
        let listed = self.0.get(usize::from(id.0)).map(|(track, _)| track);
        listed.or_else(|| (id == TrackId::MESSAGES).then_some(&MESSAGE_TRACK))
    }

    /// The language and purpose of the track with this id.
    pub fn tags(&self, id: TrackId) -> TrackTags {
        self.0.get(usize::from(id.0)).map(|(_, tags)| *tags).unwrap_or_default()
    }

    /// Ids and tracks in order.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (TrackId, &Track)> {
        self.into_iter()
    }

    /// The codecs of the video and of the audio, where a reader takes no track of that kind.
    pub fn left_out(&self, is_taken: impl Fn(TrackId, &Track) -> bool) -> Vec<&'static str> {
        let is_missing = |kind| !self.iter().any(|(id, track)| track.kind() == kind && is_taken(id, track));
        let media =
            self.iter().map(|(_, track)| track).filter(|track| matches!(track.kind(), Kind::Video | Kind::Audio));
        media.filter(|track| is_missing(track.kind())).map(|track| track.codec.label()).collect()
    }

    /// Number of tracks, never zero.
    #[expect(clippy::len_without_is_empty, reason = "never empty")]
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Returns the leading track, whose random access points start groups: the first with dependent units, if any.
    pub fn leading(&self) -> Option<TrackId> {
        self.iter().find(|(_, track)| track.codec.has_dependent_units()).map(|(id, _)| id)
    }

    /// The video tracks, in order.
    pub fn video(&self) -> impl Iterator<Item = (TrackId, &Track)> {
        self.iter().filter(|(_, track)| track.kind() == Kind::Video)
    }

    /// The video track at this position among the video tracks, or the last one if there are fewer.
    pub fn video_at_most(&self, index: u8) -> Option<TrackId> {
        self.video().take(usize::from(index) + 1).last().map(|(id, _)| id)
    }

    /// Returns a copy of the list with one track's codec replaced.
    #[must_use]
    pub fn with_codec(&self, id: TrackId, codec: Codec) -> Self {
        let mut tracks = self.0.to_vec();
        if let Some((track, _)) = tracks.get_mut(usize::from(id.0)) {
            track.codec = codec;
        }
        Self(Arc::new(tracks.into()))
    }

    /// Returns a copy of the list with one track replaced. Its tags stay.
    #[must_use]
    pub fn with_track(&self, id: TrackId, new: Track) -> Self {
        let mut tracks = self.0.to_vec();
        if let Some((track, _)) = tracks.get_mut(usize::from(id.0)) {
            *track = new;
        }
        Self(Arc::new(tracks.into()))
    }
}

impl<'a> IntoIterator for &'a Tracks {
    type Item = (TrackId, &'a Track);
    type IntoIter = core::iter::Map<
        core::iter::Enumerate<core::slice::Iter<'a, (Track, TrackTags)>>,
        fn((usize, &'a (Track, TrackTags))) -> Self::Item,
    >;

    fn into_iter(self) -> Self::IntoIter {
        self.0.iter().enumerate().map(|(i, (track, _))| (TrackId(i as u8), track))
    }
}
