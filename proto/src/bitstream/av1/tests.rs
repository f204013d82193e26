//! Tests with sequence headers and records from real encoders.

use proptest::prelude::*;

use super::*;
use crate::bitstream::testdata::*;

#[test]
fn parses_libaom_sequence_header() {
    let header = SequenceHeader::parse(&hex(AV1_SEQUENCE_HEADER)).unwrap();
    assert_eq!((header.profile, header.level_idx, header.tier), (0, 1, 0));
    assert_eq!((header.width, header.height, header.bit_depth), (640, 360, 8));
}

#[test]
fn golden_record_round_trips() {
    let golden = hex(AV1C);
    let config = parse_av1c(&golden).unwrap();
    assert_eq!(config.sequence_header, hex(AV1_SEQUENCE_HEADER));
    assert_eq!(build_av1c(&config).unwrap(), golden);
}

#[test]
fn temporal_unit_splits_into_obus() {
    // A delimiter, a sequence header and a final frame without a size field.
    let stream = hex(&format!("12000a0b{}3010aa", &AV1_SEQUENCE_HEADER[2..]));
    let obus: Vec<Obu> = split_obus(&stream).map(Result::unwrap).collect();
    let types: Vec<u8> = obus.iter().map(|obu| obu_type(obu.header[0])).collect();
    assert_eq!(types, [obu::TEMPORAL_DELIMITER, obu::SEQUENCE_HEADER, obu::FRAME]);
    assert!(obus.iter().all(|obu| !has_size(obu.header[0])));
    assert_eq!(obus[2].body, &[0x10, 0xaa][..]);
}

#[test]
fn oversized_obu_is_an_error() {
    let split: Vec<_> = split_obus(&Bytes::from_static(&[0x32, 0x7f, 1])).collect();
    assert_eq!(split, [Err(BitstreamError::Ended)]);
}

#[test]
fn detects_shown_keyframes() {
    assert!(is_shown_keyframe(&[0x30, 0x10], false));
    assert!(!is_shown_keyframe(&[0x30, 0x30], false), "an inter frame");
    assert!(!is_shown_keyframe(&[0x30, 0x00], false), "a keyframe that is shown later");
    assert!(!is_shown_keyframe(&[0x30, 0x90], false), "a frame shown again");
    assert!(is_shown_keyframe(&[0x34, 0x20, 0x10], false), "after an extension header");
    assert!(!is_shown_keyframe(&[0x34, 0x20], false));
}

proptest! {
    #[test]
    fn leb128_round_trips(value: u32) {
        let mut out = [0; 5];
        let bytes = write_leb128(value, &mut out);
        prop_assert_eq!(read_leb128(bytes), Some((value, bytes.len())));
    }

    #[test]
    fn arbitrary_headers_do_not_panic(bytes in prop::collection::vec(any::<u8>(), 0..30)) {
        let _ = SequenceHeader::parse(&bytes);
        let _ = parse_av1c(&bytes.into());
    }
}
