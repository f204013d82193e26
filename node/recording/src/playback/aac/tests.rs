use weft_proto::media::{Codec, LpcmConfig, Track, Vp9Config};
use weft_proto::mp4::Sample;
use weft_proto::time::ClockRate;

use super::*;
use crate::playback::body::Piece;

/// Lays out one fragment of 20 ms packets at 8 kHz with these timestamps. `None` in a build without codecs.
fn lay_out(timestamps: impl Iterator<Item = i64>) -> Option<MediaPart> {
    let codec = Codec::Lpcm(LpcmConfig { bit_depth: 16, sample_rate: 8000, channels: 1 });
    let entry = TrackEntry::of(&Track { codec, clock_rate: ClockRate::new(8000).unwrap() }).unwrap();
    let mut tracks = OutputTracks::new(&[entry], PlaybackAudio::Aac);
    assert_eq!(tracks.converts(), weft_media::convert::IS_BUILT_IN);
    let packet = |(number, dts): (u64, i64)| ClipSample {
        segment: 0,
        sample: Sample { track: 0, offset: number * 320, size: 320, dts, pts: dts, duration: 160, is_sync: true },
    };
    let mut part = tracks.push(&(0..).zip(timestamps).map(packet).collect::<Vec<_>>());
    part.append(tracks.finish());
    tracks.converts().then_some(part)
}

fn runs(part: &MediaPart) -> impl Iterator<Item = &block::PcmRun> {
    part.pieces.iter().flat_map(|piece| match piece {
        Piece::Converted(block, _) => &block.runs[..],
        _ => &[],
    })
}

#[test]
fn jitter_does_not_cut_the_audio() {
    let Some(part) = lay_out((0..100).map(|number| number * 160 + number % 3 * 70)) else { return };
    assert!(runs(&part).all(|run| run.positions == (0..16_000)));
    assert_eq!(part.samples.iter().map(|frame| frame.duration).sum::<u32>(), 16_000);
}

#[test]
fn drift_does_not_accumulate() {
    for step in [158, 162] {
        let Some(part) = lay_out((0..10_000).map(|number| number * step)) else { return };
        for run in runs(&part) {
            let stamped = (run.file.offset + run.file.length).cast_signed() / 320 * step;
            assert!(run.positions.end.abs_diff(stamped) < 500, "{run:?}");
        }
    }
}

#[test]
fn only_short_gaps_are_filled() {
    let Some(part) = lay_out([0, 10 * 1024, 1000 * 1024].into_iter()) else { return };
    let frames: Vec<i64> = part.samples.iter().map(|frame| frame.dts / FRAME_SAMPLES).collect();
    assert_eq!(frames, (0..=10).chain([999, 1000]).collect::<Vec<_>>());
}

/// Lays out a minute of video in fragments of a second. `audio_of` gives the second of the audio in each.
fn lay_out_beside_video(audio_of: impl Fn(i64) -> Option<i64>) -> (MediaPart, bool) {
    let entry = |codec| TrackEntry::of(&Track { codec, clock_rate: ClockRate::new(8000).unwrap() }).unwrap();
    let audio = entry(Codec::Lpcm(LpcmConfig { bit_depth: 16, sample_rate: 8000, channels: 1 }));
    let video = entry(Codec::Vp9(Vp9Config { width: 64, height: 48, ..Vp9Config::default() }));
    let mut tracks = OutputTracks::new(&[video, audio], PlaybackAudio::Aac);
    let mut part = MediaPart::default();
    for second in 0..=60 {
        let sample = |track, dts| ClipSample {
            segment: 0,
            sample: Sample { track, offset: 0, size: 16_000, dts, pts: dts, duration: 8000, is_sync: true },
        };
        let audio = audio_of(second).map(|second| sample(1, second * 8000));
        part.append(tracks.push(&Vec::from_iter([sample(0, second * 8000)].into_iter().chain(audio))));
    }
    part.append(tracks.finish());
    (part, tracks.converts())
}

#[test]
fn late_audio_is_not_replaced_by_silence() {
    let (part, converts) = lay_out_beside_video(|second| Some(second - 10).filter(|second| *second >= 0));
    assert_eq!(runs(&part).map(|run| run.positions.start).min(), converts.then_some(0));
}

#[test]
fn silence_keeps_up_with_the_video() {
    let (part, converts) = lay_out_beside_video(|second| [20, 60].contains(&second).then_some(second));
    let length: u32 = part.samples.iter().filter(|frame| frame.track == 1).map(|frame| frame.duration).sum();
    assert_eq!(length, if converts { 61 * 8000 } else { 2 * 8000 });
}
