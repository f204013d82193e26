use super::super::tests::{UnpackerFixture, video};
use super::super::{UnpackReason, Unpacker};
use crate::media::{Codec, H264Config};
use crate::rtp::golden::GoldenCapture;

const SPS: &[u8] = &[0x67, 1, 2];
const PPS: &[u8] = &[0x68, 3];
const FIRST: &[u8] = &[0x65, 0x88, 4];
const SECOND: &[u8] = &[0x65, 0x40, 5];

fn unpacker() -> Unpacker {
    video(&Codec::H264(H264Config::default()))
}

fn feed() -> UnpackerFixture {
    UnpackerFixture::new(unpacker())
}

/// Builds `(ticks, frames)` in the form that [`UnpackerFixture::take`] returns.
fn unit(ticks: i64, frames: &[&[u8]]) -> (i64, Vec<Vec<u8>>) {
    (ticks, frames.iter().map(|frame| frame.to_vec()).collect())
}

#[test]
fn captures_match_source_frames() {
    for text in [
        include_str!("../testdata/h264_ffmpeg.hex"),
        include_str!("../testdata/h264_slices_ffmpeg.hex"),
        include_str!("../testdata/h264_gstreamer.hex"),
        include_str!("../testdata/h264_aggregate_gstreamer.hex"),
    ] {
        GoldenCapture::parse(text).check(&mut unpacker());
        GoldenCapture::parse(text).check_each_loss(unpacker, |nal| nal[0] & 0x1f > 5);
    }
}

#[test]
fn timestamp_ends_unit_without_marker() {
    for text in [include_str!("../testdata/h264_ffmpeg.hex"), include_str!("../testdata/h264_slices_ffmpeg.hex")] {
        let mut golden = GoldenCapture::parse(text);
        golden.packets.iter_mut().for_each(|packet| packet.marker = false);
        let mut last = golden.packets.last().unwrap().clone();
        (last.sequence, last.timestamp) = (last.sequence.wrapping_add(1), last.timestamp.wrapping_add(3600));
        golden.packets.push(last);
        golden.check(&mut unpacker());
    }
}

#[test]
fn marked_parameter_sets_join_frame() {
    let mut feed = feed().with_trusted_marker(FIRST);
    feed.push(1, 0, true, SPS);
    feed.push(2, 0, true, PPS);
    feed.push(3, 0, true, FIRST);
    assert_eq!(feed.take(), [unit(0, &[SPS, PPS, FIRST])]);
    feed.push(4, 90, true, SPS);
    feed.push(5, 180, true, FIRST);
    assert_eq!(feed.take(), [unit(90, &[SPS]), unit(180, &[FIRST])], "a different timestamp separates them");
}

#[test]
fn adapts_to_marker_on_every_slice() {
    let mut feed = feed();
    for (sequence, ticks) in [(1, 0), (3, 90), (5, 180)] {
        feed.push(sequence, ticks, true, FIRST);
        feed.push(sequence + 1, ticks, true, SECOND);
    }
    feed.push(7, 270, true, FIRST);
    assert_eq!(feed.take(), [0, 90, 180].map(|ticks| unit(ticks, &[FIRST, SECOND])));
    assert_eq!((feed.unpacker.take_dropped(), feed.errors.len()), (0, 0));
}

#[test]
fn only_first_marker_delays_its_unit() {
    let mut feed = feed();
    feed.push(1, 0, true, FIRST);
    assert_eq!(feed.take(), []);
    feed.push(2, 90, true, FIRST);
    assert_eq!(feed.take(), [unit(0, &[FIRST]), unit(90, &[FIRST])]);
}

#[test]
fn first_frame_with_a_lost_marked_slice_is_dropped() {
    let mut feed = feed();
    feed.push(1, 0, true, FIRST);
    feed.push(3, 0, true, SECOND);
    feed.push(4, 90, false, FIRST);
    assert_eq!((feed.take(), feed.unpacker.take_dropped()), (vec![], 1));
}

#[test]
fn loss_drops_only_affected_unit() {
    let mut feed = feed();
    feed.push(1, 0, false, FIRST);
    feed.push(3, 0, true, SECOND);
    feed.push(4, 90, true, FIRST);
    feed.push(9, 180, false, FIRST);
    feed.push(10, 180, true, SECOND);
    assert_eq!(feed.take(), [unit(90, &[FIRST]), unit(180, &[FIRST, SECOND])]);
    assert_eq!(feed.unpacker.take_dropped(), 1);
    feed.push(12, 270, true, SECOND);
    assert_eq!((feed.take(), feed.unpacker.take_dropped()), (vec![], 1), "its first slice is missing");
    feed.push(13, 360, false, FIRST);
    feed.push(15, 450, true, FIRST);
    assert_eq!((feed.take(), feed.unpacker.take_dropped()), (vec![unit(450, &[FIRST])], 1), "its marker is missing");
}

#[test]
fn joining_mid_frame_skips_that_frame() {
    let mut feed = feed();
    feed.push(1, 0, false, &[0x7c, 0x05, 1]);
    feed.push(2, 0, true, &[0x7c, 0x45, 2]);
    feed.push(3, 90, true, FIRST);
    assert_eq!((feed.take(), feed.errors.len()), (vec![unit(90, &[FIRST])], 0));
}

#[test]
fn first_slice_required_only_after_loss() {
    let mut feed = feed();
    feed.push(1, 0, true, SECOND);
    feed.push(2, 90, true, SECOND);
    assert_eq!((feed.take(), feed.unpacker.take_dropped()), (vec![unit(0, &[SECOND]), unit(90, &[SECOND])], 0));
    feed.push(4, 180, true, SECOND);
    feed.push(5, 270, true, SECOND);
    assert_eq!((feed.take(), feed.unpacker.take_dropped()), (vec![unit(270, &[SECOND])], 1));
}

#[test]
fn fragmented_nal_header_is_rebuilt() {
    let mut feed = feed();
    feed.push(1, 0, false, &[0x7c, 0x85, 0x88, 1]);
    feed.push(2, 0, false, &[0x7c, 0x05]);
    feed.push(3, 0, true, &[0x7c, 0x45, 2]);
    feed.push(4, 90, true, &[0x7d, 0xc5, 9, 9, 0x88, 3]);
    assert_eq!(feed.take(), [unit(0, &[&[0x65, 0x88, 1, 2]]), unit(90, &[&[0x65, 0x88, 3]])], "FU-A, FU-B");
}

#[test]
fn annex_b_parameter_sets_are_split() {
    let start: &[u8] = &[0, 0, 0, 1];
    let stream = [start, SPS, &start[1..], PPS].concat();
    let mut feed = feed();
    feed.push(1, 0, false, &[&[0x1c, 0x80][..], &stream[1..5]].concat());
    feed.push(2, 0, false, &[&[0x1c, 0x40][..], &stream[5..]].concat());
    feed.push(3, 0, true, FIRST);
    let behind = [SPS, start, PPS, start, FIRST].concat();
    feed.push(4, 90, true, &behind);
    feed.push(5, 180, false, &[&[0x7c, 0x87][..], &behind[1..6]].concat());
    feed.push(6, 180, true, &[&[0x7c, 0x07][..], &behind[6..]].concat());
    let whole = |ticks| unit(ticks, &[SPS, PPS, FIRST]);
    assert_eq!((feed.take(), feed.errors.len()), (vec![whole(0), whole(90), whole(180)], 0));
    feed.push(7, 270, false, &[&[0x1c, 0x80][..], &stream[1..5]].concat());
    feed.push(9, 270, true, FIRST);
    assert_eq!(feed.take(), [unit(270, &[FIRST])], "an incomplete parameter set is discarded");
}

#[test]
fn missing_end_flag_is_tolerated() {
    let mut feed = feed();
    feed.push(1, 0, false, &[0x7c, 0x85, 0x88, 1]);
    feed.push(2, 0, false, &[0x7c, 0x05, 2]);
    feed.push(3, 0, true, SECOND);
    feed.push(4, 90, false, &[0x7c, 0x85, 0x88, 1]);
    feed.push(5, 90, true, &[0x7c, 0x05, 2]);
    let fragmented: &[u8] = &[0x65, 0x88, 1, 2];
    assert_eq!(feed.take(), [unit(0, &[fragmented, SECOND]), unit(90, &[fragmented])]);
    feed.push(6, 180, false, &[0x7c, 0x85, 0x88, 1]);
    feed.push(7, 270, true, FIRST);
    assert_eq!(feed.take(), [unit(270, &[FIRST])], "dropped without an end flag or marker");
    assert_eq!(feed.unpacker.take_dropped(), 1);
}

#[test]
fn fragment_without_start_is_rejected() {
    let mut feed = feed();
    feed.push(1, 0, true, FIRST);
    feed.push(2, 90, false, &[0x7c, 0x05, 1]);
    feed.push(3, 90, true, &[0x7c, 0x45, 2]);
    feed.push(4, 180, true, FIRST);
    assert_eq!(feed.take(), [unit(0, &[FIRST]), unit(180, &[FIRST])]);
    assert_eq!(feed.errors, [UnpackReason::FragmentWithoutStart]);
}

#[test]
fn aggregate_with_trailing_zeros_is_accepted() {
    for zeros in 0..5 {
        let mut feed = feed().with_trusted_marker(FIRST);
        let stap = [&[0x78, 0, 3][..], SPS, &[0, 2], PPS, &[0, 3], FIRST, &[0; 4][..zeros]].concat();
        feed.push(1, 0, true, &stap);
        assert_eq!((feed.take(), feed.errors.len()), (vec![unit(0, &[SPS, PPS, FIRST])], 0));
    }
    let mut feed = feed().with_trusted_marker(FIRST);
    feed.push(1, 0, true, &[&[0x79, 9, 9, 0, 3][..], FIRST].concat());
    assert_eq!(feed.take(), [unit(0, &[FIRST])], "STAP-B");
}

#[test]
fn invalid_packet_drops_its_unit() {
    let mut feed = feed();
    let bad: [&[u8]; 6] = [&[0x78, 0, 9, 1], &[0x79, 0], &[0x7c], &[0x7c, 0x85], &[0x7a, 1, 2], &[0x7c, 0x80 | 24, 1]];
    for (n, payload) in (1..).zip(bad) {
        feed.push(n, i64::from(n), true, payload);
    }
    let early = [UnpackReason::Truncated; 4];
    assert_eq!(feed.errors, [&early[..], &[26, 24].map(UnpackReason::Unsupported)].concat());
    assert_eq!((feed.take().len(), feed.unpacker.take_dropped()), (0, 6));
    feed.push(7, 7, true, &[&[0x78, 0, 2, 0x78, 1, 0, 1, 31, 0, 3][..], FIRST].concat());
    assert_eq!(feed.take(), [unit(7, &[FIRST])], "reserved types in an aggregate are ignored");
}

#[test]
fn annex_b_payload_is_accepted() {
    let mut feed = feed().with_trusted_marker(FIRST);
    let start: &[u8] = &[0, 0, 0, 1];
    feed.push(1, 0, true, &[start, SPS, start, PPS, &start[1..], FIRST].concat());
    assert_eq!(feed.take(), [unit(0, &[SPS, PPS, FIRST])]);
}

#[test]
fn empty_packets_are_ignored() {
    let mut feed = feed();
    feed.push(1, 0, true, FIRST);
    feed.push(2, 0, false, b"");
    feed.push(4, 90, true, FIRST);
    assert_eq!((feed.take().len(), feed.unpacker.take_dropped()), (2, 0));
}
