//! A derived stream that keeps only some tracks.

use std::sync::Arc;

use tokio::task::AbortHandle;
use weft_cluster::Clock;
use weft_cluster::stream::{Derivation, Entry, Stream, Transform};
use weft_cluster::task::spawn;
use weft_proto::bitstream::h265::with_broken_link;
use weft_proto::media::{Kind, Language, TrackId, TrackTags, Tracks, Unit, VideoSet};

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
    /// All but audio, and of video only the keyframes.
    Keyframes,
    /// The audio in this language, or else in that of the first audio track, and all tracks of other kinds.
    Language(Option<Language>),
}

struct TrackSelector {
    filter: TrackFilter,
    latest: Option<SelectedTracks>,
    /// The publisher and the track that have had a keyframe.
    started: Option<(u32, TrackId)>,
}

/// The result of a filter for one list of tracks.
struct SelectedTracks {
    source: Tracks,
    /// The ids that the remaining tracks have in `source`.
    kept: Vec<TrackId>,
    result: Tracks,
}

impl Selection {
    /// Copies the source's backlog, which is only references, and follows it on the current thread.
    pub(super) fn start(source: &Arc<Stream>, filter: TrackFilter, clock: Clock) -> Self {
        let (mut derivation, mut selector) =
            (Derivation::new(source), TrackSelector { filter, latest: None, started: None });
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
        self.latest.take_if(|latest| !latest.source.is_same_list(&entry.tracks));
        let selected = self.latest.get_or_insert_with(|| SelectedTracks {
            source: entry.tracks.clone(),
            kept: self.filter.kept(&entry.tracks).collect(),
            // If no track remains, no unit refers to the list.
            result: self.filter.apply(&entry.tracks).unwrap_or_else(|| entry.tracks.clone()),
        });
        let position = selected.kept.iter().position(|id| *id == entry.unit.track);
        let selects_video = matches!(self.filter, TrackFilter::Video(_));
        let awaits_keyframe = selects_video && entry.is_dependent() && self.started != own;
        let is_dropped = self.filter == TrackFilter::Keyframes && !entry.unit.random_access;
        if !awaits_keyframe
            && !is_dropped
            && let Some(position) = position
        {
            let unit = match self.filter {
                TrackFilter::Keyframes => with_broken_link(&entry.unit, &entry.tracks),
                _ => entry.unit.clone(),
            };
            out.push(Unit { track: TrackId(position as u8), ..unit });
        }
        selected.result.clone()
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

/// The tracks that remain for a reader who wants this language.
pub fn tracks_in_language(tracks: &Tracks, language: Option<Language>) -> Tracks {
    TrackFilter::Language(language).apply(tracks).expect("an audio track or all tracks remain")
}

/// The tags of the audio that a reader of this language gets. Several codecs may have them.
pub(super) fn audio_tags(tracks: &Tracks, wanted: Option<Language>) -> Option<TrackTags> {
    let all = || tracks.iter().filter(|(_, track)| track.kind() == Kind::Audio).map(|(id, _)| tracks.tags(id));
    let is_wanted =
        |tags: &TrackTags| tags.language.zip(wanted).is_some_and(|(own, wanted)| own.shortest() == wanted.shortest());
    // The programme's audio comes before a description of it.
    all().filter(is_wanted).min_by_key(|tags| tags.role).or_else(|| all().next())
}

impl TrackFilter {
    fn apply(self, tracks: &Tracks) -> Option<Tracks> {
        Tracks::tagged(self.kept(tracks).filter_map(|id| Some((tracks.get(id)?.clone(), tracks.tags(id))))).ok()
    }

    fn kept(self, tracks: &Tracks) -> impl Iterator<Item = TrackId> {
        let is_kept = move |id: TrackId, kind: Kind| match self {
            Self::Video(position) => kind != Kind::Video || Some(id) == tracks.video_at_most(position),
            Self::NoAudio | Self::Keyframes => kind != Kind::Audio,
            Self::Language(language) => kind != Kind::Audio || Some(tracks.tags(id)) == audio_tags(tracks, language),
        };
        tracks.iter().filter(move |(id, track)| is_kept(*id, track.kind())).map(|(id, _)| id)
    }
}
