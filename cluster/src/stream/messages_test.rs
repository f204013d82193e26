//! "Data as sent", and the limits of a path's messages.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use weft_proto::id::{Epoch, PathName};
use weft_proto::media::marks::Cadence;
use weft_proto::media::{Kind, MessageFormat, Payload, TimedMessage, Tracks, Unit};
use weft_proto::sdp::track_of;

use super::super::testing::{at, tracks, unit};
use super::super::{
    Budget, Cursor, Entry, Join, LogLimits, Start, StartLimits, Stream, StreamSettings, TimeOrigin, Times,
};
use super::*;

const ORIGIN: i64 = 1_800_000_000_000_000;

struct Path {
    stream: Arc<Stream>,
    generation: u32,
}

impl Path {
    /// The second track has KLV.
    fn new(names: &[&str]) -> Self {
        let settings = StreamSettings { log: LogLimits::default(), cadence: Cadence::default() };
        let origin = TimeOrigin::new(at(0), WallClock::from_unix_micros(ORIGIN));
        let stream = Stream::new(PathName::new("cam").unwrap(), Epoch(1), origin, &settings, &Budget::new(1 << 30));
        stream.set_message_names(names.iter().map(|name| (*name).to_owned()).collect());
        let video = tracks().iter().next().unwrap().1.clone();
        let tracks = Tracks::new(vec![video, track_of(Kind::Data, 96, "SMPTE336M/90000", None)]).unwrap();
        Self { generation: stream.begin(tracks), stream }
    }

    fn send_frame(&self, n: u64) {
        self.send(vec![frame(n), klv_unit(n)], n);
    }

    fn send(&self, mut units: Vec<Unit>, n: u64) {
        self.stream.push(self.generation, &mut units, at(n)).unwrap();
    }

    /// The payloads of the messages that a new reader gets.
    fn cached_messages(&self, n: u64) -> Vec<Bytes> {
        let entries = self.read(&mut cursor(true), n);
        entries.iter().filter_map(|entry| Some(entry.message()?.content.payload)).collect()
    }

    fn read(&self, cursor: &mut Cursor, n: u64) -> Vec<Arc<Entry>> {
        let mut out = Vec::new();
        while self.stream.read(cursor, at(n), None, &mut out).more {}
        out.into_iter().map(|delivery| delivery.entry).collect()
    }
}

fn frame(n: u64) -> Unit {
    let is_key = n.is_multiple_of(25);
    let slice = Bytes::from(vec![if is_key { 0x65 } else { 0x41 }, n as u8]);
    Unit { payload: Payload::single(slice), ..unit(0, n as i64 * 3600, is_key, 0) }
}

fn klv_unit(n: u64) -> Unit {
    Unit { marker: true, payload: Payload::single(Bytes::from(klv(n))), ..unit(1, n as i64 * 3600, true, 1) }
}

fn klv(n: u64) -> Vec<u8> {
    [&b"\x06\x0e\x2b\x34"[..], &n.to_be_bytes()].concat()
}

fn cursor(takes_messages: bool) -> Cursor {
    let mut cursor =
        Cursor::new(Join { from: Start::NewestGroup, times: Times::True, pace: None }, StartLimits::default());
    if takes_messages {
        cursor.take_messages();
    }
    cursor
}

fn posted(date: Option<i64>, bytes: usize) -> PostedMessage {
    let content = MessageContent::new("boxes", MessageFormat::Binary, vec![7; bytes]);
    PostedMessage { date: date.map(WallClock::from_unix_micros), content }
}

#[test]
fn data_arrives_as_sent_and_changes_no_media() {
    for seed in 0..20_u64 {
        let [path, plain] = [Path::new(&["boxes", "klv"]), Path::new(&[])];
        let [mut with_data, mut without_data, mut of_plain] = [true, false, true].map(cursor);
        let mut random = seed;
        for n in 0..200 {
            let mut sent = Vec::new();
            path.send_frame(n);
            plain.send_frame(n);
            for _ in 0..3 {
                random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
                let date = ORIGIN + n as i64 * 40_000 + 4_000_000 - (random >> 33) as i64 % 63_000_000;
                let post = posted(Some(date), (random >> 20) as usize % 1_000);
                path.stream.post(std::slice::from_ref(&post), at(n)).unwrap();
                sent.push(TimedMessage { date: WallClock::from_unix_micros(date), content: post.content });
            }
            let entries = path.read(&mut with_data, n);
            let zero = entries[0].date.zero;
            let date = WallClock::from_unix_micros(zero.unix_micros() + entries[0].dts_micros);
            sent.insert(0, TimedMessage { date, content: MessageContent::new("klv", MessageFormat::Binary, klv(n)) });
            assert_eq!(Vec::from_iter(entries.iter().filter_map(|entry| entry.message())), sent, "seed {seed}");

            let media = |entries: Vec<Arc<Entry>>| {
                let segment = |entry: &Entry| entry.marks.map(|marks| marks.segment.is_some());
                Vec::from_iter(entries.iter().map(|entry| (entry.unit.clone(), entry.date, segment(entry))))
            };
            assert_eq!(media(path.read(&mut without_data, n)), media(plain.read(&mut of_plain, n)), "seed {seed}");
        }
    }
}

#[test]
fn new_reader_gets_the_messages_of_its_group() {
    let path = Path::new(&["klv"]);
    (0..30).for_each(|n| path.send_frame(n));
    assert_eq!(path.cached_messages(30), Vec::from_iter((25..30).map(klv)));
}

#[test]
fn new_reader_gets_messages_that_were_sent_before_their_frames() {
    for lead in [0, 1, 12] {
        let path = Path::new(&["klv"]);
        path.send(vec![frame(0)], 0);
        (1..30).for_each(|n| path.send(vec![klv_unit(n + lead), frame(n)], n));
        assert_eq!(path.cached_messages(30), Vec::from_iter((25..30).map(klv)), "{lead} frames early");
    }
}

#[test]
fn successor_writes_the_messages_that_were_waiting() {
    let send = |path: &Path, frames: Range<u64>| frames.for_each(|n| path.send(vec![klv_unit(n + 3), frame(n)], n));
    let [mut path, standby] = [Path::new(&["klv"]), Path::new(&[])];
    send(&path, 0..30);
    send(&standby, 0..30);
    path.generation = path.stream.join(&standby.stream, at(30)).unwrap().0;
    send(&path, 30..40);
    assert_eq!(path.cached_messages(40), Vec::from_iter((25..40).map(klv)));
}

#[test]
fn messages_go_on_while_the_video_stalls() {
    let path = Path::new(&["klv"]);
    path.send_frame(0);
    (1..=30).for_each(|n| path.send(vec![klv_unit(n)], n));
    assert_eq!(path.cached_messages(30), Vec::from_iter((0..=5).map(klv)));
}

#[test]
fn posts_leave_the_publisher_its_allowance() {
    let path = Path::new(&["boxes", "klv"]);
    path.send_frame(0);
    while path.stream.post(&[posted(None, 1)], at(1)).is_ok() {}
    path.send_frame(1);
    assert_eq!(path.cached_messages(1).last().unwrap(), &klv(1));
}

#[test]
fn present_never_goes_back() {
    let path = Path::new(&["boxes"]);
    path.send_frame(0);
    path.stream.post(&[posted(None, 1)], at(3)).unwrap();
    path.send(vec![klv_unit(0)], 4);
    path.stream.post(&[posted(None, 2)], at(4)).unwrap();
    let dates = Vec::from_iter(path.read(&mut cursor(true), 4).iter().filter_map(|it| Some(it.message()?.date)));
    assert!(dates.len() == 2 && dates.is_sorted(), "{dates:?}");
}

#[test]
fn refused_post_delivers_nothing() {
    let path = Path::new(&["boxes"]);
    assert_eq!(path.stream.post(&[posted(None, 1)], at(0)), Err(PostError::NoPublisher));
    path.send_frame(0);
    let post = |last| path.stream.post(&[posted(None, 1), last], at(0));
    let mut unknown = posted(None, 1);
    unknown.content.name = "other".to_owned();
    assert_eq!(post(unknown), Err(PostError::UnknownName("other".to_owned())));
    for invalid in [posted(Some(ORIGIN - 61_000_000), 1), posted(Some(ORIGIN + 6_000_000), 1), posted(None, 65_537)] {
        assert!(matches!(post(invalid), Err(PostError::Invalid(_))));
    }
    assert_eq!(path.stream.post(&vec![posted(None, 1); 201], at(0)), Err(PostError::TooFast));
    assert!(path.read(&mut cursor(true), 0).iter().all(|entry| entry.message().is_none()));
}

#[test]
fn allowance_limits_messages_and_bytes() {
    for (bytes, per_second) in [(1, 200), (32 << 10, 8)] {
        let path = Path::new(&["boxes"]);
        path.send_frame(0);
        let attempts = (0..250).flat_map(|n| [n; 20]);
        let admitted = attempts.filter(|n| path.stream.post(&[posted(None, bytes)], at(*n)).is_ok()).count();
        assert!((10 * per_second..=11 * per_second).contains(&admitted), "{admitted} of {bytes} bytes");
        let [rate] = &path.stream.message_rates(at(250))[..] else { panic!("one name") };
        assert_eq!((rate.messages, rate.messages_per_second), (admitted as u64, per_second as f64));
    }
}
