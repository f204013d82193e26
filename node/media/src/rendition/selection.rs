//! A derived stream that keeps one video track, and all tracks of other kinds.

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

struct TrackSelector {
    track: u8,
    /// The source's latest track list, and the result for it.
    lists: Option<(Tracks, Tracks)>,
    /// The publisher and the track that have had a keyframe.
    started: Option<(u32, TrackId)>,
}

impl Selection {
    /// Copies the source's backlog, which is only references, and follows it on the current thread.
    pub(super) fn start(source: &Arc<Stream>, track: u8, clock: Clock) -> Self {
        let (mut derivation, mut selector) =
            (Derivation::new(source), TrackSelector { track, lists: None, started: None });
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
        let position = kept(&entry.tracks, self.track).position(|id| id == entry.unit.track);
        if let Some(position) = position.filter(|_| !entry.is_dependent() || self.started == own) {
            out.push(Unit { track: TrackId(position as u8), ..entry.unit.clone() });
        }
        self.lists.take_if(|(source, _)| !source.is_same_list(&entry.tracks));
        self.lists.get_or_insert_with(|| (entry.tracks.clone(), selected_tracks(&entry.tracks, self.track))).1.clone()
    }

    fn starts_group(&self, entry: &Entry) -> bool {
        let has_keyframes = |id: &TrackId| entry.tracks.get(*id).is_some_and(|track| track.codec.has_dependent_units());
        match entry.tracks.video_at_most(self.track).filter(has_keyframes) {
            Some(video) => entry.unit.track == video && entry.unit.random_access,
            None => entry.group_start,
        }
    }

    fn needs(&self, entry: &Entry) -> bool {
        VideoSet::only(self.track).needs(&entry.tracks, entry.unit.track)
    }
}

/// The tracks that remain when the video track at position `track` is selected.
pub fn selected_tracks(tracks: &Tracks, track: u8) -> Tracks {
    let selected = kept(tracks, track).filter_map(|id| Some((tracks.get(id)?.clone(), tracks.tags(id))));
    Tracks::tagged(selected).expect("the video track or all tracks remain")
}

fn kept(tracks: &Tracks, track: u8) -> impl Iterator<Item = TrackId> {
    let video = tracks.video_at_most(track);
    tracks.iter().filter(move |(id, track)| track.kind() != Kind::Video || Some(*id) == video).map(|(id, _)| id)
}
