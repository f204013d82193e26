//! Decides whether a reader can continue when the tracks of its stream change. Pure.

use weft_proto::id::Position;
use weft_proto::media::{Kind, Track, TrackId, Tracks};

use crate::stream::Entry;

/// The changes of a track that a reader's protocol can express in mid-stream.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TrackTolerance {
    /// Only those that need no new description, because the tracks are described once.
    #[default]
    Described,
    /// Any parameters of the same codec, such as another sample rate.
    Parameters,
    /// Another codec too.
    Codec,
}

/// Compares a reader's tracks with those of the units that it gets.
#[derive(Debug)]
pub(crate) struct TrackWatch {
    pub(crate) joined: Tracks,
    /// The tracks in `joined` that the reader has set up.
    pub(crate) relied: Vec<TrackId>,
    pub(crate) tolerance: TrackTolerance,
    /// The newest unit when the reader joined. Those up to it may have older tracks.
    pub(crate) joined_at: Option<Position>,
    generation: Option<u32>,
    checked: Option<Tracks>,
}

impl TrackTolerance {
    /// Maps each track in `current` to the track in `old` that it can continue.
    pub fn map(self, old: &Tracks, current: &Tracks) -> Vec<Option<TrackId>> {
        current.predecessors_if(old, |new, old| self.permits(new, old))
    }

    fn permits(self, new: &Track, old: &Track) -> bool {
        match self {
            Self::Described => new.continues(old),
            Self::Parameters => new.has_codec_of(old),
            Self::Codec => true,
        }
    }
}

impl TrackWatch {
    pub(crate) const fn new(joined: Tracks, joined_at: Option<Position>) -> Self {
        Self {
            joined,
            relied: Vec::new(),
            tolerance: TrackTolerance::Described,
            joined_at,
            generation: None,
            checked: None,
        }
    }

    pub(crate) fn is_before_join(&self, entry: &Entry) -> bool {
        Some(entry.position) <= self.joined_at
    }

    /// Whether a track that the reader relies on has been replaced with one that it cannot follow.
    pub(crate) fn is_broken_by(&mut self, entry: &Entry) -> bool {
        let is_new_publisher = self.generation.replace(entry.generation).is_some_and(|last| last != entry.generation);
        let is_checked = self.checked.as_ref().is_some_and(|checked| checked.is_same_list(&entry.tracks));
        if is_checked || self.is_before_join(entry) {
            return false;
        }
        let previous = self.checked.replace(entry.tracks.clone()).unwrap_or_else(|| self.joined.clone());
        // Players are set up again for a publisher with another format, unless they already get that format.
        let is_familiar = |new: &Track| previous.iter().any(|(_, known)| new.continues(known));
        entry.tracks.iter().zip(entry.tracks.predecessors(&self.joined)).any(|((_, new), before)| {
            let old = before.filter(|id| self.relied.contains(id)).and_then(|id| self.joined.get(id));
            let is_strict = is_new_publisher && !is_familiar(new);
            let tolerance = if is_strict { TrackTolerance::Described } else { self.tolerance };
            old.is_some_and(|old| old.kind() != Kind::Data && !tolerance.permits(new, old))
        })
    }
}

/// Maps each track in `current` to the track in `old` that it continues. Tracks are matched by kind, codec, clock rate,
/// channels and language, and then by order. Each old track is matched at most once.
pub fn map_tracks(old: &Tracks, current: &Tracks) -> Vec<Option<TrackId>> {
    TrackTolerance::Described.map(old, current)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use weft_proto::media::{Codec, H265Config, OpusConfig};
    use weft_proto::time::ClockRate;

    use super::*;
    use crate::stream::testing::{entry, tracks};

    fn entry_with(n: u64, generation: u32, tracks: &Tracks) -> Entry {
        Entry { generation, tracks: tracks.clone(), ..Arc::into_inner(entry(n, false, 1)).unwrap() }
    }

    fn watch(relied: TrackId, tolerance: TrackTolerance) -> TrackWatch {
        TrackWatch { relied: vec![relied], tolerance, ..TrackWatch::new(tracks(), Some(entry(5, false, 1).position)) }
    }

    fn with_mono() -> Tracks {
        tracks().with_codec(TrackId(1), Codec::Opus(OpusConfig { channels: 1 }))
    }

    #[test]
    fn tolerance_lasts_for_one_publisher() {
        let breaks = |tolerance, lists: &[(u32, Tracks)]| {
            let mut watch = watch(TrackId(1), tolerance);
            (6..).zip(lists).any(|(n, (generation, tracks))| watch.is_broken_by(&entry_with(n, *generation, tracks)))
        };
        assert!(breaks(TrackTolerance::Described, &[(1, tracks()), (1, with_mono())]));
        assert!(!breaks(
            TrackTolerance::Parameters,
            &[(1, tracks()), (1, with_mono()), (2, with_mono()), (3, tracks())]
        ));
        assert!(breaks(TrackTolerance::Parameters, &[(1, tracks()), (2, with_mono())]));
    }

    #[test]
    fn cached_group_may_have_older_tracks() {
        let (mut watch, older) = (watch(TrackId(1), TrackTolerance::Described), with_mono());
        assert!(!watch.is_broken_by(&entry_with(5, 1, &older)));
        assert!(watch.is_broken_by(&entry_with(6, 1, &older)));
    }

    #[test]
    fn tracks_match_by_codec_then_by_order() {
        let old = tracks();
        let (video, audio) = (old.get(TrackId(0)).unwrap().clone(), old.get(TrackId(1)).unwrap().clone());
        let swapped = Tracks::new(vec![audio.clone(), video, audio]).unwrap();
        assert_eq!(map_tracks(&old, &swapped), [Some(TrackId(1)), Some(TrackId(0)), None]);
        let hevc = Track { codec: Codec::H265(H265Config::default()), clock_rate: ClockRate::VIDEO };
        assert_eq!(map_tracks(&old, &Tracks::new(vec![hevc]).unwrap()), [None]);
    }

    #[test]
    fn only_same_kind_replaces_track() {
        let (video_id, audio_id) = (TrackId(0), TrackId(1));
        let old = tracks();
        let (video, audio) = (old.get(video_id).unwrap().clone(), old.get(audio_id).unwrap().clone());
        let hevc = Track { codec: Codec::H265(H265Config::default()), ..video };
        let mono = Track { codec: Codec::Opus(OpusConfig { channels: 1 }), ..audio };
        let replaced = |new: &[&Track]| {
            let new = Tracks::new(new.iter().copied().cloned().collect()).unwrap();
            [video_id, audio_id]
                .map(|track| watch(track, TrackTolerance::Described).is_broken_by(&entry_with(6, 1, &new)))
        };
        assert_eq!(replaced(&[&audio, &video]), [false, false]);
        assert_eq!(replaced(&[&hevc, &audio]), [true, false]);
        assert_eq!(replaced(&[&video, &mono]), [false, true]);
        assert_eq!(replaced(&[&video]), [false, false], "audio removed");
        assert_eq!(replaced(&[&hevc, &video, &audio]), [false, false], "video track added");
    }
}
