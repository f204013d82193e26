//! Timed data in playlists and segments, in virtual time.

use bytes::Bytes;

use super::tests::{LIMITS, TestEntry, log, write};
use super::*;
use crate::id::Epoch;
use crate::media::marks::Zero;
use crate::media::{MessageContent, MessageFormat, PlacedMessage, TimedMessage};
use crate::time::WallClock;
use crate::ts::{MessageStreams, Splice, TsDemuxer, insert_section};
use crate::wire::window::{decode_window, encode_window};

const SECOND: i64 = 1_000_000;

/// 2027-01-15T08:00:00Z.
const ZERO_MICROS: i64 = 1_800_000_000 * SECOND;

/// A message that arrives with the frame of one second, and describes that of another.
struct Sent {
    arrives: i64,
    describes: i64,
    content: MessageContent,
}

impl Sent {
    fn placed(&self) -> PlacedMessage {
        let micros = self.describes * SECOND;
        let date = WallClock::from_unix_micros(ZERO_MICROS + micros);
        PlacedMessage { message: TimedMessage { date, content: self.content.clone() }, micros }
    }
}

fn cue(arrives: i64, describes: i64, event: u32, break_seconds: Option<u64>) -> Sent {
    let (_, content) = Splice::message(insert_section(event, Some(1), break_seconds)).unwrap();
    Sent { arrives, describes, content }
}

/// Cuts a stream into segments of a second, and calls `each` after every update of the window.
fn run(variant: Variant, rendition: Rendition, seconds: i64, sent: &[Sent], mut each: impl FnMut(&Window)) -> Window {
    let mut segmenter = Segmenter::new(variant, vec![rendition], 1 << 20);
    segmenter.set_message_streams(MessageStreams { scte35: true, id3: false });
    let earlier = Vec::from_iter(sent.iter().filter(|it| it.arrives < 0).map(Sent::placed));
    let mut window = Window::new(LIMITS, 1).with_earlier_messages(&earlier);
    for TestEntry { unit, dts_micros, mut marks, tracks } in log(seconds, 1_000, 1) {
        if let Some(segment) = marks.as_mut().and_then(|marks| marks.segment.as_mut()) {
            segment.zero = Zero::new(WallClock::from_unix_micros(ZERO_MICROS));
        }
        let mut events = Vec::new();
        let input = SegmenterInput { epoch: Epoch(1), unit: &unit, dts_micros, marks, tracks: &tracks };
        segmenter.push(&input, &mut events);
        for placed in sent.iter().filter(|it| marks.is_some() && it.arrives * SECOND == dts_micros).map(Sent::placed) {
            let unit = placed.message.to_unit(dts_micros, false);
            let message = SegmentMessage { placed, event_boxes: Bytes::new() };
            segmenter.push_message(&SegmenterInput { unit: &unit, marks: None, ..input }, message, &mut events);
        }
        if !events.is_empty() {
            events.into_iter().for_each(|event| window.take(event));
            each(&window);
        }
    }
    window
}

/// The tags of a playlist, without their sections.
fn date_ranges(playlist: &str) -> Vec<String> {
    let tags = playlist.lines().filter_map(|line| line.strip_prefix("#EXT-X-DATERANGE:")?.split("=0x").next());
    tags.map(str::to_owned).collect()
}

const BREAK: &str = "ID=\"7-1800000006000\",START-DATE=\"2027-01-15T08:00:06.000Z\"";

#[test]
fn break_is_listed_while_any_of_it_is() {
    // The start is announced twice, and the end has another event.
    let sent = [cue(2, 6, 7, Some(60)), cue(4, 6, 7, Some(60)), cue(40, 41, 8, None)];
    let out = format!("{BREAK},PLANNED-DURATION=60.000000,SCTE35-OUT");
    let back = format!("{BREAK},DURATION=35.000000,SCTE35-IN");
    run(Variant::LowLatency, Rendition::Main, 70, &sent, |window| {
        let complete_until = window.live_edge().segment;
        let first = window.listed().next().unwrap().mark.number;
        let expected = match (complete_until, first) {
            (..=2, _) | (_, 41..) => vec![],
            (..=40, _) => vec![out.clone()],
            _ => vec![out.clone(), back.clone()],
        };
        for skip in [false, true] {
            let playlist = write(window, &[Rendition::Main], Variant::LowLatency, skip);
            assert_eq!(date_ranges(&playlist), expected, "{playlist}");
        }
    });
}

#[test]
fn break_without_an_end_leaves_after_its_duration() {
    let listed = |seconds| {
        let window = run(Variant::Fmp4, Rendition::Main, seconds, &[cue(2, 6, 7, Some(30))], |_| {});
        date_ranges(&write(&window, &[Rendition::Main], Variant::Fmp4, false)).len()
    };
    assert_eq!([listed(43), listed(44)], [1, 0]);
}

#[test]
fn first_playlist_has_only_running_breaks() {
    let expired = cue(-200, -200, 1, Some(30));
    let ended_early = cue(-100, -100, 2, Some(600));
    let its_end = cue(-60, -60, 2, None);
    let running = cue(-20, -20, 3, Some(60));
    let sent = [expired, ended_early, its_end, running];
    let mut window = run(Variant::Fmp4, Rendition::Main, 5, &sent, |_| {});
    // A group's member may begin with a later segment.
    assert!(window.start_at_first(|segment| segment.mark.number == 2));
    let tags = date_ranges(&write(&window, &[Rendition::Main], Variant::Fmp4, false));
    assert!(matches!(&tags[..], [tag] if tag.starts_with("ID=\"3-")), "{tags:?}");
}

#[test]
fn later_node_inherits_a_running_break() {
    let window = run(Variant::Fmp4, Rendition::Main, 40, &[cue(2, 6, 7, Some(60))], |_| {});
    let (_, snapshot) = decode_window(&encode_window(&[Rendition::Main], &window.snapshot())).unwrap();
    let playlist = |window: &Window| write(window, &[Rendition::Main], Variant::Fmp4, false);
    assert_eq!(playlist(&Window::after(LIMITS, 1, snapshot)), playlist(&window));
    assert_eq!(date_ranges(&playlist(&window)).len(), 1);
}

fn body(window: &Window, number: u64) -> &Bytes {
    let [PartBody::Here(body)] = &window.segment(number).unwrap().streams[..] else { panic!("no body") };
    body
}

#[test]
fn mpegts_segment_has_its_cue() {
    let window = run(Variant::Mpegts, Rendition::Main, 5, &[cue(2, 6, 7, Some(60))], |_| {});
    let mut demuxer = TsDemuxer::new();
    (0..4).for_each(|number| demuxer.push(body(&window, number)));
    assert_eq!(Vec::from_iter(demuxer.take_messages().iter().map(|message| message.micros)), [16 * SECOND]);
}

#[test]
fn captions_have_the_segments_of_the_video() {
    let content = MessageContent::new("captions", MessageFormat::Text, "Lot 7");
    let window = run(Variant::Mpegts, Rendition::Captions, 8, &[Sent { arrives: 2, describes: 1, content }], |_| {});
    let has_cue = |number| body(&window, number).ends_with(b"00:00:11.000 --> 00:00:15.000\nLot 7\n\n");
    assert_eq!(Vec::from_iter((0..7).filter(|number| has_cue(*number))), [2, 3, 4]);

    let video = run(Variant::Mpegts, Rendition::Main, 8, &[], |_| {});
    let of_video = write(&video, &[Rendition::Main], Variant::Mpegts, false);
    let expected = of_video.replace("main", "captions").replace(".ts", ".vtt");
    assert_eq!(write(&window, &[Rendition::Captions], Variant::Mpegts, false), expected);
}

#[test]
fn every_variant_gets_the_subtitles() {
    let window = run(Variant::Fmp4, Rendition::Main, 3, &[], |_| {});
    let plain = multivariant_playlist_with(&window, &[Rendition::Main], Variant::Fmp4, true);
    let text = with_subtitles(&plain).fill("?s");
    assert_eq!(text.matches(",SUBTITLES=\"subtitles\"\n").count(), 2, "{text}");
    let (rendition, others): (Vec<_>, Vec<_>) = text.lines().partition(|line| line.contains("TYPE=SUBTITLES"));
    assert!(matches!(rendition[..], [line] if line.ends_with("URI=\"captions_stream.m3u8?s\"")), "{text}");
    assert_eq!(others.join("\n").replace(",SUBTITLES=\"subtitles\"", "") + "\n", plain.fill("?s"));
}

#[test]
fn discontinuity_sequence_is_stated_once() {
    let mut plain = PlaylistTemplate::default();
    plain.line(format_args!("#EXT-X-MEDIA-SEQUENCE:7"));
    assert!(with_discontinuity_sequence(&plain).is_none());
    plain.line(format_args!("#EXT-X-DISCONTINUITY"));
    plain.uri(format_args!("7.vtt"));
    let counted = with_discontinuity_sequence(&plain).unwrap();
    assert_eq!(
        counted.fill("?s"),
        "#EXT-X-MEDIA-SEQUENCE:7\n#EXT-X-DISCONTINUITY-SEQUENCE:0\n#EXT-X-DISCONTINUITY\n7.vtt?s\n"
    );
    assert!(with_discontinuity_sequence(&counted).is_none());
}

#[test]
fn own_date_ranges_are_read_back() {
    let sent = [cue(1, 2, 7, Some(60)), cue(3, 4, 7, None)];
    let window = run(Variant::Fmp4, Rendition::Main, 6, &sent, |_| {});
    let text = write(&window, &[Rendition::Main], Variant::Fmp4, false);
    let Ok(RemotePlaylist::Media(playlist)) = RemotePlaylist::parse(text.as_bytes()) else { panic!("{text}") };
    let expected =
        sent.map(|it| (WallClock::from_unix_micros(ZERO_MICROS + it.describes * SECOND), it.content.payload));
    assert_eq!(playlist.splices, expected);
}
