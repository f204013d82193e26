use futures_util::future::LocalBoxFuture;
use weft_cluster::Subscription;
use weft_media::convert::IS_BUILT_IN;
use weft_proto::bitstream::aac;
use weft_proto::media::{Language, TrackTags};
use weft_proto::sdp::track_of;
use weft_proto::time::ClockRate;

use super::*;
use crate::forward::{ForwardContext, ForwardEnd};

/// Takes one video track, and AAC, best at 48 kHz.
struct Platform;

impl ForwardClient for Platform {
    fn accepts_audio(&self, codec: &Codec) -> bool {
        matches!(codec, Codec::Aac(_))
    }

    fn prefers_audio(&self, codec: &Codec) -> bool {
        matches!(codec, Codec::Aac(aac) if aac.sample_rate == 48_000)
    }

    fn accepts_other(&self, _: &Codec) -> bool {
        true
    }

    fn is_multitrack(&self) -> bool {
        false
    }

    fn forward<'a>(&'a self, _: &'a ForwardContext, _: Subscription) -> LocalBoxFuture<'a, ForwardEnd> {
        Box::pin(async { ForwardEnd::Closed })
    }
}

/// Builds a list from words such as `aac-eng`. The language `ad` marks a description.
fn tracks(names: &str) -> Tracks {
    let tagged = |name: &str| {
        let (name, language) = name.split_once('-').unwrap_or((name, ""));
        let track = match name {
            "h264" => Track { codec: Codec::H264(Default::default()), clock_rate: ClockRate::VIDEO },
            "aac" => AudioTarget::Aac.track(),
            "aac16" => {
                let codec = Codec::Aac(aac::config_from_asc(aac::build_asc(2, 16_000, 1).unwrap()).unwrap());
                Track { codec, clock_rate: ClockRate::new(16_000).unwrap() }
            }
            rtpmap => track_of(Kind::Audio, 96, rtpmap, None),
        };
        let role = if language == "ad" { AudioRole::Description } else { AudioRole::Main };
        (track, TrackTags { language: Language::named(language), role, ..TrackTags::default() })
    };
    Tracks::tagged(names.split(' ').map(tagged)).unwrap()
}

/// The ids, with `c` for a conversion and `!` for a problem.
fn plan(names: &str, selector: Option<AudioSelector>, choice: AudioChoice) -> String {
    let plan = TrackRules { client: &Platform, selector, choice, refused: None }.plan(&tracks(names));
    let ids: String = plan.tracks.iter().map(|id| id.0.to_string()).collect();
    ids + plan.conversion.map_or("", |_| "c") + plan.problem.map_or("", |_| "!")
}

#[test]
fn main_audio_is_the_default() {
    for (names, converted, original) in [
        ("h264 h264 aac aac", "02", "02"),
        ("h264 PCMU/8000 aac", "02", "02"),
        ("h264 MPA/90000 aac-ad", "01c", "0!"),
        ("h264 MPA/90000 aac", "01c", "02!"),
        ("h264 MPA/90000-eng aac-eng", "02", "02"),
        ("h264 speex/8000", "0!", "0!"),
        ("h264 aac16", "01c", "01"),
        ("h264", "0", "0"),
    ] {
        assert_eq!(
            plan(names, None, AudioChoice::Automatic),
            if IS_BUILT_IN { converted } else { original },
            "{names}"
        );
        assert_eq!(plan(names, None, AudioChoice::Original), original, "{names}");
    }
}

#[test]
fn destination_names_its_track() {
    let language = |name| AudioSelector::Language(Language::named(name).unwrap());
    for (selector, expected) in [
        (AudioSelector::Index(1), "02"),
        (language("de"), "02"),
        (AudioSelector::Description, "03"),
        (language("ita"), "01!"),
        (AudioSelector::Index(3), "01!"),
    ] {
        assert_eq!(
            plan("h264 aac-eng aac-ger aac-ad", Some(selector), AudioChoice::Automatic),
            expected,
            "{selector:?}"
        );
    }
}
