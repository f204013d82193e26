//! Timing through the whole chain. The whole-system tests compare each decoder with ffmpeg.

use bytes::Bytes;
use proptest::prelude::*;
use weft_proto::media::{Kind, TrackId};
use weft_proto::sdp::track_of;

use super::*;

mod format_tests;
mod timing_tests;

fn track(map: &str) -> Track {
    track_of(Kind::Audio, 96, map, None)
}

fn unit(pts: i64, payload: Vec<u8>) -> Unit {
    let payload = Payload::single(Bytes::from(payload));
    let (captured, discardable, marker) = (None, false, false);
    Unit { track: TrackId(0), pts, dts: pts, captured, random_access: true, discardable, marker, payload }
}

/// 20 ms of L16 with this timestamp in milliseconds. If it has a click, that starts at its first sample.
fn packet(rate: i64, channels: usize, millis: f64, has_click: bool) -> (Track, Unit) {
    let sample = |n: i64| {
        let is_loud = has_click && n < rate / 200;
        if is_loud { ((n as f32 * 6283.0 / rate as f32).cos() * 20_000.0) as i16 } else { 0 }
    };
    let payload = (0..rate / 50).flat_map(|n| sample(n).to_be_bytes().repeat(channels)).collect();
    (track(&format!("L16/{rate}/{channels}")), unit((millis * rate as f64 / 1000.0) as i64, payload))
}

fn convert(target: AudioTarget, packets: impl IntoIterator<Item = (Track, Unit)>) -> Vec<Unit> {
    let (mut transcoder, mut out) = (Transcoder::new(target), Vec::new());
    packets.into_iter().for_each(|(track, unit)| transcoder.push(&track, 1, &unit, &mut out).unwrap());
    assert!(out.windows(2).all(|pair| pair[1].pts >= pair[0].pts + 960), "frames overlap");
    out
}

/// Decodes the frames and returns the start of each click in milliseconds.
fn clicks(target: AudioTarget, frames: &[Unit]) -> Vec<f64> {
    let (mut decoder, mut clicks) = (AudioDecoder::new(&target.track().codec).unwrap(), Vec::<f64>::new());
    for frame in frames {
        let samples = decoder.decode(&frame.payload.frames().next().unwrap().to_bytes()).unwrap().interleaved;
        if let Some(index) = samples.iter().position(|sample| sample.abs() > 0.25) {
            let millis = (frame.pts as f64 + index as f64 / 2.0) / 48.0;
            clicks.extend(clicks.last().is_none_or(|last| millis - last > 30.0).then_some(millis));
        }
    }
    clicks
}

fn assert_clicks(target: AudioTarget, frames: &[Unit], expected: &[f64], tolerance: f64) {
    let found = clicks(target, frames);
    let is_near = found.iter().zip(expected).all(|(found, expected)| (found - expected).abs() <= tolerance);
    assert!(found.len() == expected.len() && is_near, "{target:?}: {found:?} instead of {expected:?}");
}

fn is_unbroken(frames: &[Unit]) -> bool {
    frames.windows(2).all(|pair| pair[1].pts - pair[0].pts <= 1024)
}

#[test]
fn clicks_keep_their_time() {
    for (target, rate) in AudioTarget::ALL.into_iter().flat_map(|target| [8_000, 44_100].map(|rate| (target, rate))) {
        let frames = convert(target, (50..70).map(|n| packet(rate, 1, f64::from(n) * 20.0, n == 60)));
        assert_clicks(target, &frames, &[1200.0], 1.5);
    }
}

#[test]
fn loss_is_filled_and_a_pause_stays() {
    for target in AudioTarget::ALL {
        let kept = (0..5).chain(6..12).chain(30..40).chain(200..212);
        let frames = convert(target, kept.map(|n| packet(8_000, 1, f64::from(n) * 20.0, [7, 32, 205].contains(&n))));
        assert_clicks(target, &frames, &[140.0, 640.0, 4100.0], 2.0);
        let pause = frames.partition_point(|frame| frame.pts < 48_000);
        assert!(is_unbroken(&frames[..pause]) && frames[pause].pts > 48 * 3900);
    }
}

#[test]
fn format_changes_without_a_break() {
    let format = |n| [(8_000, 1), (44_100, 2), (16_000, 1)][n as usize / 10];
    let packets = (0..30).map(|n| packet(format(n).0, format(n).1, f64::from(n) * 20.0, n % 10 == 4));
    let frames = convert(AudioTarget::Opus, packets);
    assert_clicks(AudioTarget::Opus, &frames, &[80.0, 280.0, 480.0], 5.0);
    assert!(is_unbroken(&frames));
}

#[test]
fn damaged_frames_harm_only_themselves() {
    let packets = (0..50).map(|n| packet(16_000, 1, f64::from(n) * 20.0, n == 5 || n == 40));
    let mut aac = convert(AudioTarget::Aac, packets);
    aac[15..30].iter_mut().for_each(|frame| frame.payload = Payload::single(Bytes::from_static(&[0x21, 0xff])));
    let (mut transcoder, mut out) = (Transcoder::new(AudioTarget::Opus), Vec::new());
    let errors = aac.iter().filter(|frame| transcoder.push(&AudioTarget::Aac.track(), 1, frame, &mut out).is_err());
    assert_eq!(errors.count(), 15);
    assert_clicks(AudioTarget::Opus, &out, &[100.0, 800.0], 3.0);
    assert!(is_unbroken(&out));
}

#[test]
fn high_efficiency_aac_keeps_pitch_and_level() {
    for options in [syom::EncodeOptions::raw().with_he(true), syom::EncodeOptions::raw().with_he_v2(true)] {
        let mut encoder = syom::Encoder::new(44_100, 2, &options.with_bitrate_bps(32_000)).unwrap();
        let config = weft_proto::bitstream::aac::config_from_asc(Bytes::copy_from_slice(encoder.asc())).unwrap();
        let clock_rate = weft_proto::time::ClockRate::new(config.sample_rate).unwrap();
        let track = Track { codec: weft_proto::media::Codec::Aac(config), clock_rate };
        let tone: Vec<f32> = (0..26_460).map(|n| (n as f32 * std::f32::consts::TAU / 100.0).sin() * 0.2).collect();
        let mut packets = Vec::new();
        let fed = encoder.feed(&[&tone, &tone], |frame| {
            packets.push((track.clone(), unit(packets.len() as i64 * 1024, frame.payload.to_vec())));
            Ok(())
        });
        fed.unwrap();
        let frames = convert(AudioTarget::Opus, packets);
        let mut decoder = AudioDecoder::new(&AudioTarget::Opus.track().codec).unwrap();
        let decoded = frames.iter().map(|frame| decoder.decode(&frame.payload.frames().next().unwrap().to_bytes()));
        let left: Vec<f32> = decoded.flat_map(|samples| samples.unwrap().interleaved).step_by(2).collect();
        let steady = &left[left.len() - 9600..];
        let cycles = steady.windows(2).filter(|pair| pair[0] < 0.0 && pair[1] >= 0.0).count();
        let level = (steady.iter().map(|sample| sample * sample).sum::<f32>() / 4800.0).sqrt();
        assert!(is_unbroken(&frames) && cycles.abs_diff(88) <= 1 && (level - 0.2).abs() < 0.02, "{cycles} {level}");
    }
}

#[test]
fn aac_track_describes_the_encoder() {
    let weft_proto::media::Codec::Aac(config) = AudioTarget::Aac.track().codec else { unreachable!() };
    assert_eq!(syom::Encoder::new(48_000, 2, &syom::EncodeOptions::raw()).unwrap().asc(), config.asc);
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 200,
        rng_seed: proptest::test_runner::RngSeed::Fixed(1),
        ..ProptestConfig::default()
    })]

    #[test]
    fn noise_decodes_to_valid_samples(frames in prop::collection::vec(prop::collection::vec(any::<u8>(), 0..200), 3)) {
        let maps = ["opus/48000/2", "MPA/90000",  "G722/8000", "G726-24/8000", "AAL2-G726-40/8000", "L24/96000/6", "L8/1/1"];
        for track in maps.map(track).into_iter().chain([AudioTarget::Aac.track()]) {
            let mut decoder = AudioDecoder::new(&track.codec).unwrap();
            for samples in frames.iter().map_while(|frame| decoder.decode(frame).ok()) {
                prop_assert!(samples.interleaved.iter().all(|sample| sample.abs() <= 1.0));
            }
        }
    }
}
