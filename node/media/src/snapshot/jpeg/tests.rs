//! Tests of the decoders with real, damaged and oversized keyframes. `testdata/generate` creates the files.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use aws_lc_rs::digest;
use weft_proto::bitstream::nal::unescape;
use weft_proto::media::{H264Config, H265Config, Payload, TrackId};

use super::*;

const H264: &[u8] = include_bytes!("testdata/high.h264");
const H265: &[u8] = include_bytes!("testdata/main.h265");
const H264_SLICES: &[u8] = include_bytes!("testdata/slices.h264");
const H265_SLICES: &[u8] = include_bytes!("testdata/slices.h265");

/// Decodes a unit with a single frame, which holds the start codes.
fn decode_bytes(is_h264: bool, stream: &[u8]) -> Result<DecodedFrame, SnapshotError> {
    let codec = if is_h264 { Codec::H264(H264Config::default()) } else { Codec::H265(H265Config::default()) };
    let (track, payload) = (TrackId(0), Payload::single(Bytes::copy_from_slice(stream)));
    let unit =
        Unit { track, pts: 0, dts: 0, captured: None, random_access: true, discardable: false, marker: false, payload };
    decode(&codec, &unit)
}

fn units(stream: &'static [u8]) -> Vec<Bytes> {
    split_annex_b(&Bytes::from_static(stream)).collect()
}

fn join(units: &[Bytes]) -> Vec<u8> {
    units.iter().flat_map(|unit| [&[0, 0, 1][..], unit].concat()).collect()
}

/// Exp-Golomb codes as a string of bits.
fn ue(numbers: &[usize]) -> String {
    numbers.iter().map(|number| format!("{}{:b}", "0".repeat((number + 1).ilog2() as usize), number + 1)).collect()
}

/// Packs a string of bits into a NAL unit, with emulation prevention.
fn pack(bits: &str) -> Bytes {
    let mut unit = Vec::new();
    for chunk in bits.as_bytes().chunks(8) {
        let byte = chunk.iter().fold(0, |byte, bit| byte << 1 | bit & 1) << (8 - chunk.len());
        if byte <= 3 && unit.ends_with(&[0, 0]) {
            unit.push(3);
        }
        unit.push(byte);
    }
    unit.into()
}

/// A Baseline SPS for a square frame of `side` pixels that is cropped to `shown`.
fn h264_sps(side: usize, shown: usize, references: usize) -> Bytes {
    let (size, crop) = (ue(&[side / 16 - 1; 2]), ue(&[0, (side - shown) / 2].repeat(2)));
    pack(&format!("{:032b}{}1{size}111{crop}01", 0x6742_003e, ue(&[0, 12, 2, references])))
}

/// The SPS of [`H265`] with another size.
fn h265_sps(side: usize, shown: usize) -> Bytes {
    let bits: String = unescape(&units(H265)[1]).iter().map(|byte| format!("{byte:08b}")).collect();
    let old = format!("{}1{}", ue(&[0, 1, 104, 64]), ue(&[0, 2, 0, 2]));
    assert!(bits.contains(&old));
    let new = format!("{}1{}", ue(&[0, 1, side, side]), ue(&[0, (side - shown) / 2].repeat(2)));
    pack(&bits.replacen(&old, &new, 1))
}

#[test]
fn samples_equal_those_of_ffmpeg() {
    let hashes = [(true, H264), (false, H265)].map(|(is_h264, stream)| {
        let samples = decode_bytes(is_h264, stream).unwrap().planes.map(|plane| plane.samples).concat();
        let hash: String =
            digest::digest(&digest::SHA256, &samples).as_ref().iter().map(|b| format!("{b:02x}")).collect();
        format!("SHA256={hash}")
    });
    assert_eq!(hashes.as_slice(), include_str!("testdata/decoded.sha256").lines().collect::<Vec<_>>());
}

#[test]
fn huge_frame_is_refused_even_if_cropped() {
    for (side, shown) in [(16384, 16384), (4112, 4112), (4112, 64)] {
        let refusal = SnapshotError::TooLarge(side, side);
        assert_eq!(decode_bytes(true, &join(&[h264_sps(side, shown, 1)])).unwrap_err(), refusal);
        assert_eq!(decode_bytes(false, &join(&[h265_sps(side, shown)])).unwrap_err(), refusal);
    }
    assert!(decode_bytes(true, &join(&[h264_sps(16384, 64, 1)])).unwrap_err().to_string().contains("too large"));
    assert_eq!(decode_bytes(false, &join(&[h265_sps(16384, 64)])).unwrap_err(), SnapshotError::TooLarge(16384, 16384));
}

#[test]
fn later_parameter_set_is_checked() {
    let mut all = units(H264);
    all.insert(2, h264_sps(6000, 64, 1));
    assert_eq!(decode_bytes(true, &join(&all)).unwrap_err(), SnapshotError::TooLarge(6000, 6000));
}

#[test]
fn references_are_never_allocated() {
    let slice = |slice_type| pack(&format!("01100001{}{}", ue(&[0, slice_type, 0]), "1".repeat(32)));
    let refusal = |slice| decode_bytes(true, &join(&[h264_sps(1024, 1024, 60_000), units(H264)[1].clone(), slice]));
    assert_eq!(refusal(slice(7)).unwrap_err(), SnapshotError::undecodable("it needs too many reference frames"));
    assert_eq!(refusal(slice(5)).unwrap_err(), not_intra());

    // An I slice of a CRA picture, whose own reference picture set has one picture in use.
    let header = format!("{:016b}10{}{:08b}0{}1", 0x2a01, ue(&[0, 2]), 9, ue(&[1, 0, 0]));
    let mut all = units(H265)[..3].to_vec();
    all.push(pack(&format!("{header}0001111{}", "1".repeat(32))));
    assert_eq!(decode_bytes(false, &join(&all)).unwrap_err(), not_intra());
}

#[test]
fn frame_with_a_missing_slice_is_refused() {
    for (is_h264, stream) in [(true, H264_SLICES), (false, H265_SLICES)] {
        let all = units(stream);
        assert!(decode_bytes(is_h264, stream).is_ok());
        // The last four units are the slices.
        for missing in all.len() - 4..all.len() {
            let rest = [&all[..missing], &all[missing + 1..]].concat();
            assert_eq!(decode_bytes(is_h264, &join(&rest)).err(), Some(incomplete()), "{is_h264}: {missing}");
        }
    }
}

#[test]
fn bytes_after_a_main_pps_are_ignored() {
    let wanted = decode_bytes(true, H264_SLICES).unwrap().planes;
    for extra in [&[0x80][..], &[0xff, 0xff], &[0, 1], &[0x12, 0x34, 0x56, 0x78]] {
        let mut all = units(H264_SLICES);
        all[1] = [&all[1], extra].concat().into();
        assert_eq!(decode_bytes(true, &join(&all)).unwrap().planes, wanted, "{extra:?}");
    }
}

#[test]
fn only_first_frame_is_decoded() {
    for (is_h264, stream, garbage) in
        [(true, H264, [0, 0, 1, 0x65, 0x80, 0x80]), (false, H265, [0, 0, 1, 0x26, 1, 0x80])]
    {
        let first = decode_bytes(is_h264, &[stream, &garbage].concat()).unwrap();
        assert_eq!(first.planes, decode_bytes(is_h264, stream).unwrap().planes);
    }
}

#[test]
fn damage_gives_an_image_or_an_error() {
    for (is_h264, stream) in [(true, H264), (false, H265)] {
        let outcomes = (0..300).map(|round: u32| {
            let (mut damaged, mut hasher) = (stream.to_vec(), DefaultHasher::new());
            round.hash(&mut hasher);
            // Half of the changes hit the parameter sets.
            let (random, span) = (hasher.finish() as usize, if round.is_multiple_of(2) { 100 } else { stream.len() });
            damaged[(random >> 8) % span] = random as u8;
            catch_panic(|| decode_bytes(is_h264, &damaged)).map(|frame| encode::encode(&frame, [64, 64]).unwrap())
        });
        let (images, errors): (Vec<_>, Vec<_>) = outcomes.partition(Result::is_ok);
        assert!(!images.is_empty() && !errors.is_empty());
        assert!(images.iter().flatten().all(|image| image.starts_with(&[0xff, 0xd8])));
    }
}
