//! Decides whether a reader gets converted audio, and which tracks it then sees. Does no I/O.

use bytes::Bytes;
use weft_proto::media::{AacConfig, Codec, Kind, OpusConfig, Track, TrackId, Tracks};
use weft_proto::time::ClockRate;

use super::codecs::is_decodable;
use crate::config::audio::{AudioChoice, AudioTarget};

/// Converted audio is always stereo at this rate, so readers need not reconnect when the original's format changes.
pub const OUTPUT_RATE: ClockRate = ClockRate::new(48_000).unwrap();

/// The AudioSpecificConfig of AAC-LC in that format.
const AAC_CONFIG: &[u8] = &[0x11, 0x90];

impl AudioTarget {
    /// All targets, in order of preference.
    pub const ALL: [Self; 2] = [Self::Aac, Self::Opus];

    /// The converted track.
    pub const fn track(self) -> Track {
        let codec = match self {
            Self::Aac => {
                let asc = Bytes::from_static(AAC_CONFIG);
                Codec::Aac(AacConfig { asc, sample_rate: OUTPUT_RATE.hertz(), channels: 2 })
            }
            Self::Opus => Codec::Opus(OpusConfig { channels: 2 }),
        };
        Track { codec, clock_rate: OUTPUT_RATE }
    }

    /// The codec's name in the API and in metrics.
    pub fn label(self) -> &'static str {
        self.track().codec.label()
    }

    /// The track that is converted: the first one that can be decoded, unless the stream has this codec already.
    pub fn source(self, tracks: &Tracks) -> Option<(TrackId, &Track)> {
        let is_target =
            |track: &Track| matches!((self, &track.codec), (Self::Aac, Codec::Aac(_)) | (Self::Opus, Codec::Opus(_)));
        let source = tracks.iter().find(|(_, track)| is_decodable(&track.codec));
        source.filter(|_| !tracks.iter().any(|(_, track)| is_target(track)))
    }

    /// The tracks after conversion.
    pub fn tracks(self, tracks: &Tracks) -> Tracks {
        let Some((source, _)) = self.source(tracks) else { return tracks.clone() };
        let converted = tracks.iter().map(|(id, track)| if id == source { self.track() } else { track.clone() });
        Tracks::new(converted.collect()).unwrap_or_else(|_| tracks.clone())
    }
}

impl AudioChoice {
    /// Returns the conversion for a reader, if it needs one. A codec that it does not accept counts as automatic.
    pub fn target(self, tracks: &Tracks, accepts: impl Fn(&Track) -> bool) -> Option<AudioTarget> {
        let is_possible = |target: &AudioTarget| target.source(tracks).is_some() && accepts(&target.track());
        match self {
            Self::Original => None,
            Self::Codec(target) if is_possible(&target) => Some(target),
            _ if tracks.iter().any(|(_, track)| track.kind() == Kind::Audio && accepts(track)) => None,
            _ => AudioTarget::ALL.into_iter().find(is_possible),
        }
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
            (tracks.clone(), self.target.tracks(tracks), self.target.source(tracks).map(|(id, _)| id))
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
            assert_eq!(AudioChoice::named(choice).unwrap().target(&tracks, accepts), expected, "{choice} {tracks:?}");
        }
    }
}
