//! Decides which audio a reader gets: which language, and the original, a conversion, or none.

use weft_cluster::Subscription;
use weft_cluster::stream::Stream;
use weft_config::audio::AudioChoice;
use weft_media::convert::audio_tracks;
use weft_media::rendition::{tracks_in_language, tracks_without_audio};
use weft_proto::media::{Language, Track, Tracks};
use weft_proto::query::parameter;

use super::catalog::ReadTarget;
use super::keyframes::{asks_for_keyframes, keyframe_tracks};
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

    /// Gives a new subscription the audio that its reader gets, of the codecs that it `accepts`. A reader of keyframes
    /// gets none.
    pub async fn with_audio(
        &self,
        subscription: Subscription,
        target: &ReadTarget,
        query: &str,
        accepts: impl Fn(&Track) -> bool,
    ) -> Result<Subscription, Refusal> {
        if asks_for_keyframes(query)? {
            return self.only_keyframes(subscription);
        }
        if self.omits_audio(target, query) {
            return self.renditions.remove_audio(subscription).ok_or_else(only_audio);
        }
        let subscription = match language_tag(query).map(Language::named) {
            Some(Some(language)) if self.may_gain_languages(target, subscription.tracks()) => {
                self.renditions.await_language(subscription, language)
            }
            Some(language) => self.renditions.select_language(subscription, language),
            None => subscription,
        };
        Ok(self.conversions.adapt(subscription, query, accepts).await)
    }

    /// Whether these may be the tracks of a filler, which cannot know the languages of the first show.
    fn may_gain_languages(&self, target: &ReadTarget, tracks: &Tracks) -> bool {
        self.config.load().has_filler(&target.requested) && languages_of(tracks).is_empty()
    }

    /// The tracks that a reader of every codec gets, from those of the target's path.
    pub fn reader_tracks(&self, target: &ReadTarget, query: &str, tracks: &Tracks) -> Result<Tracks, Refusal> {
        let tracks = target.select(tracks);
        if asks_for_keyframes(query)? {
            return keyframe_tracks(&tracks);
        }
        if self.omits_audio(target, query) {
            return tracks_without_audio(&tracks).ok_or_else(only_audio);
        }
        let tracks = match language_tag(query) {
            Some(tag) => tracks_in_language(&tracks, Language::named(tag)),
            None => tracks,
        };
        Ok(self.conversions.tracks(target.path(), query, &tracks))
    }
}

/// The languages among which a reader could choose, in the order of their tracks. Empty unless there are several.
pub fn offered_languages(subscription: &Subscription) -> Vec<String> {
    let has_audio = audio_tracks(subscription.tracks()).next().is_some();
    if has_audio { published_languages(subscription.handle().stream()) } else { Vec::new() }
}

/// The same for any reader who gets the audio of this stream.
pub fn published_languages(stream: &Stream) -> Vec<String> {
    stream.tracks().map_or_default(|tracks| languages_of(&tracks))
}

fn languages_of(tracks: &Tracks) -> Vec<String> {
    let mut tags: Vec<String> = Vec::new();
    for language in audio_tracks(tracks).filter_map(|(id, _)| tracks.tags(id).language) {
        if !tags.iter().any(|tag| tag == language.shortest()) {
            tags.push(language.shortest().to_owned());
        }
    }
    if tags.len() > 1 { tags } else { Vec::new() }
}

/// Reads `?language=`, without a region such as that of `pt-BR`, because tracks have none.
pub(super) fn language_tag(query: &str) -> Option<&str> {
    parameter(query, "language")?.split('-').next().filter(|tag| !tag.is_empty())
}

pub(crate) fn only_audio() -> Refusal {
    Refusal::Unsupported("the stream has only audio, and `readerAudio` or `?audio=` is `none`".into())
}

#[cfg(test)]
mod tests {
    use weft_config::audio::AudioTarget;
    use weft_proto::media::{AudioRole, TrackTags};

    use super::super::catalog::output_track;
    use super::*;

    /// Video, and audio for each word. A star marks a description.
    fn tracks(words: &str) -> Tracks {
        let audio = words.split(' ').map(|word| {
            let role = if word.ends_with('*') { AudioRole::Description } else { AudioRole::Main };
            let language = Language::named(word.trim_end_matches('*'));
            (AudioTarget::Aac.track(), TrackTags { language, role, ..TrackTags::default() })
        });
        Tracks::tagged([(output_track(), TrackTags::default())].into_iter().chain(audio)).unwrap()
    }

    #[test]
    fn language_selects_its_tracks() {
        for (published, query, expected) in [
            ("eng spa", "language=es", "spa"),
            ("eng ger", "language=DEU", "ger"),
            ("eng por", "language=pt-BR", "por"),
            ("eng spa* spa spa", "language=es", "spa spa"),
            ("eng spa*", "language=es", "spa*"),
            ("eng spa", "language=fr", "eng"),
            ("und spa", "language=nonsense", "und"),
        ] {
            let language = Language::named(language_tag(query).unwrap());
            assert_eq!(tracks_in_language(&tracks(published), language), tracks(expected), "{published} {query}");
        }
        assert_eq!(language_tag("language="), None);
    }

    #[test]
    fn only_a_choice_is_offered() {
        assert_eq!(languages_of(&tracks("eng und ger deu qaa")), ["en", "de", "qaa"]);
        assert_eq!(languages_of(&tracks("eng eng* und")), [""; 0]);
    }
}
