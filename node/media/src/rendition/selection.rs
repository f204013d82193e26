//! A derived stream that keeps only some tracks.

use std::sync::Arc;

use tokio::task::AbortHandle;
use weft_cluster::Clock;
use weft_cluster::stream::{Derivation, Entry, Stream, Transform};
use weft_cluster::task::spawn;
use weft_proto::media::{Kind, TrackId, Tracks, Unit, VideoSet};

/// A running selection. Dropping it stops its task.
#[derive(Debug)]
pub(super) struct Selection {
    pub(super) output: Arc<Stream>,
    task: AbortHandle,
}

/// The tracks that a selection keeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum TrackFilter {
    /// The video track at this position, and all tracks of other kinds.
    Video(u8),
    /// All but audio.
    NoAudio,
}

struct TrackSelector {
    filter: TrackFilter,
    /// The source's latest track list, and the result for it.
    lists: Option<(Tracks, Tracks)>,
    /// The publisher and the track that have had a keyframe.
    started: Option<(u32, TrackId)>,
}

impl Selection {
    /// Copies the source's backlog, which is only references, and follows it on the current thread.
    pub(super) fn start(source: &Arc<Stream>, filter: TrackFilter, clock: Clock) -> Self {
        let (mut derivation, mut selector) =
            (Derivation::new(source), TrackSelector { filter, lists: None, started: None });
        while derivation.step(clock.now(), &mut selector) {}
        let output = derivation.output().clone();
        let task = spawn(async move {
            loop {
                if derivation.step(clock.now(), &mut selector) {
                    tokio::task::yield_now().await;
                } else {
                    derivation.changed().await;
                }
            }
        });
        Self { output, task: task.abort_handle() }
    }
}

impl Drop for Selection {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Transform for TrackSelector {
    fn apply(&mut self, entry: &Entry, _: i64, out: &mut Vec<Unit>) -> Tracks {
        let own = Some((entry.generation, entry.unit.track));
        if self.starts_group(entry) {
            self.started = own;
        }
        let position = self.filter.kept(&entry.tracks).position(|id| id == entry.unit.track);
        let awaits_keyframe = self.filter != TrackFilter::NoAudio && entry.is_dependent() && self.started != own;
        if !awaits_keyframe && let Some(position) = position {
            out.push(Unit { track: TrackId(position as u8), ..entry.unit.clone() });
        }
        self.lists.take_if(|(source, _)| !source.is_same_list(&entry.tracks));
        // If no track remains, no unit refers to the list.
        let selected = || self.filter.apply(&entry.tracks).unwrap_or_else(|| entry.tracks.clone());
        self.lists.get_or_insert_with(|| (entry.tracks.clone(), selected())).1.clone()
    }

    fn starts_group(&self, entry: &Entry) -> bool {
        let TrackFilter::Video(position) = self.filter else { return entry.group_start };
        let has_keyframes = |id: &TrackId| entry.tracks.get(*id).is_some_and(|track| track.codec.has_dependent_units());
        match entry.tracks.video_at_most(position).filter(has_keyframes) {
            Some(video) => entry.unit.track == video && entry.unit.random_access,
            None => entry.group_start,
        }
    }

    fn needs(&self, entry: &Entry) -> bool {
        let TrackFilter::Video(position) = self.filter else { return true };
        VideoSet::only(position).needs(&entry.tracks, entry.unit.track)
    }
}

/// The tracks that remain when the video track at position `track` is selected.
pub fn selected_tracks(tracks: &Tracks, track: u8) -> Tracks {
    TrackFilter::Video(track).apply(tracks).expect("the video track or all tracks remain")
}

/// The tracks that are not audio, if there are any.
pub fn tracks_without_audio(tracks: &Tracks) -> Option<Tracks> {
    TrackFilter::NoAudio.apply(tracks)
}

impl TrackFilter {
    fn apply(self, tracks: &Tracks) -> Option<Tracks> {
        Tracks::tagged(self.kept(tracks).filter_map(|id| Some((tracks.get(id)?.clone(), tracks.tags(id))))).ok()
    }

    fn kept(self, tracks: &Tracks) -> impl Iterator<Item = TrackId> {
        let (removed_kind, exception) = match self {
            Self::Video(position) => (Kind::Video, tracks.video_at_most(position)),
            Self::NoAudio => (Kind::Audio, None),
        };
        let kept = tracks.iter().filter(move |(id, track)| track.kind() != removed_kind || Some(*id) == exception);
        kept.map(|(id, _)| id)
    }
}
