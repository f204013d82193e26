//! Chooses the recorded tracks of a response, and names the audio tracks for players.

use hyper::header::{HeaderMap, HeaderValue};
use weft_proto::media::{AudioRole, Language};
use weft_proto::mp4::{Sample, TrackEntry};

use super::query::PlaybackAudio;

/// The tracks that a client wants, and the form of their audio.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct WantedTracks {
    pub(super) filter: StoredTrackFilter,
    pub(super) audio: PlaybackAudio,
}

/// A filter that names an absent audio track keeps the first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StoredTrackFilter {
    All,
    /// The video, and one audio track.
    Language(Option<Language>),
    /// The variant of a playlist with audio renditions.
    Video,
    /// The audio track with this index among the audio tracks.
    Audio(usize),
}

/// The indexes of the stored tracks that a filter keeps, in order.
pub(super) struct KeptTracks(Vec<usize>);

impl WantedTracks {
    /// The parameters that repeat it in the URLs of a playlist, each after `&`.
    pub(super) fn parameters(self) -> String {
        let audio = if self.audio == PlaybackAudio::Aac { "&audio=aac" } else { "" };
        match self.filter {
            StoredTrackFilter::All | StoredTrackFilter::Language(None) => audio.to_owned(),
            StoredTrackFilter::Language(Some(language)) => format!("{audio}&language={language}"),
            StoredTrackFilter::Video => format!("{audio}&track=video"),
            StoredTrackFilter::Audio(index) => format!("{audio}&track=audio{}", index + 1),
        }
    }

    /// Browsers play no file with several audio tracks, so the chunks of a playlist have at most one.
    pub(super) const fn for_chunks(self) -> Self {
        match self.filter {
            StoredTrackFilter::All => Self { filter: StoredTrackFilter::Language(None), ..self },
            _ => self,
        }
    }
}

impl StoredTrackFilter {
    /// Whether it is that of a playlist's variant, which carries the messages, rather than a further audio rendition.
    pub(super) fn is_variant(self, stored: &[TrackEntry]) -> bool {
        match self {
            Self::Audio(index) => index == 0 && !stored.iter().any(|track| track.is_video),
            _ => true,
        }
    }
}

impl KeptTracks {
    pub(super) fn new(stored: &[TrackEntry], filter: StoredTrackFilter) -> Self {
        let audio: Vec<usize> = (0..stored.len()).filter(|index| !stored[*index].is_video).collect();
        let speaks = |index: &&usize, wanted: Language| {
            stored[**index].tags().language.is_some_and(|language| language.shortest() == wanted.shortest())
        };
        let wanted = match filter {
            StoredTrackFilter::Audio(index) => audio.get(index),
            // The programme's audio goes before a description in the same language.
            StoredTrackFilter::Language(Some(language)) => {
                audio.iter().filter(|index| speaks(index, language)).min_by_key(|index| stored[**index].tags().role)
            }
            _ => None,
        };
        let chosen = wanted.or(audio.first());
        let is_kept = |index: &usize| match filter {
            StoredTrackFilter::All => true,
            StoredTrackFilter::Language(_) => stored[*index].is_video || chosen == Some(index),
            StoredTrackFilter::Video => stored[*index].is_video,
            StoredTrackFilter::Audio(_) => chosen == Some(index),
        };
        Self((0..stored.len()).filter(is_kept).collect())
    }

    pub(super) fn entries(&self, stored: &[TrackEntry]) -> Vec<TrackEntry> {
        self.0.iter().map(|index| stored[*index].clone()).collect()
    }

    /// Drops the samples of other tracks, and makes the rest refer to [`Self::entries`].
    pub(super) fn select(&self, samples: Vec<Sample>) -> Vec<Sample> {
        let renumber = |sample: Sample| Some(Sample { track: self.0.binary_search(&sample.track).ok()?, ..sample });
        samples.into_iter().filter_map(renumber).collect()
    }
}

/// The header that lists the languages, if there is a choice of audio.
pub(super) fn language_header(stored: &[TrackEntry]) -> HeaderMap {
    let tags: Vec<String> = stored.iter().filter(|track| !track.is_video).map(language_tag).collect();
    let mut headers = HeaderMap::new();
    if tags.len() > 1
        && let Ok(value) = HeaderValue::from_str(&tags.join(","))
    {
        headers.insert("weft-languages", value);
    }
    headers
}

/// The attributes of `EXT-X-MEDIA` by which viewers and players choose among these audio tracks.
pub(super) fn rendition_names(audio: &[&TrackEntry], index: usize) -> String {
    let track = audio[index];
    let tag = language_tag(track);
    let (purpose, characteristic) = match track.tags().role {
        AudioRole::HearingImpaired => (" clear speech", Some("enhances-speech-intelligibility")),
        AudioRole::Description => (" description", Some("describes-video")),
        AudioRole::Main | AudioRole::CleanEffects => ("", None),
    };
    // A name must be unique.
    let is_repeated = audio[..index].iter().any(|earlier| language_tag(earlier) == tag);
    let number = if is_repeated { format!(" {}", index + 1) } else { String::new() };
    let mut names = format!("NAME=\"{tag}{purpose}{number}\",LANGUAGE=\"{tag}\"");
    names.extend(characteristic.map(|name| format!(",CHARACTERISTICS=\"public.accessibility.{name}\"")));
    names
}

fn language_tag(track: &TrackEntry) -> String {
    track.tags().language.as_ref().map_or("und", Language::shortest).to_owned()
}
