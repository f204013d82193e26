//! The advice for a reader that cannot take a stream's video.

use weft_proto::media::{Track, TrackId, Tracks};

/// Tells a reader that was refused for the video's codec what would help.
pub const TRANSCODE_HINT: &str = "`transcode: [h264]` in the path's configuration converts the video";

/// Appends [`TRANSCODE_HINT`] to a refusal if the stream has video.
pub fn with_transcode_hint(refusal: String, tracks: &Tracks) -> String {
    if tracks.video().next().is_some() { format!("{refusal}; {TRANSCODE_HINT}") } else { refusal }
}

/// [`TRANSCODE_HINT`] for a reader that gets other tracks of a stream, but none of its video.
pub fn hint_if_without_video(tracks: &Tracks, is_sent: impl Fn(TrackId, &Track) -> bool) -> Option<&'static str> {
    (tracks.video().next().is_some() && !tracks.video().any(|(id, track)| is_sent(id, track))).then_some(TRANSCODE_HINT)
}
