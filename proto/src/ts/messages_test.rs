//! Messages through the muxer and back through the demuxer.

use bytes::Bytes;
use proptest::prelude::*;

use super::*;
use crate::media::{Codec, MessageFormat, OpusConfig, Payload, StampedMessage, TimedMessage, Track, TrackId, Unit};
use crate::time::WallClock;
use crate::ts::{TsDemuxer, TsMuxer, insert_section, segment};

const BOTH: MessageStreams = MessageStreams { scte35: true, id3: true };

/// The muxer adds this to all times.
const OFFSET_MICROS: i64 = 10_000_000;

fn audio(micros: i64) -> Unit {
    let ticks = ClockRate::VIDEO.from_micros(micros);
    Unit {
        track: TrackId(0),
        pts: ticks,
        dts: ticks,
        captured: None,
        random_access: true,
        discardable: false,
        marker: false,
        payload: Payload::single(Bytes::from_static(&[0xfc, 1, 2])),
    }
}

fn mux(streams: MessageStreams, units: &[Unit]) -> Vec<u8> {
    let track = Track { codec: Codec::Opus(OpusConfig { channels: 2 }), clock_rate: ClockRate::VIDEO };
    segment(TsMuxer::new([(TrackId(0), &track)]).unwrap().with_messages(streams), units)
}

fn unit_of(content: MessageContent, micros: i64) -> Unit {
    TimedMessage { date: WallClock::default(), content }.to_unit(micros, false)
}

fn tag(text: &str) -> MessageContent {
    MessageContent::new(names::ID3, MessageFormat::Binary, id3::text_tag("title", text))
}

fn demux(bytes: &[u8]) -> (Vec<StampedMessage>, Vec<i64>) {
    let mut demuxer = TsDemuxer::new().splicing();
    demuxer.push(bytes);
    demuxer.flush();
    assert_eq!((demuxer.take_dropped(), demuxer.tracks().len()), (0, 1));
    assert_eq!(demuxer.take_foreign(), None);
    let times = core::iter::from_fn(|| demuxer.take()).map(|found| found.taken.unit.pts).collect();
    (demuxer.take_messages(), times)
}

proptest! {
    /// The start lies anywhere in the 33 bits, also just before they wrap.
    #[test]
    fn messages_keep_their_times(
        start_millis in prop_oneof![0..95_000_000_i64, 95_430_000..95_433_700_i64],
        lead_millis in -9_000..30_000_i64,
        text_bytes in prop_oneof![0..400_usize, 65_490..65_509_usize],
    ) {
        let start = start_millis * 1_000;
        let time = start + lead_millis * 1_000;
        let (_, cue) = Splice::message(insert_section(7, Some(12_345), Some(30))).unwrap();
        let title = tag(&"x".repeat(text_bytes));
        let media = [audio(start), audio(start + 20_000)];
        let units = [media[0].clone(), unit_of(cue.clone(), time), unit_of(title.clone(), time), media[1].clone()];

        let (messages, times) = demux(&mux(BOTH, &units));
        prop_assert_eq!(times, demux(&mux(MessageStreams::default(), &media)).1);
        let [found_cue, found_title] = &messages[..] else { panic!("{} messages", messages.len()) };
        prop_assert_eq!([found_cue.micros, found_title.micros], [time + OFFSET_MICROS; 2]);
        let fingerprint = |content| Splice::of_message(content).unwrap().fingerprint;
        prop_assert_eq!(fingerprint(&found_cue.content), fingerprint(&cue));
        prop_assert_eq!(found_cue.content.duration, cue.duration);
        prop_assert_eq!(&found_title.content, &title);
    }
}

#[test]
fn immediate_splice_has_the_time_of_the_stream() {
    let (_, cue) = Splice::message(insert_section(7, None, None)).unwrap();
    let (messages, _) = demux(&mux(BOTH, &[audio(3_000_000), unit_of(cue.clone(), 0), audio(3_020_000)]));
    assert_eq!(messages, [StampedMessage { content: cue, micros: 3_000_000 + OFFSET_MICROS }]);
}

#[test]
fn times_of_tags_increase() {
    let units = [audio(0), unit_of(tag("a"), 900_000), unit_of(tag("late"), 0), audio(20_000)];
    let (messages, _) = demux(&mux(BOTH, &units));
    assert_eq!(Vec::from_iter(messages.iter().map(|it| it.micros - OFFSET_MICROS)), [900_000, 900_011]);
}

#[test]
fn program_without_the_streams_is_unchanged() {
    let none = MessageStreams::default();
    assert_eq!(mux(none, &[audio(0), unit_of(tag("a"), 0)]), mux(none, &[audio(0)]));
}
