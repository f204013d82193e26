//! A steady tone with the timestamps and losses of real devices.

use std::f64::consts::{FRAC_1_SQRT_2, TAU};

use super::*;

const PITCH: f64 = 440.0;
const LEVEL: f64 = 0.3;

/// Where eight seconds of input end, in milliseconds. The resampler and the encoder hold back 7 to 31 ms.
const END: i64 = 7980;

fn tone(rate: i64, sample: i64) -> f64 {
    LEVEL * (TAU * PITCH * sample as f64 / rate as f64).sin()
}

/// Packet `n` of the tone in L16, which has `size` samples.
fn tone_payload(rate: i64, size: i64, n: i64) -> Vec<u8> {
    (n * size..(n + 1) * size).flat_map(|sample| ((tone(rate, sample) * 32767.0) as i16).to_be_bytes()).collect()
}

/// Eight seconds of the tone. `stamp` gets a packet's number and exact timestamp; `None` loses the packet.
fn stamped(rate: i64, size: i64, stamp: impl Fn(i64, i64) -> Option<i64>) -> Vec<(Track, Unit)> {
    let track = track(&format!("L16/{rate}/1"));
    let packet = |n| Some((track.clone(), unit(stamp(n, n * size)?, tone_payload(rate, size, n))));
    (0..8 * rate / size).filter_map(packet).collect()
}

/// The left channel of the converted audio, and the end of its last frame in milliseconds.
struct HeardTone {
    samples: Vec<f64>,
    end: i64,
}

impl HeardTone {
    fn of(packets: Vec<(Track, Unit)>) -> Self {
        let frames = convert(AudioTarget::Opus, packets);
        let mut decoder = AudioDecoder::new(&AudioTarget::Opus.track().codec).unwrap();
        let decoded = frames.iter().map(|frame| decoder.decode(&frame.payload.frames().next().unwrap().to_bytes()));
        let samples = decoded.flat_map(|samples| samples.unwrap().interleaved).step_by(2).map(f64::from);
        Self { samples: samples.skip(4800).collect(), end: frames.last().unwrap().pts / 48 + 20 }
    }

    /// The blocks of 5 ms with sound above 1.5 kHz.
    fn clicks(&self) -> usize {
        let high = high_pass(&high_pass(&high_pass(&self.samples)));
        high.chunks(240).skip(2).filter(|block| block.iter().any(|sample| sample.abs() > 0.015)).count()
    }

    /// The milliseconds in which the tone has less than half its level.
    fn quiet_millis(&self) -> usize {
        self.samples
            .as_chunks::<240>()
            .0
            .iter()
            .filter(|block| block.iter().all(|sample| sample.abs() < LEVEL / 2.0))
            .count()
            * 5
    }

    /// The pitch of the last second.
    fn pitch(&self) -> usize {
        self.samples[self.samples.len() - 48_000..].windows(2).filter(|pair| pair[0] < 0.0 && pair[1] >= 0.0).count()
    }

    fn assert_whole(&self, name: &str, end: i64, tolerance: i64) {
        assert_eq!((self.clicks(), self.quiet_millis()), (0, 0), "{name}: clicks and milliseconds of silence");
        assert!((self.end - end).abs() <= tolerance, "{name}: ends at {} ms", self.end);
    }
}

/// A Butterworth filter of the second order.
fn high_pass(samples: &[f64]) -> Vec<f64> {
    let (sine, cosine) = (TAU * 1500.0 / 48_000.0).sin_cos();
    let alpha = sine * FRAC_1_SQRT_2;
    let mut last = [0.0; 2];
    let filtered = samples.windows(3).map(|x| {
        let input = (1.0 + cosine) / 2.0 * (x[2] - 2.0 * x[1] + x[0]);
        last = [(input + 2.0 * cosine * last[0] - (1.0 - alpha) * last[1]) / (1.0 + alpha), last[0]];
        last[0]
    });
    filtered.collect()
}

#[test]
fn stray_timestamps_are_ignored() {
    for millis in [15, 20, -20, 40, 300, 5000, -5000] {
        let packets = stamped(8_000, 160, |n, exact| Some(exact + if n % 50 == 25 { millis * 8 } else { 0 }));
        HeardTone::of(packets).assert_whole(&format!("{millis} ms late"), END, 20);
    }
}

#[test]
fn coarse_timestamps_need_no_cuts() {
    for (rate, size, step) in [(48_000, 1024, 960), (48_000, 1024, 480), (44_100, 1024, 882), (8_000, 160, 320)] {
        let heard = HeardTone::of(stamped(rate, size, |_, exact| Some(exact / step * step)));
        heard.assert_whole(&format!("steps of {step} at {rate} Hz"), 7970, 40);
        assert!(heard.pitch().abs_diff(440) <= 2, "{}", heard.pitch());
    }
}

#[test]
fn jitter_needs_no_cuts() {
    let heard = HeardTone::of(stamped(8_000, 160, |n, exact| Some(exact + (n * n * 7919 % 57) * 8)));
    heard.assert_whole("jitter", 8010, 40);
    assert!(heard.pitch().abs_diff(440) <= 3, "{}", heard.pitch());
}

#[test]
fn bursts_need_no_cuts() {
    for first in [0, 7, 15] {
        let packets = stamped(8_000, 160, |n, _| Some((n + first) / 16 * 2560 + n % 16));
        HeardTone::of(packets).assert_whole(&format!("from packet {first} of a burst"), END, 60);
    }
}

#[test]
fn drift_is_followed() {
    for per_mille in [3, 5, 20, -20] {
        let packets = stamped(16_000, 1024, |_, exact| Some(exact * (1000 + per_mille) / 1000));
        HeardTone::of(packets).assert_whole(&format!("{per_mille} per mille"), END + 8 * per_mille, 40);
    }
}

#[test]
fn lasting_offset_is_corrected_without_clicks() {
    for (millis, quiet) in [(330, 250..330), (-330, 0..1)] {
        let heard = HeardTone::of(stamped(8_000, 160, |n, exact| Some(exact + if n >= 120 { millis * 8 } else { 0 })));
        assert!(heard.clicks() == 0 && quiet.contains(&heard.quiet_millis()), "{millis}: {}", heard.quiet_millis());
        assert!((heard.end - END - millis).abs() <= 25, "{millis}: {}", heard.end);
    }
}

#[test]
fn pause_is_faded() {
    let heard = HeardTone::of(stamped(8_000, 160, |n, exact| (!(101..303).contains(&n)).then_some(exact)));
    assert!(heard.clicks() == 0 && (heard.end - END).abs() <= 20, "{} {}", heard.clicks(), heard.end);
}

#[test]
fn lost_packets_are_concealed() {
    for (rate, size) in [(8_000, 160), (44_100, 1024)] {
        let packets = stamped(rate, size, |n, exact| (n % 10 != 5).then_some(exact));
        HeardTone::of(packets).assert_whole(&format!("{rate} Hz"), END, 25);
    }
    let heard = HeardTone::of(stamped(8_000, 160, |n, exact| (!(20..24).contains(&(n % 50))).then_some(exact)));
    assert!(heard.clicks() == 0 && (heard.end - END).abs() <= 20, "{} {}", heard.clicks(), heard.end);
}

#[test]
fn lost_frames_of_aac_and_opus_are_concealed() {
    for codec in AudioTarget::ALL {
        let frames = convert(codec, stamped(8_000, 160, |_, exact| Some(exact)));
        let end = frames.last().unwrap().pts / 48;
        let kept = frames.into_iter().enumerate().filter(|(n, _)| n % 20 != 10 || *n > 360);
        let heard = HeardTone::of(kept.map(|(_, frame)| (codec.track(), frame)).collect());
        assert!(heard.clicks() == 0 && (heard.end - end).abs() <= 30, "{codec:?}: {} {}", heard.clicks(), heard.end);
        assert!(heard.quiet_millis() <= 100, "{codec:?}: {} of 360 ms", heard.quiet_millis());
    }
}

#[test]
fn true_rate_of_bare_samples_is_measured() {
    let mut packets = stamped(16_000, 320, |_, exact| Some(exact / 2));
    packets.iter_mut().for_each(|packet| packet.0 = track("L16/8000/1"));
    assert!(warnings(&packets)[0].contains("declared as 8000 Hz is converted at its measured 16000 Hz"));
    let mut heard = HeardTone::of(packets);
    heard.samples.drain(..48_000);
    heard.assert_whole("16 kHz", END, 20);
    assert!(heard.pitch().abs_diff(440) <= 1, "{}", heard.pitch());
}

#[test]
fn disagreement_of_samples_and_time_is_reported() {
    let frame = weft_proto::bitstream::aac::silent_frame(2);
    let packets = |step: i64| (0..40).map(move |n| (AudioTarget::Aac.track(), unit(n * step, frame.to_vec())));
    let found = warnings(&packets(2048).collect::<Vec<_>>());
    assert!(found.len() == 1 && found[0].contains("48000 Hz has the timestamps of 24000 Hz"), "{found:?}");
    assert!(warnings(&packets(1030).collect::<Vec<_>>()).is_empty());
}

fn warnings(packets: &[(Track, Unit)]) -> Vec<String> {
    let mut transcoder = Transcoder::new(AudioTarget::Opus);
    let pushed = packets.iter().filter_map(|(track, unit)| {
        transcoder.push(track, 1, unit, &mut Vec::new()).unwrap();
        transcoder.take_warning()
    });
    pushed.collect()
}
