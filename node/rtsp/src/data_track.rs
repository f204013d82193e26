//! The further track that a reader or a forward with `data=1` gets. Each of its documents is a message as JSON.

use weft_proto::media::{Kind, Track, TrackId, TrackTags, Tracks};
use weft_proto::sdp::{payload_type, track_of};

/// The id of the track, which follows these.
pub(super) fn id_after(tracks: &Tracks) -> TrackId {
    TrackId(tracks.len() as u8)
}

pub(super) fn payload_type_after(tracks: &Tracks) -> u8 {
    payload_type(id_after(tracks), &track())
}

/// Adds the track to a list, if it is wanted and there is space.
pub(super) fn added_to(tracks: &Tracks, is_wanted: bool) -> Tracks {
    with_further(tracks, is_wanted.then(track))
}

/// Adds any track to a list, if there is space.
pub(super) fn with_further(tracks: &Tracks, further: Option<Track>) -> Tracks {
    let Some(further) = further else { return tracks.clone() };
    let listed = tracks.iter().map(|(id, track)| (track.clone(), tracks.tags(id)));
    Tracks::tagged(listed.chain([(further, TrackTags::default())])).unwrap_or_else(|_| tracks.clone())
}

fn track() -> Track {
    track_of(Kind::Data, 96, "weft-data/90000", None)
}
