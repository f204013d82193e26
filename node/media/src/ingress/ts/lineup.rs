//! Follows which streams of a program are published, and under which track ids. Performs no I/O.

use weft_proto::media::{Codec, Track, TrackId, TrackTags, Tracks};
use weft_proto::ts::ListedStream;

/// The streams that the demuxer lists, and the tracks that are published for them.
#[derive(Debug, Default)]
pub(super) struct Lineup {
    listed: Vec<ListedStream>,
    /// In the order of the track ids.
    published: Vec<PublishedStream>,
}

#[derive(Clone, Debug, PartialEq)]
struct PublishedStream {
    pid: u16,
    track: Track,
    tags: TrackTags,
}

impl Lineup {
    /// Takes a new list. A new stream inherits the track of one that has left, as when the PIDs are renumbered.
    pub(super) fn list(&mut self, listed: Vec<ListedStream>) {
        let has = |list: &[ListedStream], pid| list.iter().any(|stream| stream.pid == pid);
        for new in listed.iter().filter(|new| !self.listed.is_empty() && !has(&self.listed, new.pid)) {
            let mut left = self.published.iter_mut().filter(|old| !has(&listed, old.pid));
            if let Some(old) = left.find(|old| old.track.kind() == new.kind) {
                old.pid = new.pid;
            }
        }
        self.listed = listed;
    }

    /// Whether the published tracks differ from the listed ones.
    pub(super) fn is_outdated(&self) -> bool {
        self.wanted() != self.published
    }

    /// Makes the listed tracks the published ones, and returns them. `None` if none is known.
    pub(super) fn update(&mut self) -> Option<Tracks> {
        let wanted = self.wanted();
        let tracks = Tracks::tagged(wanted.iter().map(|stream| (stream.track.clone(), stream.tags))).ok()?;
        self.published = wanted;
        Some(tracks)
    }

    /// The track id for a unit of the demuxer, unless its stream is not published in its current format.
    pub(super) fn id_of(&self, index: TrackId) -> Option<TrackId> {
        let ListedStream { pid, track, .. } = self.listed.get(usize::from(index.0))?;
        let id = self.published.iter().position(|stream| stream.pid == *pid)?;
        track.as_ref()?.continues(&self.published[id].track).then_some(TrackId(id as u8))
    }

    /// Applies a stream's new parameters. Returns the id of its track if they are new to that.
    pub(super) fn set_codec(&mut self, index: TrackId, codec: &Codec) -> Option<TrackId> {
        self.listed.get_mut(usize::from(index.0))?.track.as_mut()?.codec.clone_from(codec);
        let id = self.id_of(index)?;
        let published = &mut self.published[usize::from(id.0)].track.codec;
        (core::mem::replace(published, codec.clone()) != *codec).then_some(id)
    }

    /// A stream keeps its old track until its new one is known. Supplementary audio comes last, because readers take
    /// the first audio track for the main one.
    fn wanted(&self) -> Vec<PublishedStream> {
        let described = |ListedStream { pid, tags, track, kind, .. }: &ListedStream| {
            let old = || self.published.iter().find(|old| old.pid == *pid && old.track.kind() == *kind);
            let track = track.as_ref().or_else(|| Some(&old()?.track))?.clone();
            Some(PublishedStream { pid: *pid, track, tags: *tags })
        };
        let mut wanted: Vec<_> = self.listed.iter().filter_map(described).collect();
        wanted.sort_by_key(|stream| stream.tags.role);
        wanted
    }
}
