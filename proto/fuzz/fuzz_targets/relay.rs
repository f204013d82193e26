//! Parses arbitrary relayed media. The result must not depend on chunking, and parsed units must be encodable.
#![no_main]

use bytes::Bytes;
use libfuzzer_sys::fuzz_target;
use weft_proto::limits::{UNIT_BYTES_MAX, UNIT_FRAMES_MAX};
use weft_proto::wire::relay::{
    GroupError, GroupReader, ReceivedUnit, UnitMeta, UnitWriter, decode_payloads, decode_tail, decode_tracks,
    encode_tracks,
};

fuzz_target!(|input: (u8, Vec<u8>)| {
    let (step, bytes) = input;
    assert!(decode_payloads(&bytes).iter().flatten().all(|(_, payload)| payload.frames().len() <= UNIT_FRAMES_MAX));
    assert!(decode_tail(&bytes, None).iter().flatten().all(|(head, it)| head.track == it.unit.track.0));
    let whole = read(&bytes, bytes.len().max(1));
    let cut = read(&bytes, usize::from(step).max(1));
    match (&whole, &cut) {
        (Ok(whole), Ok(cut)) => assert_eq!(joined(whole), joined(cut)),
        (whole, cut) => assert_eq!(whole.as_ref().err(), cut.as_ref().err()),
    }
    for relayed in whole.iter().flatten() {
        assert!(relayed.unit.payload.len() <= UNIT_BYTES_MAX && relayed.unit.payload.frames().len() <= UNIT_FRAMES_MAX);
        let ReceivedUnit { seq, unit, marks, date, group_start, missed, omitted_bytes, tracks, after } = relayed;
        let placed = UnitMeta {
            seq: *seq,
            marks: *marks,
            date: *date,
            group_start: *group_start,
            missed: *missed,
            omitted_bytes: *omitted_bytes,
        };
        UnitWriter::new(0).write(placed, unit, tracks, after.iter().copied());
        assert_eq!(decode_tracks(&encode_tracks(tracks)).as_ref(), Some(tracks));
    }
});

fn read(bytes: &[u8], step: usize) -> Result<Vec<ReceivedUnit>, GroupError> {
    let (mut reader, mut units) = (GroupReader::new(), Vec::new());
    for chunk in bytes.chunks(step) {
        reader.push(Bytes::copy_from_slice(chunk));
        while let Some(unit) = reader.next()? {
            units.push(unit);
        }
    }
    Ok(units)
}

/// Flattens each frame, because slice boundaries depend on how the input was chunked.
fn joined(units: &[ReceivedUnit]) -> Vec<(u64, i64, i64, Vec<Bytes>)> {
    let frames = |unit: &ReceivedUnit| unit.unit.payload.frames().map(|frame| frame.to_bytes()).collect();
    units.iter().map(|unit| (unit.seq, unit.unit.pts, unit.unit.dts, frames(unit))).collect()
}
