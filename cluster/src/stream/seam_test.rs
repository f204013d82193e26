use std::ops::Range;

use bytes::Bytes;
use proptest::prelude::*;
use weft_proto::id::{Epoch, PathName};
use weft_proto::media::Payload;
use weft_proto::media::marks::Cadence;
use weft_proto::time::{Now, WallClock};
use weft_proto::wire::relay::PathProgress;

use super::super::testing::{at, tracks, unit};
use super::super::{Budget, LogLimits, NoSeam, PriorProgress, Stream, StreamSettings, TimeOrigin};
use super::*;

const GROUP_FRAMES: u64 = 50;

/// The frames that each test sends.
const FRAMES: u64 = 200;

/// One connection to a camera, with a video frame and an audio frame every 40 ms.
#[derive(Clone, Copy, Debug, Default)]
struct Connection {
    /// Connections to the same encoder get the same slices.
    encoder: u8,
    /// Its timestamps start at so many seconds. It is also written into an SEI.
    start_seconds: u8,
    /// The frames after each keyframe are equal, and so is all audio.
    is_still: bool,
    has_b_frames: bool,
    /// How many frames late its units arrive.
    delay: u64,
}

impl Connection {
    fn units(self, n: u64) -> Vec<Unit> {
        let start = i64::from(self.start_seconds);
        let is_key = n.is_multiple_of(GROUP_FRAMES);
        let content = if self.is_still { 0 } else { n as u8 };
        let sei = Bytes::from(vec![0x06, self.start_seconds]);
        let slice = Bytes::from(vec![if is_key { 0x65 } else { 0x41 }, self.encoder, content]);

        let mut video = unit(0, start * 90_000 + n as i64 * 3600, is_key, 0);
        video.payload = Payload::from_frames([sei, slice]);
        if self.has_b_frames {
            // Within a group, the frames are shown in the order 0, 2, 1, 4, 3 and so on.
            let index = n % GROUP_FRAMES;
            let is_alone = index == 0 || index == GROUP_FRAMES - 1;
            video.pts += if is_alone { 3600 } else { index as i64 % 2 * 7200 };
        }
        let mut audio = unit(1, start * 48_000 + n as i64 * 1920, true, 0);
        // This first byte stands for one Opus frame of 40 ms.
        audio.payload = Payload::single(Bytes::from(vec![0x10, self.encoder, content]));
        vec![video, audio]
    }

    fn arrival(self, n: u64) -> Now {
        at(n + self.delay)
    }

    fn send(self, stream: &Stream, generation: u32, frames: Range<u64>) {
        for n in frames {
            stream.push(generation, &mut self.units(n), self.arrival(n)).unwrap();
        }
    }
}

fn settings() -> StreamSettings {
    let log = LogLimits { keep: std::time::Duration::from_secs(20), ..LogLimits::default() };
    StreamSettings { log, cadence: Cadence::default() }
}

/// A path that has got `frames` frames from its publisher.
fn path(publisher: Connection, frames: u64) -> Arc<Stream> {
    let origin = TimeOrigin::new(at(0), WallClock::default());
    let stream = Stream::new(PathName::new("cam").unwrap(), Epoch(1), origin, &settings(), &Budget::new(64 << 20));
    publisher.send(&stream, stream.begin(tracks()), 0..frames);
    stream
}

fn standby(connection: Connection, frames: u64) -> Arc<Stream> {
    let stream = Stream::of_standby(PathName::new("cam").unwrap(), tracks(), true, &settings(), &Budget::new(64 << 20));
    connection.send(&stream, stream.generation(), 0..frames);
    stream
}

/// Returns the presentation time and coded data of each unit of a track.
fn received(stream: &Stream, track: u8) -> Vec<(i64, Bytes)> {
    let coded = |unit: &Unit| unit.payload.frames().last().unwrap().to_bytes();
    let log = stream.log.read();
    let units = log.from(0).map(|entry| &entry.unit).filter(|unit| unit.track == TrackId(track));
    units.map(|unit| (unit.pts, coded(unit))).collect()
}

fn discontinuities(stream: &Stream) -> usize {
    stream.log.read().from(0).filter_map(|entry| entry.marks?.segment).filter(|it| it.discontinuity).count()
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: prop::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn readers_get_the_same_as_without_a_takeover(
        path_frames in 20..140_u64,
        lead in -9..20_i64,
        is_still: bool,
        has_b_frames: bool,
    ) {
        let first = Connection { is_still, has_b_frames, ..Connection::default() };
        // Equal frames are told apart by their arrival, so there the standby must not be delayed.
        let delay = if is_still { 0 } else { lead.min(0).unsigned_abs() };
        let second = Connection { start_seconds: 77, delay, ..first };
        let standby_frames = path_frames.strict_add_signed(lead);
        let taken_over = path(first, path_frames);

        let joined = taken_over.join(&standby(second, standby_frames), second.arrival(standby_frames));
        second.send(&taken_over, joined.unwrap().0, standby_frames..FRAMES);

        let undisturbed = path(first, FRAMES);
        for track in [0, 1] {
            prop_assert_eq!(received(&taken_over, track), received(&undisturbed, track));
        }
        prop_assert_eq!(discontinuities(&taken_over), discontinuities(&undisturbed));
    }
}

#[test]
fn seam_in_the_first_segment_does_not_shorten_the_target_duration() {
    let camera = Connection::default();
    let stream = path(camera, 15);
    let (generation, _) = stream.join(&standby(camera, 15), at(15)).unwrap();
    camera.send(&stream, generation, 15..FRAMES);
    let numbers = stream.reached().unwrap().numbers;
    assert_eq!((numbers.settled, numbers.target_seconds), (true, 2));
}

#[test]
fn segment_may_be_longer_than_the_log() {
    let camera = Connection::default();
    let log = LogLimits { keep: std::time::Duration::from_secs(4), ..LogLimits::default() };
    let cadence = Cadence { segment: std::time::Duration::from_secs(10), ..Cadence::default() };
    let (origin, settings) = (TimeOrigin::new(at(0), WallClock::default()), StreamSettings { log, cadence });
    let stream = Stream::new(PathName::new("cam").unwrap(), Epoch(1), origin, &settings, &Budget::new(64 << 20));
    camera.send(&stream, stream.begin(tracks()), 0..490);
    assert!(stream.log.read().from(0).all(|entry| entry.marks.is_none_or(|marks| marks.segment.is_none())));
    assert!(stream.join(&standby(camera, 490), at(490)).is_ok());
}

/// Two moves at once: the node that was granted the path second asks for the tail before the first has begun.
#[test]
fn standby_that_a_later_owner_has_overtaken_adds_nothing() {
    let camera = Connection::default();
    let stream = path(camera, 15);
    let handed_over = stream.newest();
    stream.hand_over(Epoch(3), at(15));
    assert!(stream.accept_grant(Epoch(2)));
    let (generation, _) = stream.join(&standby(camera, 18), at(18)).unwrap();
    camera.send(&stream, generation, 18..20);
    assert_eq!(stream.newest(), handed_over);
    assert_eq!(stream.reached().unwrap().epoch, Epoch(1), "the later owner lacks nothing");

    // A still later grant is not held up.
    assert!(stream.accept_grant(Epoch(4)));
    camera.send(&stream, stream.begin(tracks()), GROUP_FRAMES..GROUP_FRAMES + 1);
    assert_eq!(stream.newest().unwrap().epoch, Epoch(4));
    assert_eq!(stream.reached().unwrap().epoch, Epoch(4));
}

#[test]
fn another_encoder_is_not_joined() {
    let other = Connection { encoder: 1, ..Connection::default() };
    assert_eq!(path(Connection::default(), 70).join(&standby(other, 75), at(75)), Err(NoSeam::OtherFrames));
}

#[test]
fn frames_that_are_equal_only_since_the_keyframe_are_not_joined() {
    let same = Connection::default();
    let waiting = standby(same, GROUP_FRAMES);
    Connection { encoder: 1, ..same }.send(&waiting, waiting.generation(), GROUP_FRAMES..GROUP_FRAMES + 1);
    same.send(&waiting, waiting.generation(), GROUP_FRAMES + 1..75);
    assert_eq!(path(same, 70).join(&waiting, at(75)), Err(NoSeam::OtherFrames));
}

#[test]
fn standby_that_lags_by_more_than_two_seconds_is_not_joined() {
    let same = Connection::default();
    assert!(path(same, 120).join(&standby(same, 75), at(120)).is_ok());
    assert_eq!(path(same, 130).join(&standby(same, 75), at(130)), Err(NoSeam::OtherFrames));
}

#[test]
fn still_image_is_not_joined_to_a_log_that_ended_long_ago() {
    let still = Connection { is_still: true, ..Connection::default() };
    let waiting = standby(still, 0);
    still.send(&waiting, waiting.generation(), 300..330);
    assert_eq!(path(still, 70).join(&waiting, at(330)), Err(NoSeam::OtherFrames));
}

#[test]
fn log_that_another_owner_has_replaced_is_not_continued() {
    let camera = Connection::default();
    for (epoch, is_continued) in [(Epoch(1), true), (Epoch(2), false)] {
        let stream = path(camera, 70);
        let behind = PathProgress { epoch, path_micros: 0, ..stream.reached().unwrap() };
        stream.resume_after(&PriorProgress::Reached(behind), at(80));
        assert_eq!(stream.join(&standby(camera, 80), at(80)).is_ok(), is_continued, "{epoch:?}");
    }
}

#[test]
fn lagging_standby_that_turns_out_to_differ_waits_for_its_keyframe() {
    let same = Connection::default();
    let taken_over = path(same, 70);
    let (generation, _) = taken_over.join(&standby(same, 65), at(70)).unwrap();
    Connection { encoder: 1, ..same }.send(&taken_over, generation, 65..110);
    let video = received(&taken_over, 0);
    assert_eq!((video.len(), &video[70].1[..]), (80, &[0x65, 1, 100][..]));
}
