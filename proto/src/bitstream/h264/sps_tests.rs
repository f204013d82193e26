//! Tests with parameter sets from real encoders and devices.

use proptest::prelude::*;

use super::*;
use crate::bitstream::testdata::*;

fn sps(text: &str) -> Sps {
    Sps::parse(&hex(text)).unwrap()
}

#[test]
fn high_profile_with_pyramid() {
    let sps = sps(H264_SPS_HIGH);
    assert_eq!((sps.profile_idc, sps.level_idc, sps.width, sps.height), (100, 30, 640, 360));
    assert_eq!((sps.frame_rate, sps.reorder_frames), (FrameRate::new(50, 2), Some(2)));
}

#[test]
fn dynamic_range_follows_transfer_function() {
    assert_eq!(sps(H264_SPS_HLG).range, DynamicRange::Hlg);
    assert_eq!(sps(H264_SPS_HIGH).range, DynamicRange::Standard);
}

#[test]
fn baseline_crops_and_never_reorders() {
    let sps = sps(H264_SPS_BASELINE);
    assert_eq!((sps.width, sps.height, sps.reorder_frames), (1920, 1080, Some(0)));
}

#[test]
fn full_chroma_crops_by_the_pixel() {
    let sps = sps(H264_SPS_444);
    assert_eq!((sps.width, sps.height, sps.chroma_format), (642, 362, 3));
}

#[test]
fn reorder_depth_unknown_without_vui() {
    let sps = sps(H264_SPS_NO_VUI);
    assert_eq!((sps.width, sps.height, sps.frame_rate, sps.reorder_frames), (1920, 1080, None, None));
}

#[test]
fn truncated_vui_is_partly_read() {
    let whole = hex(H264_SPS_HIGH);
    let cut = Sps::parse(&whole[..whole.len() - 3]).unwrap();
    assert_eq!((cut.width, cut.frame_rate, cut.reorder_frames), (640, FrameRate::new(50, 2), None));
}

#[test]
fn trailing_zeros_are_ignored() {
    let mut padded = hex(H264_SPS_HIGH).to_vec();
    padded.extend([0, 0, 0]);
    assert_eq!(Sps::parse(&padded), Ok(sps(H264_SPS_HIGH)));
}

proptest! {
    #[test]
    fn corrupted_sps_does_not_panic(flips in prop::collection::vec((0usize..26, any::<u8>()), 1..6)) {
        let mut bytes = hex(H264_SPS_HIGH).to_vec();
        flips.iter().for_each(|(at, value)| bytes[*at] = *value);
        let _ = Sps::parse(&bytes);
    }
}
