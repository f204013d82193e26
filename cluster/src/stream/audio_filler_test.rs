//! The law "As sent", through a whole stream. Video and audio frames are numbered in steps of 20 ms.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};
use weft_proto::id::Epoch;
use weft_proto::media::marks::Cadence;
use weft_proto::media::{AudioLayout, G711Law, Payload, Track};
use weft_proto::recording::LateAudioQueue;
use weft_proto::time::{ClockRate, WallClock};

use super::*;
use crate::stream::testing::{tracks, unit};
use crate::stream::{Cursor, Entry, Join, Log, LogLimits, Start, StartLimits, TimeOrigin, Times, Writer};

const STEPS: i64 = 1500;

/// Each audio frame's time, and the number in it unless it is silence.
type Frames = Vec<(i64, Option<i64>)>;

#[derive(Default)]
struct Outputs {
    continuous: Frames,
    rtp: Frames,
    recorded: Frames,
    segments: Vec<i64>,
}

fn frame_of(entry: &Entry) -> Option<(i64, Option<i64>)> {
    let data = entry.unit.payload.frames().next()?.to_bytes();
    let number = i64::from_be_bytes(*data.first_chunk()?);
    let is_real = !entry.unit.is_filled_silence(&entry.tracks);
    (entry.unit.track == TrackId(1)).then_some((entry.unit.dts / 160, is_real.then_some(number)))
}

/// Publishes a video frame and a range of audio frames in each step.
fn publish(mut step: impl FnMut(i64) -> (Option<i64>, Range<i64>)) -> Outputs {
    let codec = Codec::G711(G711Law::A, AudioLayout { sample_rate: 8_000, channels: 1 });
    let tracks = tracks().with_track(TrackId(1), Track { codec, clock_rate: ClockRate::new(8_000).unwrap() });
    let mut writer = Writer::new(Epoch(1), TimeOrigin::new(Now::default(), WallClock::default()), Cadence::default());
    writer.begin(tracks.clone());
    let mut log = Log::new(LogLimits { keep: Duration::from_secs(60), ..LogLimits::default() });
    for number in 0..STEPS {
        let (video, audio) = step(number);
        let video = video.map(|frame| unit(0, frame * 1_800, frame % 50 == 0, 10));
        let audio = audio.map(|frame| Unit {
            payload: Payload::single(frame.to_be_bytes().repeat(20).into()),
            ..unit(1, frame * 160, true, 1)
        });
        for unit in video.into_iter().chain(audio) {
            writer.write(unit, Now::from_micros(number as u64 * 20_000), |entry| log.push(Arc::new(entry)));
        }
    }
    let mut outputs = Outputs::default();
    let mut cursor =
        Cursor::new(Join { from: Start::Everything, times: Times::True, pace: None }, StartLimits::default());
    let mut read = Vec::new();
    while cursor.read(&log, Now::default(), None, &mut read).more {}
    outputs.continuous.extend(read.iter().filter_map(|delivery| frame_of(&delivery.entry)));
    let mut queue = LateAudioQueue::new();
    for entry in log.from(0) {
        outputs.rtp.extend(frame_of(entry).filter(|(_, number)| number.is_some()));
        outputs.segments.extend(entry.marks.and_then(|marks| marks.segment).map(|_| entry.dts_micros / 20_000));
        queue.push(&entry.unit, &tracks, frame_of(entry));
        outputs.recorded.extend(std::iter::from_fn(|| queue.pop()).flatten());
    }
    outputs.recorded.extend(queue.finish().flatten());
    outputs
}

fn runs(frames: &Frames) -> Vec<(&'static str, Range<i64>)> {
    let is_run = |a: &(i64, Option<i64>), b: &(i64, Option<i64>)| a.0 + 1 == b.0 && a.1.is_some() == b.1.is_some();
    let kind = |number: Option<i64>| if number.is_some() { "real" } else { "silence" };
    frames.chunk_by(is_run).map(|run| (kind(run[0].1), run[0].0..run[0].0 + run.len() as i64)).collect()
}

#[test]
fn audio_is_as_sent_whenever_it_arrives() {
    for seed in 0..100 {
        let mut random = SmallRng::seed_from_u64(seed);
        let mut sent = 0;
        let mut lag = 0;
        let mut bundle = 1;
        let outputs = publish(|n| {
            if n == 0 || random.random_ratio(1, 150) {
                lag = if random.random() { random.random_range(0..330) } else { 0 };
                bundle = if random.random() { random.random_range(1..80) } else { 1 };
            }
            let is_due = n % bundle == 0 || n - sent > 450;
            let from = sent;
            if n == STEPS - 1 {
                sent = STEPS;
            } else if is_due {
                sent = sent.max(n - lag);
            }
            (Some(n), from..sent)
        });
        let as_sent: Frames = (0..STEPS).map(|n| (n, Some(n))).collect();
        assert!(outputs.rtp == as_sent, "seed {seed}: {:?}", runs(&outputs.rtp));
        assert!(outputs.recorded == as_sent, "seed {seed}: {:?}", runs(&outputs.recorded));
        assert!(outputs.continuous.iter().map(|(time, _)| *time).eq(0..STEPS), "seed {seed}");
        assert!(outputs.continuous.iter().all(|(time, number)| number.is_none_or(|it| it == *time)), "seed {seed}");
    }
}

#[test]
fn silence_fills_gaps_of_any_length() {
    for gap in [0..STEPS - 1, 0..200, 50..69, 50..140, 50..300, 50..1000] {
        let outputs = publish(|n| (Some(n), n..n + i64::from(!gap.contains(&n))));
        let mut expected = vec![("real", 0..gap.start), ("silence", gap.clone()), ("real", gap.end..STEPS)];
        expected.retain(|(_, run)| !run.is_empty());
        assert_eq!(runs(&outputs.continuous), expected);
        assert_eq!(runs(&outputs.recorded), expected);
    }
}

#[test]
fn audio_that_trails_the_video_returns_whole() {
    let outputs = publish(|n| (Some(n), n - 20..n - 20 + i64::from(n >= 20 && !(70..320).contains(&n))));
    assert_eq!(runs(&outputs.continuous), [("real", 0..50), ("silence", 50..300), ("real", 300..STEPS - 20)]);
}

#[test]
fn audio_over_ten_seconds_behind_ends_in_sync() {
    for was_late in [false, true] {
        let outputs = publish(|n| match n {
            50..600 => (Some(n), 0..0),
            600 if was_late => (Some(n), 50..601),
            600.. if !was_late => (Some(n), n - 550..n - 549),
            _ => (Some(n), n..n + 1),
        });
        assert!(outputs.rtp.is_sorted());
        assert_eq!(outputs.rtp.last(), Some(&(STEPS - 1, Some(if was_late { STEPS - 1 } else { STEPS - 551 }))));
    }
}

#[test]
fn shared_pause_is_not_filled() {
    let outputs = publish(|n| if (50..400).contains(&n) { (None, 0..0) } else { (Some(n), n..n + 1) });
    assert_eq!(runs(&outputs.continuous), [("real", 0..50), ("real", 400..STEPS)]);
    assert_eq!(outputs.segments[..2], [0, 400]);
}

#[test]
fn outputs_follow_long_bundles() {
    let bundles = |n: i64| (Some(n), if n % 150 == 0 { (n - 150).max(0)..n } else { 0..0 });
    assert_eq!(runs(&publish(bundles).continuous), [("silence", 0..150), ("real", 150..1350)]);
}

#[test]
fn silence_follows_clock_jumps() {
    let outputs = publish(|n| (Some(if n < 200 { n + 9_000 } else { n }), 0..0));
    assert_eq!(runs(&outputs.continuous), [("silence", 0..STEPS - 1)]);
}

#[test]
fn racing_timestamps_are_bounded() {
    assert!(publish(|n| (Some(n * 400), 0..0)).continuous.len() <= 4_000);
    assert!(publish(|n| (Some(n * 20), n * 20..n * 20 + 1)).continuous.len() <= 4_000 + STEPS as usize);
}

#[test]
fn audio_ends_segments_while_video_stalls() {
    let outputs = publish(|n| ((!(110..520).contains(&n)).then_some(n), n..n + 1));
    assert_eq!(outputs.segments[..10], [0, 50, 100, 359, 409, 459, 509, 520, 550, 600]);
}
