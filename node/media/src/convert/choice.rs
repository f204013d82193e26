//! Decides whether a reader gets converted audio, and which tracks it then sees. Does no I/O.

use weft_config::audio::{AudioChoice, AudioTarget};
use weft_proto::media::{Kind, Track, TrackId, Tracks};

use super::codecs::is_decodable;

/// A conversion's input and output.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConversionSpec {
    /// The output.
    pub target: AudioTarget,
    /// The input's position among the audio tracks. `None` is the main audio, unless that has the target's codec.
    audio_index: Option<usize>,
}

impl From<AudioTarget> for ConversionSpec {
    fn from(target: AudioTarget) -> Self {
        Self { target, audio_index: None }
    }
}

impl ConversionSpec {
    /// Converts a certain track, even if it has the target's codec. `None` if it cannot be decoded.
    pub fn of_track(target: AudioTarget, tracks: &Tracks, id: TrackId) -> Option<Self> {
        let own = Self { target, audio_index: audio_tracks(tracks).position(|(own, _)| own == id) };
        // The conversion of the main audio is shared with readers.
        [target.into(), own]
            .into_iter()
            .find(|spec| source_track(*spec, tracks).is_some_and(|(source, _)| source == id))
    }
}

/// A stream's audio tracks. The first is the main one.
pub fn audio_tracks(tracks: &Tracks) -> impl Iterator<Item = (TrackId, &Track)> {
    tracks.iter().filter(|(_, track)| track.kind() == Kind::Audio)
}

/// The tracks with the language and purpose of the first. If none of them can be decoded, any track will do.
fn main_audio(tracks: &Tracks) -> impl Iterator<Item = (TrackId, &Track)> {
    let tags = audio_tracks(tracks).next().map(|(id, _)| tracks.tags(id));
    let is_main = move |id| Some(tracks.tags(id)) == tags;
    let is_usable = audio_tracks(tracks).any(|(id, track)| is_main(id) && is_decodable(&track.codec));
    audio_tracks(tracks).filter(move |(id, _)| is_main(*id) || !is_usable)
}

/// The track that is converted.
pub fn source_track(spec: impl Into<ConversionSpec>, tracks: &Tracks) -> Option<(TrackId, &Track)> {
    let ConversionSpec { target, audio_index } = spec.into();
    let can_decode = |(_, track): &(TrackId, &Track)| is_decodable(&track.codec);
    match audio_index {
        Some(index) => audio_tracks(tracks).nth(index).filter(can_decode),
        None if main_audio(tracks).any(|(_, track)| track.has_codec_of(&target.track())) => None,
        None => main_audio(tracks).find(can_decode),
    }
}

/// The tracks after conversion.
pub fn converted_tracks(spec: impl Into<ConversionSpec>, tracks: &Tracks) -> Tracks {
    let spec = spec.into();
    source_track(spec, tracks).map_or_else(|| tracks.clone(), |(id, _)| tracks.with_track(id, spec.target.track()))
}

/// Returns the conversion for a reader, if it needs one. A codec that it does not accept counts as automatic.
pub fn choose_target(choice: AudioChoice, tracks: &Tracks, accepts: impl Fn(&Track) -> bool) -> Option<AudioTarget> {
    let is_possible = |target: &AudioTarget| source_track(*target, tracks).is_some() && accepts(&target.track());
    match choice {
        AudioChoice::Original | AudioChoice::None => None,
        AudioChoice::Codec(target) if is_possible(&target) => Some(target),
        _ if main_audio(tracks).any(|(_, track)| accepts(track)) => None,
        _ => AudioTarget::ALL.into_iter().find(is_possible),
    }
}

/// Remembers the converted form of the latest track list, because readers compare lists by identity.
#[derive(Debug)]
pub struct TrackMapper {
    spec: ConversionSpec,
    latest: Option<(Tracks, Tracks, Option<TrackId>)>,
}

impl TrackMapper {
    /// Creates a mapper for one conversion.
    pub const fn new(spec: ConversionSpec) -> Self {
        Self { spec, latest: None }
    }

    /// Returns the tracks after conversion, and the id of the converted one.
    pub fn map(&mut self, tracks: &Tracks) -> (&Tracks, Option<TrackId>) {
        self.latest.take_if(|(known, ..)| !known.is_same_list(tracks));
        let (_, converted, id) = self.latest.get_or_insert_with(|| {
            (tracks.clone(), converted_tracks(self.spec, tracks), source_track(self.spec, tracks).map(|(id, _)| id))
        });
        (converted, *id)
    }
}

#[cfg(all(test, feature = "convert-audio"))]
mod tests {
    use weft_proto::media::{AudioRole, TrackTags};
    use weft_proto::sdp::track_of;

    use super::AudioTarget::{Aac, Opus};
    use super::*;

    #[test]
    fn only_readers_without_audio_get_a_conversion() {
        let of = |map| track_of(Kind::Audio, 96, map, None);
        let (g711, speex) = (of("PCMU/8000"), of("speex/8000"));
        for (choice, tracks, accepted, expected) in [
            ("automatic", vec![g711.clone()], &["G711", "Opus"][..], None),
            ("automatic", vec![g711.clone()], &["MPEG-4 Audio", "Opus"], Some(Aac)),
            ("automatic", vec![Aac.track()], &["G711", "Opus"], Some(Opus)),
            ("automatic", vec![Aac.track(), g711.clone()], &["G711", "Opus"], None),
            ("automatic", vec![Aac.track()], &[], None),
            ("automatic", vec![speex], &["Opus"], None),
            ("original", vec![Aac.track()], &["Opus"], None),
            ("OPUS", vec![g711], &["G711", "Opus"], Some(Opus)),
            ("aac", vec![Aac.track()], &["MPEG-4 Audio"], None),
            ("aac", vec![Aac.track()], &["Opus"], Some(Opus)),
        ] {
            let tracks = Tracks::new(tracks).unwrap();
            let accepts = |track: &Track| accepted.contains(&track.codec.label());
            let target = choose_target(AudioChoice::named(choice).unwrap(), &tracks, accepts);
            assert_eq!(target, expected, "{choice} {tracks:?}");
        }
    }

    #[test]
    fn description_does_not_stand_in_for_the_main_audio() {
        let description = TrackTags { role: AudioRole::Description, ..TrackTags::default() };
        let main = (track_of(Kind::Audio, 14, "MPA/90000", None), TrackTags::default());
        let tracks = Tracks::tagged([main, (Aac.track(), description)]).unwrap();
        assert_eq!(choose_target(AudioChoice::Automatic, &tracks, |track| *track == Aac.track()), Some(Aac));
        assert_eq!(converted_tracks(Aac, &tracks), tracks.with_track(TrackId(0), Aac.track()));
    }
}
