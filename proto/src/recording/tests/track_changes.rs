//! A change of one track costs no frame of the others.

use super::*;
use crate::media::{AudioRole, H265Config, Language, TrackTags};

/// The number of samples of each file's tracks.
fn samples(files: &[File]) -> Vec<Vec<usize>> {
    let count = |file: &File| {
        let (movie, fragments) = index(&file.bytes).unwrap();
        let of_track = |track| fragments.iter().flatten().filter(|sample| sample.track == track).count();
        (0..movie.tracks.len()).map(of_track).collect()
    };
    files.iter().map(count).collect()
}

#[test]
fn video_is_whole_when_audio_changes() {
    let options = RecordingOptions { segment_duration: Duration::from_secs(60), ..OPTIONS };
    let both = tracks();
    let mono = Codec::Aac(aac::config_from_asc(aac::build_asc(2, 48_000, 1).unwrap()).unwrap());
    let (mono, video) =
        (both.with_codec(TrackId(1), mono), Tracks::new(vec![both.get(TrackId(0)).unwrap().clone()]).unwrap());
    for (before, after, expected) in [
        (&both, &mono, [vec![50, 71], vec![50, 90]]),
        (&both, &video, [vec![50, 71], vec![50]]),
        (&video, &both, [vec![50], vec![50, 90]]),
    ] {
        let is_early = |unit: &Unit| both.get(unit.track).unwrap().clock_rate.to_micros(unit.dts) < 1_500_000;
        let files = record(options, &units(4, 0), |unit| if is_early(unit) { before.clone() } else { after.clone() });
        assert_eq!(samples(&files), expected);
    }
}

#[test]
fn codec_that_changes_before_its_first_frame_costs_nothing() {
    let declared = tracks().with_codec(TrackId(0), Codec::H265(H265Config::default()));
    let mut units = units(1, 0);
    // The first keyframe arrives after two frames of audio.
    units[..3].rotate_left(1);
    let is_early = |unit: &Unit| unit.track == TrackId(1) && unit.dts < 2048;
    let files = record(OPTIONS, &units, |unit| if is_early(unit) { declared.clone() } else { tracks() });
    assert_eq!(samples(&files), [[25, 46]]);
}

#[test]
fn language_and_role_are_recorded() {
    let tags = TrackTags { language: Language::named("fra"), role: AudioRole::Description, ..TrackTags::default() };
    let tagged = Tracks::tagged(tracks().iter().map(|(_, track)| (track.clone(), tags))).unwrap();
    let files = record(OPTIONS, &units(1, 0), |_| tagged.clone());
    let entry = mp4::TrackEntry::of(tagged.get(TrackId(1)).unwrap()).unwrap();
    assert_eq!(index(&files[0].bytes).unwrap().0.tracks[1], entry.with_tags(tags));
}
