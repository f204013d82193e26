//! `?frames=key`: a reader gets only the keyframes of the video, and no audio.

use weft_cluster::Subscription;
use weft_media::rendition::tracks_without_audio;
use weft_proto::media::{Codec, Track, Tracks};
use weft_proto::opaque::is_jpeg;
use weft_proto::query::parameter;

use crate::session::Services;
use crate::session::permit::Refusal;

/// Reads `?frames=`.
pub fn asks_for_keyframes(query: &str) -> Result<bool, Refusal> {
    match parameter(query, "frames") {
        None | Some("" | "all") => Ok(false),
        Some("key") => Ok(true),
        Some(_) => Err(Refusal::Malformed("`frames` must be `key` or `all`".into())),
    }
}

/// The tracks that a reader of keyframes gets.
pub(super) fn keyframe_tracks(tracks: &Tracks) -> Result<Tracks, Refusal> {
    let has_video = tracks.video().next().is_some();
    match tracks_without_audio(tracks) {
        Some(kept) if has_video && kept.video().all(|(_, track)| has_known_keyframes(track)) => Ok(kept),
        _ => Err(Refusal::Unsupported("`frames=key` needs video in H.264, H.265, AV1, VP8, VP9 or M-JPEG".into())),
    }
}

impl Services {
    /// Leaves a new subscription only its keyframes and its data.
    pub(super) fn only_keyframes(&self, subscription: Subscription) -> Result<Subscription, Refusal> {
        let tracks = keyframe_tracks(subscription.tracks())?;
        Ok(self.renditions.select_keyframes(subscription, tracks))
    }
}

/// All units of an unparsed codec count as random access points, which is true only of M-JPEG.
fn has_known_keyframes(track: &Track) -> bool {
    match &track.codec {
        Codec::Opaque(config) => is_jpeg(config),
        _ => true,
    }
}
