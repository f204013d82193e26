use super::*;
use crate::media::marks::{PartMark, SegmentMark};
use crate::media::{Codec, H264Config, OpusConfig, Payload, Track};
use crate::time::ClockRate;
use crate::wire::tests::assert_golden;

fn tracks() -> Tracks {
    let video = Track { codec: Codec::H264(H264Config::default()), clock_rate: ClockRate::VIDEO };
    let opus = Codec::Opus(OpusConfig { channels: 2 });
    Tracks::new(vec![video, Track { codec: opus, clock_rate: ClockRate::new(48_000).unwrap() }]).unwrap()
}

fn unit(dts: i64, frames: &[&'static [u8]]) -> Unit {
    Unit {
        track: TrackId(0),
        pts: dts + 7200,
        dts,
        captured: Some(WallClock::from_unix_micros(1_764_000_000_000_000 + dts)),
        random_access: dts == 0,
        discardable: dts != 0,
        marker: false,
        payload: Payload::from_frames(frames.iter().map(|frame| Bytes::from_static(frame))),
    }
}

fn marks() -> Marks {
    let segment = SegmentMark {
        number: 7,
        discontinuities: 1,
        discontinuity: true,
        independent: true,
        target_seconds: 2,
        ..SegmentMark::default()
    };
    Marks { segment: Some(segment), part: Some(PartMark { number: 70, index: 0, independent: true }) }
}

fn dated() -> Marks {
    let zero = Zero::new(WallClock::from_unix_micros(1_764_000_000_123_456));
    let marks = marks();
    Marks { segment: marks.segment.map(|segment| SegmentMark { zero, ..segment }), ..marks }
}

const HEAD: GroupHead =
    GroupHead { subscription: 4, epoch: Epoch(1_700_000_000_000_042), publication: 2, group: 300, track: 0 };

fn written() -> (Vec<u8>, Vec<ReceivedUnit>) {
    let (list, mut writer) = (tracks(), UnitWriter::new(HEAD.group));
    let first = unit(0, &[b"sps", b"a picture"]);
    let second = unit(3600, &[b"another picture"]);
    let mut bytes = HEAD.encode().to_vec();
    let mut add = |head: Bytes, unit: &Unit| {
        bytes.extend_from_slice(&head);
        unit.payload.frames().for_each(|frame| bytes.extend_from_slice(&frame.to_bytes()));
    };
    let placed = |seq, marks, group_start, missed| UnitMeta { seq, marks, group_start, missed, ..UnitMeta::default() };
    add(writer.write(placed(300, Some(marks()), true, false), &first, &list, []), &first);
    add(writer.write(placed(303, None, false, true), &second, &list, [(TrackId(1), 302)]), &second);
    let whole = |placed: UnitMeta, unit, after| {
        let UnitMeta { seq, marks, date, group_start, missed, omitted_bytes } = placed;
        ReceivedUnit { seq, unit, marks, date, group_start, missed, omitted_bytes, tracks: list.clone(), after }
    };
    let units = vec![
        whole(placed(300, Some(marks()), true, false), first, vec![]),
        whole(placed(303, None, false, true), second, vec![(TrackId(1), 302)]),
    ];
    (bytes, units)
}

fn read(bytes: &[u8], step: usize) -> Result<Vec<ReceivedUnit>, GroupError> {
    let mut reader = GroupReader::new();
    let mut units = Vec::new();
    for chunk in bytes.chunks(step) {
        reader.push(Bytes::copy_from_slice(chunk));
        while let Some(unit) = reader.next()? {
            units.push(unit);
        }
    }
    Ok(units)
}

fn joined(units: Vec<ReceivedUnit>) -> Vec<(ReceivedUnit, Vec<Bytes>)> {
    units
        .into_iter()
        .map(|mut unit| {
            let frames = unit.unit.payload.frames().map(|frame| frame.to_bytes()).collect();
            unit.unit.payload = Payload::default();
            (unit, frames)
        })
        .collect()
}

#[test]
fn units_round_trip_in_any_chunking() {
    let (bytes, units) = written();
    for step in [1, 2, 7, 100, bytes.len()] {
        assert_eq!(joined(read(&bytes, step).unwrap()), joined(units.clone()), "in pieces of {step}");
    }
}

#[test]
fn segment_date_is_backward_compatible() {
    let write = |marks| {
        let placed = UnitMeta { seq: 300, marks: Some(marks), group_start: true, ..UnitMeta::default() };
        UnitWriter::new(HEAD.group).write(placed, &unit(0, &[b"x"]), &tracks(), [])
    };
    let (bare, with_date) = (write(marks()), write(dated()));
    assert_eq!(bare[1..], with_date[1..bare.len()], "the header itself is unchanged");
    assert_golden("unit-dated.bin", &with_date);
    let bytes = [&HEAD.encode()[..], &with_date, b"x"].concat();
    assert_eq!(read(&bytes, 7).unwrap()[0].marks, Some(dated()));
}

#[test]
fn equal_tracks_reuse_the_list() {
    let (bytes, _) = written();
    let known = tracks();
    let mut reader = GroupReader::new();
    reader.push(bytes.into());
    assert_eq!(reader.head(), Ok(Some(HEAD)));
    reader.expect(&known);
    assert!(reader.next().unwrap().unwrap().tracks.is_same_list(&known));
    assert!(reader.next().unwrap().unwrap().tracks.is_same_list(&known));
    assert_eq!(reader.next(), Ok(None));
    assert!(reader.is_between_units());
}

#[test]
fn unit_header_stays_small() {
    let (list, mut writer) = (tracks(), UnitWriter::new(HEAD.group));
    writer.write(UnitMeta { seq: 300, group_start: true, ..UnitMeta::default() }, &unit(0, &[b"x"]), &list, []);
    let head =
        writer.write(UnitMeta { seq: 303, ..UnitMeta::default() }, &unit(3600, &[b"x"]), &list, [(TrackId(1), 302)]);
    assert!(head.len() <= 32, "{} bytes", head.len());
}

#[test]
fn invalid_headers_are_rejected() {
    let decode = |head: UnitHead| {
        let mut bytes = HEAD.encode().to_vec();
        bytes.extend_from_slice(&with_length(&to_bytes(&head)));
        read(&bytes, bytes.len())
    };
    let tracks = Some(encode_tracks(&tracks()));
    let valid = UnitHead { tracks, ..UnitHead::default() };
    assert_eq!(decode(valid.clone()).map(|units| units.len()), Ok(1));
    let frames = |frames| UnitHead { frames, ..valid.clone() };
    assert_eq!(decode(frames(vec![UNIT_BYTES_MAX as u32 + 1])), Err(GroupError::TooLarge));
    assert_eq!(decode(frames(vec![1; UNIT_FRAMES_MAX + 1])), Err(GroupError::TooLarge));
    assert_eq!(decode(frames(vec![0])), Err(GroupError::Range));
    assert_eq!(decode(UnitHead { seq_step: u64::MAX, ..valid.clone() }), Err(GroupError::Range));
    assert_eq!(decode(UnitHead { dts_step: i64::MIN, ..valid.clone() }), Err(GroupError::Range));
    assert_eq!(decode(UnitHead { shift: -1, ..valid.clone() }), Err(GroupError::Range));
    assert_eq!(decode(UnitHead { after: vec![(32, 1)], ..valid.clone() }), Err(GroupError::Range));
    assert_eq!(decode(UnitHead { after: vec![(1, 301)], ..valid.clone() }), Err(GroupError::Range));
    assert_eq!(decode(UnitHead { tracks: None, ..valid }), Err(GroupError::Range));
    assert_eq!(read(&[255, 255, 255, 255, 255], 5), Err(GroupError::TooLarge));
    assert_eq!(read(&[3, 251, 1, 1, 1], 5), Err(GroupError::Head));
}

#[test]
fn date_is_sent_where_it_changes() {
    let date = |micros, state| Some(UnitDate { zero: WallClock::from_unix_micros(micros), state });
    let dates = [date(7, DateState::FirstBurst), date(5, DateState::Firm), date(5, DateState::Firm)];
    let segment = marks().segment.map(|segment| SegmentMark {
        zero: Zero::new(WallClock::from_unix_micros(9)),
        publisher: PublisherTag(NonZeroU64::new(1)),
        ..segment
    });
    let (mut writer, list) = (UnitWriter::new(300), tracks());
    let heads = [0, 1, 2].map(|at| {
        let marks = (at == 0).then_some(Marks { segment, part: None });
        let placed = UnitMeta { seq: 300 + at as u64, marks, date: dates[at], ..UnitMeta::default() };
        [&writer.write(placed, &unit(0, &[b"x"]), &list, [])[..], b"x"].concat()
    });
    assert!(heads[2].len() < heads[1].len());
    let units = read(&[HEAD.encode().to_vec(), heads.concat()].concat(), 1).unwrap();
    assert_eq!(Vec::from_iter(units.iter().map(|unit| unit.date)), dates);
    assert_eq!(units[0].marks.unwrap().segment, segment);
}
