//! Gives a filler an audio track for each language of the last publisher. Pure.
//!
//! Readers of a further language would otherwise lose their track, and forwards would reconnect.

use weft_proto::media::{TrackId, Tracks};

use crate::convert::audio_tracks;

/// The tracks that a filler publishes.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct FillerTracks {
    pub(super) tracks: Tracks,
    /// For each of them, the clip's track that it plays.
    pub(super) sources: Vec<TrackId>,
}

impl FillerTracks {
    /// Returns the clip's tracks, with its first audio repeated if the `previous` stream had more audio tracks.
    pub(super) fn new(clip: &Tracks, previous: Option<&Tracks>) -> Self {
        let unchanged = || Self { tracks: clip.clone(), sources: clip.iter().map(|(id, _)| id).collect() };
        previous.and_then(|previous| Self::repeating_audio(clip, previous)).unwrap_or_else(unchanged)
    }

    fn repeating_audio(clip: &Tracks, previous: &Tracks) -> Option<Self> {
        let own: Vec<TrackId> = audio_tracks(clip).map(|(id, _)| id).collect();
        let first = *own.first()?;
        let audio = clip.get(first)?;
        // A track in another format would disconnect its readers, whereas an absent one does not.
        let continued = audio_tracks(previous).filter(|(_, track)| audio.continues(track));
        let copies: Vec<_> = continued.map(|(id, _)| (first, audio.clone(), previous.tags(id))).collect();
        if copies.len() <= own.len() {
            return None;
        }
        let others = clip.iter().filter(|(id, _)| !own.contains(id));
        let all = others.map(|(id, track)| (id, track.clone(), clip.tags(id))).chain(copies);
        let (sources, tagged): (Vec<_>, Vec<_>) = all.map(|(source, track, tags)| (source, (track, tags))).unzip();
        Some(Self { tracks: Tracks::tagged(tagged).ok()?, sources })
    }
}

#[cfg(test)]
mod tests {
    use weft_proto::media::{Codec, H264Config, Language, OpusConfig, Track, TrackTags};
    use weft_proto::time::ClockRate;

    use super::*;

    /// Video, and stereo audio for each language. A star marks mono.
    fn tracks(words: &str) -> Tracks {
        let video = Track { codec: Codec::H264(H264Config::default()), clock_rate: ClockRate::VIDEO };
        let audio = words.split_whitespace().map(|word| {
            let codec = Codec::Opus(OpusConfig { channels: if word.ends_with('*') { 1 } else { 2 } });
            let language = Language::named(word.trim_end_matches('*'));
            let track = Track { codec, clock_rate: ClockRate::new(48_000).unwrap() };
            (track, TrackTags { language, ..TrackTags::default() })
        });
        Tracks::tagged([(video, TrackTags::default())].into_iter().chain(audio)).unwrap()
    }

    #[test]
    fn audio_is_repeated_for_further_languages() {
        let cases: [(&str, &str, &str, &[u8]); 6] = [
            ("und", "eng spa", "eng spa", &[0, 1, 1]),
            ("und und", "eng spa fra", "eng spa fra", &[0, 1, 1, 1]),
            ("spa eng", "eng spa", "spa eng", &[0, 1, 2]),
            ("und", "eng", "und", &[0, 1]),
            ("und", "eng spa*", "und", &[0, 1]),
            ("", "eng spa", "", &[0]),
        ];
        for (clip, previous, expected, sources) in cases {
            let sources = sources.iter().copied().map(TrackId).collect();
            let expected = FillerTracks { tracks: tracks(expected), sources };
            assert_eq!(FillerTracks::new(&tracks(clip), Some(&tracks(previous))), expected, "{clip} after {previous}");
        }
    }
}
