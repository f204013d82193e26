//! Decides which audio a reader gets: the original, a conversion, or none.

use weft_cluster::Subscription;
use weft_config::audio::AudioChoice;
use weft_media::rendition::tracks_without_audio;
use weft_proto::media::{Track, Tracks};
use weft_proto::query::parameter;

use super::catalog::ReadTarget;
use crate::session::Services;
use crate::session::permit::Refusal;

impl Services {
    /// Whether a reader gets no audio: by its query, or by `readerAudio` of the requested path or of its rendition's.
    pub fn omits_audio(&self, target: &ReadTarget, query: &str) -> bool {
        let config = self.config.load();
        parameter(query, "audio").and_then(AudioChoice::named) == Some(AudioChoice::None)
            || config.withholds_audio(&target.requested)
            || target.rendition.as_ref().is_some_and(|rendition| config.withholds_audio(&rendition.path))
    }

    /// Gives a new subscription the audio that its reader gets, of the codecs that it `accepts`.
    pub async fn with_audio(
        &self,
        subscription: Subscription,
        target: &ReadTarget,
        query: &str,
        accepts: impl Fn(&Track) -> bool,
    ) -> Result<Subscription, Refusal> {
        if self.omits_audio(target, query) {
            return self.renditions.remove_audio(subscription).ok_or_else(only_audio);
        }
        Ok(self.conversions.adapt(subscription, query, accepts).await)
    }

    /// The tracks that a reader of every codec gets, from those of the target's path.
    pub fn reader_tracks(&self, target: &ReadTarget, query: &str, tracks: &Tracks) -> Result<Tracks, Refusal> {
        let tracks = target.select(tracks);
        if self.omits_audio(target, query) {
            return tracks_without_audio(&tracks).ok_or_else(only_audio);
        }
        Ok(self.conversions.tracks(target.path(), query, &tracks))
    }
}

pub(crate) fn only_audio() -> Refusal {
    Refusal::Unsupported("the stream has only audio, and `readerAudio` or `?audio=` is `none`".into())
}
