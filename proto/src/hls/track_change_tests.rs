//! Segments and playlists of streams whose tracks change or have languages.

use super::tests::{TestEntry, log, run, tracks};
use super::*;
use crate::bitstream::aac;
use crate::id::Epoch;
use crate::media::{AudioRole, Codec, Language, Payload, TrackId, TrackTags, Tracks, Unit};
use crate::mp4::Mp4Demuxer;

/// The units of the first segment, after `change` has edited the entries from 0.5 s on.
fn first_segment(change: impl Fn(TestEntry) -> Option<TestEntry>) -> Vec<Unit> {
    let entries = log(2, 9, 1).into_iter().filter_map(|it| if it.dts_micros < 500_000 { Some(it) } else { change(it) });
    let (mut segmenter, mut cuts) = (Segmenter::new(Variant::Fmp4, vec![Rendition::Main], 1 << 20), Vec::new());
    for TestEntry { unit, dts_micros, marks, tracks } in entries {
        segmenter.push(&SegmenterInput { epoch: Epoch(1), unit: &unit, dts_micros, marks, tracks: &tracks }, &mut cuts);
    }
    let mut demuxer = Mp4Demuxer::new();
    for cut in cuts.into_iter().take_while(|cut| !matches!(cut, SegmenterEvent::End { .. })) {
        if let SegmenterEvent::Begin { inits: bodies, .. } | SegmenterEvent::Part { bodies, .. } = cut {
            demuxer.push(bodies[0].as_ref().unwrap()).unwrap();
        }
    }
    demuxer.flush();
    core::iter::from_fn(|| demuxer.take()).map(|taken| taken.unit).collect()
}

#[test]
fn changed_audio_is_silent_until_the_next_segment() {
    let old = log(1, 9, 1).remove(0).tracks;
    let mono =
        old.with_codec(TrackId(1), Codec::Aac(aac::config_from_asc(aac::build_asc(2, 48_000, 1).unwrap()).unwrap()));
    let swapped = tracks([1, 0].map(|id| mono.get(TrackId(id)).unwrap().clone()));
    let replaced = first_segment(|entry| {
        let unit = Unit { track: TrackId(1 - entry.unit.track.0), ..entry.unit };
        Some(TestEntry { unit, tracks: swapped.clone(), ..entry })
    });
    let video = tracks([old.get(TrackId(0)).unwrap().clone()]);
    let removed =
        first_segment(|entry| (entry.unit.track.0 == 0).then(|| TestEntry { tracks: video.clone(), ..entry }));
    for units in [replaced, removed] {
        let (video, audio): (Vec<_>, Vec<_>) = units.into_iter().partition(|unit| unit.track.0 == 0);
        assert!(video.len() == 25 && audio.len() >= 45, "{} {}", video.len(), audio.len());
        assert!(audio.windows(2).all(|pair| pair[1].dts - pair[0].dts == 1_024), "{audio:?}");
        assert!(audio[24..].iter().all(|unit| unit.payload == Payload::single(aac::silent_frame(2).into())));
    }
}

#[test]
fn playlist_names_languages_and_descriptions() {
    let playlist = |audio: &[(&str, AudioRole)]| {
        let entries = log(3, 9, 1);
        let track = |id| entries[0].tracks.get(TrackId(id)).unwrap().clone();
        let tags = |&(name, role): &(&str, AudioRole)| TrackTags {
            language: Language::named(name),
            role,
            ..TrackTags::default()
        };
        let own = Tracks::tagged(
            [(track(0), TrackTags::default())].into_iter().chain(audio.iter().map(|it| (track(1), tags(it)))),
        )
        .unwrap();
        let entries: Vec<_> = entries.into_iter().map(|entry| TestEntry { tracks: own.clone(), ..entry }).collect();
        multivariant_playlist(&run(Variant::Fmp4, &entries, |_, _| {}), &renditions(Variant::Fmp4, &own), Variant::Fmp4)
            .fill("")
    };
    let two = playlist(&[("ger", AudioRole::Main), ("eng", AudioRole::Description)]);
    assert!(two.contains(r#"NAME="Deutsch",LANGUAGE="de",DEFAULT=YES"#), "{two}");
    assert!(
        two.contains(r#"LANGUAGE="en",CHARACTERISTICS="public.accessibility.describes-video",DEFAULT=NO"#),
        "{two}"
    );
    let twins = playlist(&[("qaa", AudioRole::Main), ("spa", AudioRole::Main), ("spa", AudioRole::Main)]);
    for name in ["qaa", "Español", "Español 3"] {
        assert!(twins.contains(&format!("NAME=\"{name}\"")), "{twins}");
    }
    let one = playlist(&[("fra", AudioRole::Main)]);
    assert!(
        one.contains(r#"GROUP-ID="muxed",NAME="main fra",LANGUAGE="fr""#) && one.contains(r#"AUDIO="muxed""#),
        "{one}"
    );
}
