//! Configurations that are unusual or unsupported.

use weft_proto::bitstream::aac::config_from_asc;
use weft_proto::media::Codec;

use super::*;

fn aac(asc: &[u8]) -> Option<Codec> {
    config_from_asc(Bytes::copy_from_slice(asc)).ok().map(Codec::Aac)
}

#[test]
fn unsupported_aac_is_left_out() {
    let low_delay = aac(&[0xf8, 0xf0, 0x30, 0x00]).unwrap();
    assert_eq!(unsupported_configuration(&low_delay).unwrap(), "low-delay AAC at 16000 Hz is not supported");
    let extended_high_efficiency = aac(&[0xf9, 0x48, 0x24, 0x22, 0x1c, 0xc0]).unwrap();
    assert!(!is_decodable(&low_delay) && !is_decodable(&extended_high_efficiency));
    assert!(is_decodable(&aac(&[0xf8, 0xe6, 0x30, 0x00]).unwrap()), "low delay at 48 kHz");
}

#[test]
fn aac_check_agrees_with_the_decoder() {
    for (object_type, rate_index, is_short) in (1..31).flat_map(|n| [(n, 3, 0), (n, 3, 1), (n, 8, 0)]) {
        let head: u16 = object_type << 11 | rate_index << 7 | 1 << 3 | is_short << 2;
        let Some(codec) = aac(&[&head.to_be_bytes()[..], &[0, 0]].concat()) else { continue };
        assert_eq!(is_decodable(&codec), AudioDecoder::new(&codec).is_ok(), "{head:04x}");
    }
}

#[test]
fn g726_has_the_declared_rate() {
    for (map, rate) in [("G726-32/8000", 8_000), ("G726-32/16000", 16_000), ("AAL2-G726-32/90000", 8_000)] {
        let samples = AudioDecoder::new(&track(map).codec).unwrap().decode(&[0xff; 80]).unwrap();
        assert_eq!((samples.rate, samples.interleaved.len()), (rate, 320));
    }
}

/// Encodes two seconds of mono at the lower bitrate, and returns the signal-to-noise ratio in dB.
fn signal_to_noise(target: AudioTarget, phase: impl Fn(f64) -> f64) -> f32 {
    let sample = |n| ((phase(f64::from(n) / 48_000.0) * std::f64::consts::TAU).sin() * 0.25) as f32;
    let sent: Vec<f32> = (0..96_000).flat_map(|n| [sample(n); 2]).collect();
    let mut decoder = AudioDecoder::new(&target.track().codec).unwrap();
    let mut heard = Vec::new();
    let encoded = AudioEncoder::new(target, false, 0).unwrap().push(&sent, |pts, _, frame| {
        let delay = usize::try_from(-pts).unwrap_or(0);
        heard.extend(decoder.decode(&frame).unwrap().interleaved.into_iter().skip(delay * 2));
    });
    encoded.unwrap();
    let pairs = || heard.iter().zip(&sent).skip(9600);
    let noise: f32 = pairs().map(|(heard, sent)| (heard - sent).powi(2)).sum();
    10.0 * (pairs().map(|(_, sent)| sent * sent).sum::<f32>() / noise).log10()
}

/// The decoders share no code with the encoders. ffmpeg's libopus reaches 20 to 29 dB on these signals.
#[test]
fn sweeps_and_high_tones_stay_clean() {
    for target in AudioTarget::ALL {
        for pitch in [8_000.0, 12_000.0, 15_000.0, 17_000.0] {
            let ratio = signal_to_noise(target, |time| pitch * time);
            assert!(ratio > 17.0, "{target:?} at {pitch} Hz: {ratio} dB");
        }
        let ratio = signal_to_noise(target, |time| 4_000.0 * time * time);
        assert!(ratio > 23.0, "{target:?}, a sweep to 16 kHz: {ratio} dB");
    }
}
