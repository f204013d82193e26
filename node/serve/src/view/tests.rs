use bytes::Bytes;
use weft_cluster::SubscribeError;
use weft_cluster::ownership::NoTranscoder;
use weft_config::renditions::VideoRendition;
use weft_proto::id::PathName;
use weft_proto::media::{Codec, H264Config, Kind, Track, Tracks};
use weft_proto::sdp::track_of;

use super::choose::FixedChoice::{Path, Probe, Refuse, Rendition};
use super::choose::{self, CodecSupport, VariantFacts};
use super::{Catalog, RenditionState, VideoCost};

fn video(name: &str) -> Track {
    track_of(Kind::Video, 96, &format!("{name}/90000"), None)
}

/// Parses entries of the form `KIND=STATE`. Each stream has audio.
fn catalog(entries: &str) -> Catalog {
    let door = PathName::new("door").unwrap();
    let entry = |text: &str| {
        let (name, state) = text.split_once('=').unwrap();
        let path = match name {
            "own" => door.clone(),
            "output" => door.transcoded(name).unwrap(),
            "profile" => door.profile(2).unwrap(),
            _ => PathName::new(name).unwrap(),
        };
        let tracks = match state {
            "?" => None,
            "down" => Some(Err(SubscribeError::NoStream)),
            "no-slot" => Some(Err(NoTranscoder::Slot.into())),
            "no-encoder" => Some(Err(NoTranscoder::Encoder.into())),
            codec => Some(Ok(Tracks::new(vec![video(codec), track_of(Kind::Audio, 0, "PCMU/8000", None)]).unwrap())),
        };
        let rendition = VideoRendition { name: name.into(), path, track: 0, profile: None };
        RenditionState { rendition, tracks, cost: VideoCost::default() }
    };
    Catalog { entries: entries.split_whitespace().map(entry).collect(), path: door }
}

const fn cost(height: u16, kilobits: u64) -> VideoCost {
    VideoCost { size: Some((height * 16 / 9, height)), bitrate: Some(kilobits * 1_000) }
}

#[test]
fn fixed_choice_by_client_and_catalog() {
    use CodecSupport::{Doubtful, No, Yes};
    // Support of H.264 and H.265: SRT, legacy RTMP, FLV, and `?codecs=aac`.
    let clients = [(Yes, Yes), (Yes, No), (Yes, Doubtful), (No, No)];
    let down = Refuse(SubscribeError::NoStream);
    for (entries, expected) in [
        ("", [Path; 4]),
        ("own=? sub=H264", [Probe(0); 4]),
        ("own=H264 output=H264 sub=?", [Path; 4]),
        ("own=H265 sub=H264", [Path, Rendition(1), Path, Path]),
        ("own=H265 sub=H265 other=down", [Path; 4]),
        ("own=H265 profile=?", [Path, Probe(1), Path, Path]),
        ("own=H265 output=H264 sub=H264", [Path, Rendition(1), Rendition(1), Path]),
        ("own=H265 output=no-encoder", [Path; 4]),
        ("own=H265 output=no-slot", [Path, Refuse(NoTranscoder::Slot.into()), Path, Path]),
        ("own=H265 output=no-slot sub=H264", [Path, Rendition(2), Path, Path]),
        ("own=down output=H264 profile=?", [down; 4]),
        ("own=down sub=H265 other=H264", [Rendition(1), Rendition(2), Rendition(1), down]),
    ] {
        let choices = clients.map(|(h264, h265)| {
            choose::fixed(&catalog(entries), |track| match track.codec {
                Codec::H264(_) => h264,
                Codec::H265(_) => h265,
                _ => Yes,
            })
        });
        assert_eq!(choices, expected, "{entries}");
    }
}

#[test]
fn small_screen_starts_on_lighter_rendition() {
    let fills_screen = |(_, height)| height >= 180;
    for (own, kilobits, expected) in [("H264", 900, [1, 0]), ("H264", 11, [0, 1]), ("H265", 11, [1, 0])] {
        let mut catalog = catalog(&format!("own={own} output=H264"));
        catalog.entries[0].cost = cost(480, kilobits);
        catalog.entries[1].cost = cost(240, 148);
        assert_eq!(choose::start_order(&catalog, fills_screen, |track| track.codec.label() == "H264"), expected);
    }
}

#[test]
fn variants_by_codec_cost_and_alignment() {
    let h264 = |profile| Codec::H264(H264Config { sps: vec![Bytes::from(vec![0x67, profile])], pps: Vec::new() });
    let main = h264(77);
    for (codec, kilobits, needs_alignment, expected) in [
        (h264(100), 900, false, [true, true]),
        (h264(100), 100, false, [true, false]),
        (h264(122), 100, false, [true, true]),
        (video("H265").codec, 100, false, [true, true]),
        (video("H265").codec, 900, true, [true, false]),
        (video("VP9").codec, 900, true, [true, true]),
    ] {
        let own = VariantFacts { codec: Some(&codec), cost: cost(720, kilobits), is_aligned: true };
        let sub = VariantFacts { codec: Some(&main), cost: cost(240, 400), is_aligned: false };
        assert_eq!(choose::variants(&[own, sub], needs_alignment), expected, "{codec:?} {kilobits}");
    }
}
