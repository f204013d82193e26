//! Gives readers one rendition of a path, and knows who reads which.
//!
//! `selection` derives a stream with a single video track, once per stream and track. Its groups start at that track's
//! keyframes, so start rules and skipping work as for any stream. `measure` tells how a path's video tracks are doing.

mod measure;
mod selection;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use weft_cluster::stream::{Join, StreamKey, WorkerWaker};
use weft_cluster::{Clock, Fabric, ReaderHandle, SubscribeError, Subscription};
use weft_proto::id::PathName;
use weft_proto::media::{Language, Tracks, VideoSet};

pub use self::measure::{StreamMeasure, VideoMeasure};
use self::selection::{Selection, TrackFilter, audio_tags};
pub use self::selection::{selected_tracks, tracks_in_language, tracks_without_audio};

/// The renditions that are read on this node.
#[derive(Debug)]
pub struct Renditions {
    clock: Clock,
    selections: Mutex<HashMap<(StreamKey, TrackFilter), Weak<Selection>>>,
    /// By the path that was requested, and a serial number.
    readers: Mutex<BTreeMap<(PathName, u64), ReaderEntry>>,
    next_reader: AtomicU64,
    switches: AtomicU64,
}

#[derive(Debug)]
struct ReaderEntry {
    rendition: String,
    session: String,
}

/// Lists a session as a reader of a rendition until it is dropped.
#[derive(Debug)]
pub struct RenditionReader {
    renditions: Arc<Renditions>,
    key: (PathName, u64),
}

impl Renditions {
    /// Creates an empty set.
    pub fn new(clock: Clock) -> Arc<Self> {
        let (selections, readers, next_reader, switches) = Default::default();
        Arc::new(Self { clock, selections, readers, next_reader, switches })
    }

    /// Subscribes to only the video track at position `track`, or the last if there are fewer.
    pub fn subscribe(
        &self,
        fabric: &Fabric,
        handle: Arc<ReaderHandle>,
        track: u8,
        (join, waker): (Join, &Arc<WorkerWaker>),
    ) -> Result<Subscription, SubscribeError> {
        let is_all = handle.stream().tracks().is_none_or(|tracks| is_only_video(&tracks, track));
        let videos = if is_all { VideoSet::ALL } else { VideoSet::only(track) };
        Ok(self.select(fabric.subscribe_to(handle, videos, join, waker)?, track))
    }

    /// Like [`Self::subscribe`], for a new subscription to all tracks.
    pub fn select(&self, subscription: Subscription, track: u8) -> Subscription {
        if is_only_video(subscription.tracks(), track) {
            return subscription;
        }
        let tracks = selected_tracks(subscription.tracks(), track);
        self.filter(subscription, TrackFilter::Video(track), tracks)
    }

    /// Takes the audio out of a new subscription, also that of later publishers. `None` if it has nothing else.
    pub fn remove_audio(&self, subscription: Subscription) -> Option<Subscription> {
        let tracks = tracks_without_audio(subscription.tracks())?;
        Some(self.filter(subscription, TrackFilter::NoAudio, tracks))
    }

    /// Takes the audio and all frames but keyframes out of a new subscription. `tracks` are those that remain.
    pub fn select_keyframes(&self, subscription: Subscription, tracks: Tracks) -> Subscription {
        self.filter(subscription, TrackFilter::Keyframes, tracks)
    }

    /// Leaves a new subscription only the audio in one language. If it has none in that, the first track's remains.
    pub fn select_language(&self, subscription: Subscription, wanted: Option<Language>) -> Subscription {
        let tracks = tracks_in_language(subscription.tracks(), wanted);
        if tracks.len() == subscription.tracks().len() {
            return subscription;
        }
        // The stream's own code names the selection, so that readers cannot start one for each code that they invent.
        let language = audio_tags(&tracks, wanted).and_then(|tags| tags.language);
        self.filter(subscription, TrackFilter::Language(language), tracks)
    }

    /// Like [`Self::select_language`], for a stream that offers no choice yet. The reader gets its own when that appears.
    pub fn await_language(&self, subscription: Subscription, wanted: Language) -> Subscription {
        let tracks = tracks_in_language(subscription.tracks(), Some(wanted));
        self.filter(subscription, TrackFilter::Language(Some(wanted)), tracks)
    }

    fn filter(&self, subscription: Subscription, filter: TrackFilter, tracks: Tracks) -> Subscription {
        let (source, mut selections) = (subscription.stream(), self.selections.lock());
        let selection = selections.get(&(source.key(), filter)).and_then(Weak::upgrade).unwrap_or_else(|| {
            let selection = Arc::new(Selection::start(source, filter, self.clock));
            selections.retain(|_, selection| selection.strong_count() > 0);
            selections.insert((source.key(), filter), Arc::downgrade(&selection));
            selection
        });
        drop(selections);
        subscription.switched_to(selection.output.clone(), tracks, selection)
    }

    /// Lists a session as a reader of the rendition `name` of `path`.
    pub fn add_reader(self: &Arc<Self>, path: &PathName, name: &str, session: String) -> RenditionReader {
        let key = (path.clone(), self.next_reader.fetch_add(1, Ordering::Relaxed));
        self.readers.lock().insert(key.clone(), ReaderEntry { rendition: name.to_owned(), session });
        RenditionReader { renditions: self.clone(), key }
    }

    /// The ids of the sessions that read a rendition.
    pub fn readers(&self, path: &PathName, name: &str) -> Vec<String> {
        let readers = self.readers.lock();
        let of_path = readers.range((path.clone(), 0)..=(path.clone(), u64::MAX)).map(|(_, reader)| reader);
        of_path.filter(|reader| reader.rendition == name).map(|reader| reader.session.clone()).collect()
    }

    /// The number of readers, by path and rendition.
    pub fn reader_counts(&self) -> BTreeMap<(PathName, String), usize> {
        let mut counts = BTreeMap::new();
        for ((path, _), reader) in &*self.readers.lock() {
            *counts.entry((path.clone(), reader.rendition.clone())).or_default() += 1;
        }
        counts
    }

    /// How often this node has moved a reader to another rendition.
    pub fn switches(&self) -> u64 {
        self.switches.load(Ordering::Relaxed)
    }
}

/// Whether there is nothing to select. A further track is always selected, because a later publisher may have it.
fn is_only_video(tracks: &Tracks, track: u8) -> bool {
    track == 0 && tracks.video().count() < 2
}

impl RenditionReader {
    /// Records that the session now reads another rendition.
    pub fn switch_to(&self, name: &str) {
        let mut readers = self.renditions.readers.lock();
        if let Some(reader) = readers.get_mut(&self.key).filter(|reader| reader.rendition != name) {
            name.clone_into(&mut reader.rendition);
            self.renditions.switches.fetch_add(1, Ordering::Relaxed);
        }
    }
}

impl Drop for RenditionReader {
    fn drop(&mut self) {
        self.renditions.readers.lock().remove(&self.key);
    }
}
