use super::*;
use crate::probe::h264::H264Generator;
use crate::probe::rtp::{Packer, PacketBuf};

const FRAME_NS: u64 = 33_333_333;

/// Returns the packets of `count` units, sent one frame interval apart starting at 1 s.
fn units(count: u64) -> Vec<Vec<Vec<u8>>> {
    let (mut generator, mut packer, mut out) =
        (H264Generator::new(0, 1_000_000, 30, 30), Packer::new(96, 1, 0), PacketBuf::new(None));
    (0..count)
        .map(|seq| {
            out.clear();
            packer.video(generator.unit(1_000_000_000 + seq * FRAME_NS).nals(), (seq * 3_000) as u32, &mut out);
            out.packets().map(<[u8]>::to_vec).collect()
        })
        .collect()
}

fn measure(units: &[Vec<Vec<u8>>], latency_ns: u64) -> (ReaderStats, EndpointMeter) {
    let (mut stats, mut meter) = (ReaderStats::new(0, 1, 2, true), EndpointMeter::new(500_000_000));
    meter.measuring = true;
    for (at, unit) in units.iter().enumerate() {
        for packet in unit {
            stats.video_packet(packet, 1_000_000_000 + at as u64 * FRAME_NS + latency_ns, &mut meter);
        }
    }
    (stats, meter)
}

#[test]
fn clean_stream_has_no_faults() {
    let (stats, meter) = measure(&units(90), 4_000_000);
    assert_eq!((stats.units_lost(), stats.corrupt, stats.late, meter.units), (0, 0, 0, 90));
    assert_eq!(stats.first_frame_ns, Some(1_004_000_000));
    assert!(stats.behind_ns.unwrap().abs_diff(4_000_000) < 1_000);
    assert!(stats.gap_ns.abs_diff(FRAME_NS) < 2);
    assert!(meter.latency.max().abs_diff(4_000) < 8);
}

#[test]
fn counts_missing_and_incomplete_units() {
    let mut units = units(60);
    units[7].clear();
    units[9].remove(1);
    let (stats, meter) = measure(&units, 0);
    assert_eq!((stats.units.missing, stats.incomplete, meter.units, meter.lost), (1, 1, 58, 2));
    assert!(stats.video.missing > 2);
}

#[test]
fn duplicate_unit_counts_once() {
    let mut units = units(10);
    let mut copy = units[4].clone();
    for (index, packet) in copy.iter_mut().enumerate() {
        packet[2..4].copy_from_slice(&(9_000 + index as u16).to_be_bytes());
    }
    units.truncate(5);
    units.push(copy);
    let (stats, meter) = measure(&units, 0);
    assert_eq!((stats.units.duplicates, meter.units), (1, 5));
}

#[test]
fn detects_corrupt_payload() {
    let mut units = units(10);
    units[3][1][700] ^= 1;
    assert_eq!(measure(&units, 0).0.corrupt, 1);
}

#[test]
fn buffered_gop_delays_playback() {
    let units = units(90);
    let (mut stats, mut meter) = (ReaderStats::new(0, 1, 1_900_000_000, false), EndpointMeter::new(500_000_000));
    for (at, unit) in units.iter().enumerate() {
        let now = (1_000_000_000 + at as u64 * FRAME_NS).max(1_900_000_000);
        unit.iter().for_each(|packet| stats.video_packet(packet, now, &mut meter));
    }
    assert!(stats.behind_ns.unwrap().abs_diff(900_000_000) < 1_000_000);
    assert_eq!(stats.late, 0);
}

#[test]
fn audio_loss_uses_sequence_and_timestamp() {
    let (mut packer, mut out) = (Packer::new(97, 1, 0), PacketBuf::new(None));
    let (mut stats, meter) = (ReaderStats::new(0, 0, 0, false), EndpointMeter::new(1));
    for frame in 0..100u32 {
        out.clear();
        if frame == 50 {
            continue;
        }
        packer.audio(&aac::SILENCE, frame * aac::FRAME_SAMPLES, &mut out);
        if frame != 60 {
            out.packets().for_each(|packet| stats.audio_packet(packet, 4_000_000_000, &meter));
        }
    }
    assert_eq!((stats.audio_frames, stats.audio.missing, stats.audio_holes, stats.audio_lost()), (98, 1, 2, 2));
}

#[test]
fn reader_stats_stay_small() {
    assert!(size_of::<ReaderStats>() < 512, "{}", size_of::<ReaderStats>());
}

#[test]
fn records_video_and_audio_stalls() {
    let mut units = units(90);
    units.drain(30..60);
    let (mut stats, mut meter) = (ReaderStats::new(0, 1, 2, false), EndpointMeter::new(500_000_000));
    meter.measuring = true;
    let at = |index: usize| 1_000_000_000 + index as u64 * FRAME_NS;
    for (index, unit) in units.iter().enumerate() {
        let index = if index < 30 { index } else { index + 30 };
        unit.iter().for_each(|packet| stats.video_packet(packet, at(index), &mut meter));
    }
    let (mut packer, mut out) = (Packer::new(97, 1, 0), PacketBuf::new(None));
    for (frame, now_ns) in [(0, at(0)), (1, at(2)), (2, at(20))] {
        out.clear();
        packer.audio(&aac::SILENCE, frame * aac::FRAME_SAMPLES, &mut out);
        out.packets().for_each(|packet| stats.audio_packet(packet, now_ns, &meter));
    }
    stats.end_window(at(60));
    let stall = |is_audio, from: usize, to: usize| Stall { is_audio, from_ns: at(from), to_ns: at(to) };
    assert_eq!(stats.stalls, [stall(false, 29, 60), stall(true, 2, 20), stall(true, 20, 60)]);
}
