//! Decides whether a reader gets converted audio, and which tracks it then sees. Does no I/O.

use weft_config::audio::{AudioChoice, AudioTarget, OUTPUT_RATE};
use weft_proto::media::{Codec, Kind, Track, TrackId, Tracks};

use super::codecs::is_decodable;

/// The track that is converted: the first one that can be decoded, unless the stream has the target's codec already.
pub fn source_track(target: AudioTarget, tracks: &Tracks) -> Option<(TrackId, &Track)> {
    if target == AudioTarget::ResampledAac {
        let first = tracks.iter().find(|(_, track)| matches!(track.codec, Codec::Aac(_)));
        return first.filter(|(_, track)| needs_resampling(&track.codec));
    }
    let is_target = |track: &Track| {
        matches!((target, &track.codec), (AudioTarget::Aac, Codec::Aac(_)) | (AudioTarget::Opus, Codec::Opus(_)))
    };
    let source = tracks.iter().find(|(_, track)| is_decodable(&track.codec));
    source.filter(|_| !tracks.iter().any(|(_, track)| is_target(track)))
}

/// Whether this is AAC that [`AudioTarget::ResampledAac`] changes: anything but mono or stereo at 48 kHz.
fn needs_resampling(codec: &Codec) -> bool {
    let Codec::Aac(config) = codec else { return false };
    (config.sample_rate != OUTPUT_RATE.hertz() || !(1..=2).contains(&config.channels)) && is_decodable(codec)
}

/// The tracks after conversion.
pub fn converted_tracks(target: AudioTarget, tracks: &Tracks) -> Tracks {
    let Some((source, _)) = source_track(target, tracks) else { return tracks.clone() };
    let converted = tracks.iter().map(|(id, track)| if id == source { target.track() } else { track.clone() });
    Tracks::new(converted.collect()).unwrap_or_else(|_| tracks.clone())
}

/// Returns the conversion for a reader, if it needs one. A codec that it does not accept counts as automatic.
pub fn choose_target(choice: AudioChoice, tracks: &Tracks, accepts: impl Fn(&Track) -> bool) -> Option<AudioTarget> {
    let is_possible = |target: &AudioTarget| source_track(*target, tracks).is_some() && accepts(&target.track());
    match choice {
        AudioChoice::Original => None,
        AudioChoice::Codec(target) if is_possible(&target) => Some(target),
        _ if tracks.iter().any(|(_, track)| track.kind() == Kind::Audio && accepts(track)) => None,
        _ => AudioTarget::ALL.into_iter().find(is_possible),
    }
}

/// Remembers the converted form of the latest track list, because readers compare lists by identity.
#[derive(Debug)]
pub struct TrackMapper {
    target: AudioTarget,
    latest: Option<(Tracks, Tracks, Option<TrackId>)>,
}

impl TrackMapper {
    /// Creates a mapper for one target.
    pub const fn new(target: AudioTarget) -> Self {
        Self { target, latest: None }
    }

    /// Returns the tracks after conversion, and the id of the converted one.
    pub fn map(&mut self, tracks: &Tracks) -> (&Tracks, Option<TrackId>) {
        self.latest.take_if(|(known, ..)| !known.is_same_list(tracks));
        let (_, converted, id) = self.latest.get_or_insert_with(|| {
            (tracks.clone(), converted_tracks(self.target, tracks), source_track(self.target, tracks).map(|(id, _)| id))
        });
        (converted, *id)
    }
}

#[cfg(all(test, feature = "convert-audio"))]
mod tests {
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
}
