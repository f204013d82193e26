use super::*;
use crate::hls::{FileKind, FileLookup, Window, WindowLimits};
use crate::media::{Codec, OpusConfig, Track};
use crate::time::ClockRate;
use crate::wire::WireFrame;
use crate::wire::tests::assert_golden;

fn tracks() -> Tracks {
    let opus = Track { codec: Codec::Opus(OpusConfig { channels: 2 }), clock_rate: ClockRate::new(48_000).unwrap() };
    Tracks::new(vec![opus]).unwrap()
}

fn segment(number: u64) -> Segment {
    let mark =
        SegmentMark { number, discontinuities: 1, independent: true, target_seconds: 2, ..SegmentMark::default() };
    let part = |index: u32| Part {
        mark: PartMark { number: number * 2 + u64::from(index), index, independent: index == 0 },
        duration_micros: 500_000,
        bodies: vec![PartBody::Here(Bytes::from(vec![index as u8; 100])), PartBody::Nothing],
    };
    Segment {
        id: 0xabc,
        tail: (number == 7).then_some(0xdef),
        mark,
        place: DiscontinuityCount::default(),
        start_micros: number as i64 * 1_000_000,
        duration_micros: Some(1_000_000),
        tracks: Some(tracks()),
        inits: vec![Some((42, Bytes::from_static(b"init"))), None],
        parts: vec![part(0), part(1)],
        streams: vec![],
        date_ranges: vec![],
        units: 50,
        broken: false,
        guessed: false,
        given_up: false,
        open_end: false,
    }
}

fn snapshot() -> WindowSnapshot {
    WindowSnapshot { segments: (3..9).map(segment).collect(), target_seconds: 2, part_target_micros: 500_000 }
}

const RENDITIONS: [Rendition; 2] = [Rendition::Main, Rendition::Audio(1)];

#[test]
fn window_and_segments_round_trip() {
    let encoded = encode_window(&RENDITIONS, &snapshot());
    let (renditions, heads) = decode_window(&encoded).unwrap();
    assert_eq!(renditions, RENDITIONS);
    assert_golden("window.bin", &encoded);
    assert_golden("window-segment.bin", &encode_segment(&segment(7)).unwrap().concat());
    assert!(encoded.len() < 1000, "{} bytes: bodies are not in it", encoded.len());
    let mut window = Window::after(WindowLimits { listed: 7 }, renditions.len(), heads);
    assert_eq!(window.wanted().collect::<Vec<_>>(), [8, 7, 6, 5, 4, 3]);
    let file = |id| MediaFile { id, rendition: Rendition::Main, kind: FileKind::Segment(7) };
    assert_eq!(window.find(&file(0xdef), 0), FileLookup::Away);
    for wanted in snapshot().segments {
        let response = encode_segment(&wanted).unwrap().concat();
        let fetched = decode_segment(response.into(), renditions.len()).unwrap();
        assert_eq!(fetched, wanted);
        window.fill(fetched);
    }
    assert_eq!(window.wanted().next(), None);
    assert_eq!(window.snapshot(), snapshot());
    assert!(matches!(window.find(&file(0xdef), 0), FileLookup::Here(pieces) if pieces.len() == 2));
}

#[test]
fn segment_dates_are_backward_compatible() {
    let mut dated = snapshot();
    for (n, segment) in (0..).zip(&mut dated.segments) {
        segment.mark.zero = Zero::new(WallClock::from_unix_micros(1_764_000_000_000_000 + n));
    }
    let encoded = encode_window(&RENDITIONS, &dated);
    assert_golden("window-dated.bin", &encoded);
    assert_eq!(decode_window(&encoded).unwrap().1.segments[5].mark, dated.segments[5].mark);
    let bare = encode_window(&RENDITIONS, &snapshot());
    assert_eq!(encoded[..bare.len()], bare, "dates only extend the message");
    let response = encode_segment(&dated.segments[2]).unwrap().concat();
    assert_eq!(decode_segment(response.into(), RENDITIONS.len()).unwrap(), dated.segments[2]);
}

#[test]
fn unfetched_segment_is_not_encoded() {
    let mut segment = segment(3);
    segment.parts[1].bodies[0] = PartBody::Away(100);
    assert_eq!(encode_segment(&segment), None);
}

#[test]
fn hls_requests_match_golden_bytes() {
    let path = PathName::new("cam/front").unwrap();
    let file = MediaFile { id: 5, rendition: Rendition::Audio(0), kind: FileKind::Part(9) };
    let variant = variant_number(Variant::Mpegts);
    let requests = [
        HlsRequest::Window(WindowRequest { path: path.clone(), variant, begin: true }),
        HlsRequest::Segment(SegmentRequest { path: path.clone(), variant, number: 9 }),
        file_request(path.clone(), &file),
        HlsRequest::EndedWindow((WindowRequest { path: path.clone(), variant, begin: false }, "main".to_owned())),
        HlsRequest::SkipTo((path, 9)),
    ];
    for (n, request) in requests.into_iter().enumerate() {
        assert_golden(&format!("window-ask-{}-{n}.bin", request.kind()), &request.encode());
        let frame = WireFrame::read(request.encode().into(), 1 << 20).unwrap();
        assert_eq!(HlsRequest::decode(&frame), Ok(Some(request)));
    }
}

#[test]
fn invalid_windows_and_segments_are_rejected() {
    let refused = |change: fn(&mut WindowSnapshot)| {
        let mut window = snapshot();
        change(&mut window);
        assert_eq!(decode_window(&encode_window(&RENDITIONS, &window)), None);
    };
    refused(|window| drop(window.segments.remove(2)));
    refused(|window| window.segments[0].start_micros = i64::MAX);
    refused(|window| window.segments[0].duration_micros = Some(-1));
    refused(|window| window.segments[0].mark.number = u64::MAX);
    refused(|window| (window.segments[0].mark.discontinuities, window.segments[0].mark.discontinuity) = (0, true));
    refused(|window| window.segments[1].parts[0].bodies.push(PartBody::Nothing));
    refused(|window| window.segments[1].inits.truncate(1));
    assert_eq!(decode_window(&encode_window(&[], &snapshot())), None);
    let response = Bytes::from(encode_segment(&segment(3)).unwrap().concat());
    assert_eq!(decode_segment(response.clone(), 3), None, "wrong number of renditions");
    for end in 0..response.len() {
        assert_eq!(decode_segment(response.slice(..end), 2), None);
    }
    assert_eq!(decode_segment([&response[..], b"x"].concat().into(), 2), None);
}
