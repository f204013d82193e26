//! A synthetic H.264 stream that any decoder accepts: a grey 1280x720 image in the constrained baseline profile.
//! Keyframes are IDR slices of Intra16x16 macroblocks without residual; other frames contain only skipped macroblocks.
//! Padding in the [`Stamp`]'s SEI makes up the target bitrate. Section numbers refer to ITU-T H.264.
//!
//! Keyframes end with one uncompressed macroblock that differs between publishers. The slices of a shared encoder all do,
//! which makes each of them unique.

use super::stamp::Stamp;

const WIDTH_MBS: u32 = 80;
const HEIGHT_MBS: u32 = 45;
const MBS: u32 = WIDTH_MBS * HEIGHT_MBS;
/// Typical size of a keyframe relative to other frames in real encoders.
const KEY_WEIGHT: f64 = 6.0;
/// `log2_max_frame_num`: frame numbers count modulo 256.
const FRAME_NUM_BITS: u32 = 8;
/// Samples of a macroblock in 4:2:0.
const MB_SAMPLES: usize = 384;

/// Generates the access units of one publisher.
#[derive(Debug)]
pub struct H264Generator {
    path: u16,
    next: u32,
    /// Position of the next unit within its group.
    place: u32,
    /// Number of groups started so far.
    groups: u32,
    group_len: u32,
    sps: Vec<u8>,
    pps: Vec<u8>,
    key_slices: [Vec<u8>; 2],
    slice: Vec<u8>,
    sei: Vec<u8>,
    key_pad: u32,
    other_pad: u32,
    /// The number of the encoder, if other connections get the same slices.
    shared_encoder: Option<u32>,
}

/// Identifies an encoder, and a frame if the encoder is shared.
#[derive(Clone, Copy, Debug)]
struct FrameMark {
    encoder: u32,
    seq: u32,
}

/// One access unit, as NAL units without start codes.
#[derive(Clone, Copy, Debug)]
pub struct Unit<'a> {
    /// The stamp carried in its SEI.
    pub stamp: Stamp,
    /// SPS, PPS, SEI and slice. The parameter sets are only sent with keyframes.
    nals: [&'a [u8]; 4],
}

impl<'a> Unit<'a> {
    /// The NAL units in decoding order.
    pub fn nals(&self) -> &[&'a [u8]] {
        if self.stamp.key { &self.nals } else { &self.nals[2..] }
    }
}

impl H264Generator {
    /// Creates a stream of `bitrate` bits per second (excluding packet headers) for publisher number `path`, with a
    /// keyframe every `group_len` frames.
    pub fn new(path: u16, bitrate: u64, fps: u32, group_len: u32) -> Self {
        let group_len = group_len.max(1);
        let group_bytes = bitrate as f64 / 8.0 * f64::from(group_len) / f64::from(fps);
        let other = group_bytes / (f64::from(group_len - 1) + KEY_WEIGHT);
        let (sps, pps) = (sps(fps, bitrate), pps());
        let mark = FrameMark { encoder: path.into(), seq: u32::MAX };
        let key_slices = [0, 1].map(|idr_pic_id| slice(true, 0, idr_pic_id, Some(mark)));
        let key_fixed = sps.len() + pps.len() + key_slices[0].len();
        let key_bytes = if group_len == 1 { group_bytes } else { other * KEY_WEIGHT };
        Self {
            path,
            next: 0,
            place: 0,
            groups: 0,
            group_len,
            key_pad: Stamp::pad_for((key_bytes as usize).saturating_sub(key_fixed)),
            other_pad: Stamp::pad_for((other as usize).saturating_sub(slice(false, 1, 0, None).len())),
            sps,
            pps,
            key_slices,
            slice: Vec::new(),
            sei: Vec::new(),
            shared_encoder: None,
        }
    }

    /// Makes each slice depend only on `encoder` and the sequence number, as if the encoder ran without its clients.
    /// Keyframes can then no longer be forced.
    #[must_use]
    pub const fn of_shared_encoder(mut self, encoder: u32) -> Self {
        self.shared_encoder = Some(encoder);
        self.other_pad = self.other_pad.saturating_sub(MB_SAMPLES as u32);
        self
    }

    /// Returns the SPS and PPS, for use in a session description.
    pub fn parameter_sets(&self) -> (&[u8], &[u8]) {
        (&self.sps, &self.pps)
    }

    /// Forces the next unit to be a keyframe, as an encoder does on a keyframe request.
    pub const fn begin_group(&mut self) {
        self.place = 0;
    }

    /// Sets the sequence number of the next unit.
    pub const fn skip_to(&mut self, seq: u32) {
        self.next = seq;
    }

    /// Generates the next unit, stamped with `sent_ns`.
    pub fn unit(&mut self, sent_ns: u64) -> Unit<'_> {
        let seq = self.next;
        // Encoders differ in the phase of their groups.
        let place = self.shared_encoder.map_or(self.place, |encoder| (seq + encoder % self.group_len) % self.group_len);
        self.next += 1;
        self.place = (place + 1) % self.group_len;
        let key = place == 0;
        let pad_len = if key { self.key_pad } else { self.other_pad };
        let stamp = Stamp { path: self.path, seq, key, sent_ns, pad_len };
        self.sei.clear();
        stamp.write_sei(&mut self.sei);
        let slice = if let Some(encoder) = self.shared_encoder {
            self.slice = slice(key, place, seq / self.group_len % 2, Some(FrameMark { encoder, seq }));
            &self.slice
        } else if key {
            // Two IDR pictures in a row must differ in idr_pic_id (section 7.4.3).
            self.groups += 1;
            &self.key_slices[(self.groups % 2) as usize]
        } else {
            self.slice = slice(false, place, 0, None);
            &self.slice
        };
        Unit { stamp, nals: [&self.sps, &self.pps, &self.sei, slice] }
    }
}

/// Builds a sequence parameter set whose VUI declares no frame reordering (sections 7.3.2.1.1 and E.1.1).
fn sps(fps: u32, bitrate: u64) -> Vec<u8> {
    let mut bits = BitWriter::default();
    bits.bits(66, 8); // baseline
    bits.bits(0b1100_0000, 8); // constrained
    bits.bits(level(fps, bitrate), 8);
    bits.ue(0);
    bits.ue(FRAME_NUM_BITS - 4);
    bits.ue(2); // output order is decoding order
    bits.ue(1); // one reference frame
    bits.bits(0, 1);
    bits.ue(WIDTH_MBS - 1);
    bits.ue(HEIGHT_MBS - 1);
    bits.bits(0b1101, 4); // frame_mbs_only, direct_8x8_inference, no cropping, VUI follows
    bits.bits(0b0000, 4); // no aspect ratio, overscan, signal type, chroma location
    bits.bits(1, 1); // timing
    bits.bits(1, 32);
    bits.bits(2 * fps, 32);
    bits.bits(0b1000, 4); // fixed frame rate, no HRD, no picture structure
    bits.bits(0b11, 2); // bitstream restriction: vectors may leave the picture
    for value in [0, 0, 10, 10, 0, 1] {
        bits.ue(value); // bytes and bits denominators, vector lengths, reorder 0, buffer 1
    }
    bits.nal(0x67)
}

/// Returns the lowest of three levels that supports this frame rate and bitrate (table A-1).
fn level(fps: u32, bitrate: u64) -> u32 {
    match (fps * MBS, bitrate) {
        (0..=108_000, 0..=14_000_000) => 31,
        (0..=245_760, 0..=20_000_000) => 40,
        _ => 51,
    }
}

/// Builds a picture parameter set (section 7.3.2.2): CAVLC, one slice group, per-slice deblocking control.
fn pps() -> Vec<u8> {
    let mut bits = BitWriter::default();
    bits.ue(0);
    bits.ue(0);
    bits.bits(0, 2); // CAVLC, no field order
    for _ in 0..3 {
        bits.ue(0); // slice groups, references
    }
    bits.bits(0, 3); // no weighted prediction
    for _ in 0..3 {
        bits.ue(0); // quantiser offsets, se(0)
    }
    bits.bits(0b100, 3); // deblocking control
    bits.nal(0x68)
}

/// Builds a slice that covers a whole frame (sections 7.3.3 and 7.3.4).
fn slice(key: bool, frame_num: u32, idr_pic_id: u32, mark: Option<FrameMark>) -> Vec<u8> {
    let mut bits = BitWriter::default();
    bits.ue(0);
    bits.ue(if key { 7 } else { 5 }); // all slices of the picture are I, or P
    bits.ue(0);
    bits.bits(frame_num % (1 << FRAME_NUM_BITS), FRAME_NUM_BITS);
    if key {
        bits.ue(idr_pic_id);
        bits.bits(0b00, 2); // dec_ref_pic_marking of an IDR picture
    } else {
        bits.bits(0b00, 2); // default reference count and order
        bits.bits(0, 1); // sliding window marking
    }
    bits.ue(0); // slice_qp_delta, se(0)
    bits.ue(1); // no deblocking
    // The mark comes last, because it would change how the macroblocks after it are coded.
    let plain_mbs = MBS - u32::from(mark.is_some());
    if key {
        for _ in 0..plain_mbs {
            // mb_type 3 = I_16x16_2_0_0 (DC, no coefficients), chroma DC, no quantiser change, empty DC block
            bits.bits(0b0010_0111, 8);
        }
    } else {
        bits.ue(plain_mbs); // mb_skip_run
    }
    if let Some(FrameMark { encoder, seq }) = mark {
        bits.ue(if key { 25 } else { 30 }); // I_PCM
        bits.align();
        // Each luma sample is black or white for one bit, and the rest is grey.
        let number = u64::from(encoder) << 32 | u64::from(seq);
        let samples = (0..64).map(|bit| if number >> bit & 1 == 1 { 235 } else { 16 });
        samples.chain(std::iter::repeat(128)).take(MB_SAMPLES).for_each(|sample| bits.bits(sample, 8));
    }
    bits.nal(if key { 0x65 } else { 0x41 })
}

/// Writes most significant bit first.
#[derive(Default)]
struct BitWriter {
    bytes: Vec<u8>,
    used: u32,
}

impl BitWriter {
    fn bits(&mut self, value: u32, count: u32) {
        for bit in (0..count).rev() {
            if self.used.is_multiple_of(8) {
                self.bytes.push(0);
            }
            let last = self.bytes.len() - 1;
            self.bytes[last] |= ((value >> bit & 1) as u8) << (7 - self.used % 8);
            self.used += 1;
        }
    }

    /// Fills the current byte with zeros.
    const fn align(&mut self) {
        self.used = self.used.next_multiple_of(8);
    }

    /// `ue(v)`, section 9.1.
    fn ue(&mut self, value: u32) {
        let len = (value + 1).ilog2();
        self.bits(0, len);
        self.bits(value + 1, len + 1);
    }

    /// Appends the stop bit, applies emulation prevention (section 7.4.1) and prepends the NAL header.
    fn nal(mut self, header: u8) -> Vec<u8> {
        self.bits(1, 1);
        let mut out = vec![header];
        let mut zeros = 0;
        for byte in self.bytes {
            if zeros == 2 && byte <= 3 {
                out.push(3);
                zeros = 0;
            }
            zeros = if byte == 0 { zeros + 1 } else { 0 };
            out.push(byte);
        }
        out
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_proto::bits::BitReader;

    #[test]
    fn group_size_matches_bitrate() {
        let mut generator = H264Generator::new(0, 2_000_000, 30, 60);
        let sizes: Vec<usize> = (0..60).map(|_| generator.unit(1).nals().iter().map(|nal| nal.len()).sum()).collect();
        let total: usize = sizes.iter().sum();
        assert!((495_000..=500_000).contains(&total), "{total}");
        assert!(sizes[0] > 5 * sizes[1] && sizes[0] < 7 * sizes[1]);
    }

    #[test]
    fn keyframes_carry_parameter_sets() {
        let mut generator = H264Generator::new(3, 500_000, 30, 30);
        for seq in 0..90 {
            let unit = generator.unit(seq);
            assert_eq!((unit.stamp.key, unit.stamp.seq), (seq % 30 == 0, seq as u32));
            assert_eq!(unit.nals().len(), if unit.stamp.key { 4 } else { 2 });
        }
    }

    #[test]
    fn forced_keyframe_starts_new_group() {
        let mut generator = H264Generator::new(0, 500_000, 30, 10);
        let mut keys = Vec::new();
        for seq in 0..30 {
            if seq == 14 {
                generator.begin_group();
            }
            let unit = generator.unit(1);
            keys.extend(unit.stamp.key.then(|| (seq, unit.nals()[3].to_vec())));
        }
        assert_eq!(keys.iter().map(|(seq, _)| *seq).collect::<Vec<_>>(), [0, 10, 14, 24]);
        assert!(keys.windows(2).all(|two| two[0].1 != two[1].1), "consecutive IDR slices must differ");
    }

    #[test]
    fn shared_encoder_gives_all_connections_the_same_unique_slices() {
        let slices = |connection, encoder, seqs: std::ops::Range<u32>| -> Vec<Vec<u8>> {
            let mut generator = H264Generator::new(connection, 500_000, 30, 10).of_shared_encoder(encoder);
            generator.skip_to(seqs.start);
            generator.begin_group();
            seqs.map(|_| generator.unit(1).nals().last().unwrap().to_vec()).collect()
        };
        let first = slices(0, 3, 0..40);
        assert_eq!(first[13..], slices(1, 3, 13..40));
        assert_eq!((0..40).filter(|seq| first[*seq][0] == 0x65).collect::<Vec<_>>(), [7, 17, 27, 37]);
        let all: std::collections::BTreeSet<_> = first.into_iter().chain(slices(0, 13, 0..40)).collect();
        assert_eq!(all.len(), 80);
    }

    #[test]
    fn sps_round_trips() {
        let sps = sps(30, 2_000_000);
        assert_eq!(sps[..4], [0x67, 66, 0xc0, 31]);
        let mut bits = BitReader::new(&sps[4..]);
        let read: Vec<u32> = (0..4).map(|_| bits.ue().unwrap()).collect();
        assert_eq!(read, [0, 4, 2, 1]);
        bits.skip(1).unwrap();
        assert_eq!((bits.ue().unwrap(), bits.ue().unwrap()), (79, 44));
        assert!(sps.windows(3).all(|three| three != [0, 0, 0] && three != [0, 0, 1]));
    }

    #[test]
    fn key_slice_has_one_byte_per_macroblock() {
        let key = slice(true, 0, 1, None);
        assert!((3_600..3_610).contains(&key.len()));
        assert!(slice(false, 255, 0, None).len() < 12);
    }
}
