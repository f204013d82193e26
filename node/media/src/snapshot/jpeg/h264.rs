//! Decodes H.264 from a keyframe on: progressive, 4:2:0 and 8 bits.

use bytes::Bytes;
use rusty_h264_decoder::Decoder;
use weft_proto::bits::{BitReader, EndOfBits};
use weft_proto::bitstream::PixelFormat;
use weft_proto::bitstream::h264::{Sps, nal, nal_type};
use weft_proto::bitstream::nal::{escape, unescape};

use super::{DecodedFrame, SamplePlane, SnapshotError, check_size, incomplete, not_intra, too_many_references};
use crate::limits::SNAPSHOT_REFERENCE_BYTES_MAX;

/// The properties of an SPS that the decoder does not apply.
struct FrameLayout {
    /// The decoder crops only at the right and at the bottom.
    left: usize,
    top: usize,
    format: PixelFormat,
    /// The bytes of the placeholder frames that the decoder may allocate before a frame that is not IDR.
    placeholder_bytes: usize,
    /// The bytes of all frames that it may hold while it decodes further ones.
    reference_bytes: usize,
    /// The profile is Baseline, Main or Extended, whose PPS has no extension.
    is_before_high: bool,
    /// A constraint flag confirms that.
    is_constrained: bool,
}

/// Allows 16 placeholders of 1080p.
const PLACEHOLDER_BYTES_MAX: usize = 64 << 20;

/// Returns the frame with this number, counted from 1 in decoding order.
pub(super) fn decode(units: impl Iterator<Item = Bytes>, number: usize) -> Result<DecodedFrame, SnapshotError> {
    let (mut decoder, mut layouts) = (Decoder::new(), [const { None }; 32]);
    let (mut sps_of_pps, mut layout_id) = ([0; 256], 0);
    let mut has_begun = false;
    let mut decoded = 0;
    for mut unit in units {
        let Some((header, body)) = unit.split_first() else { continue };
        match nal_type(*header) {
            nal::SPS => {
                let (id, layout) = FrameLayout::parse(&unit)?;
                *layouts.get_mut(id).ok_or_else(incomplete)? = Some(layout);
            }
            nal::PPS => {
                let [id, sps] = leading_numbers(body)?;
                *sps_of_pps.get_mut(id).ok_or_else(incomplete)? = sps;
                if let Some(Some(layout)) = layouts.get(sps) {
                    unit = layout.trim_pps(&unit).unwrap_or(unit);
                }
            }
            kind @ (nal::IDR | nal::SLICE) => {
                let [first_macroblock, slice_type, pps] = leading_numbers(body)?;
                layout_id = *sps_of_pps.get(pps).ok_or_else(incomplete)?;
                let layout = layouts.get(layout_id).and_then(Option::as_ref).ok_or_else(incomplete)?;
                if slice_type % 5 != 2 && decoded == 0 {
                    return Err(not_intra());
                }
                has_begun |= first_macroblock == 0;
                if !has_begun {
                    return Err(incomplete());
                }
                let has_large_placeholders = kind == nal::SLICE && layout.placeholder_bytes > PLACEHOLDER_BYTES_MAX;
                if has_large_placeholders || number > 1 && layout.reference_bytes > SNAPSHOT_REFERENCE_BYTES_MAX {
                    return Err(too_many_references());
                }
            }
            _ => continue,
        }
        let frame = decoder.decode(&[&[0, 0, 1][..], &unit].concat()).map_err(SnapshotError::undecodable)?;
        let Some(frame) = frame else { continue };
        decoded += 1;
        if decoded == number
            && let Some(Some(FrameLayout { left, top, format, .. })) = layouts.get(layout_id)
        {
            let rectangle = [*left, *top, frame.width.saturating_sub(*left), frame.height.saturating_sub(*top)];
            let plane = |samples: &[u8], step: usize| {
                SamplePlane::crop(samples, frame.width / step, rectangle.map(|length| length / step), |sample| sample)
            };
            let planes = [plane(&frame.y, 1), plane(&frame.u, 2), plane(&frame.v, 2)];
            return Ok(DecodedFrame { planes, format: *format });
        }
    }
    Err(incomplete())
}

impl FrameLayout {
    /// Checks the frame size of an SPS, and returns its id and layout.
    fn parse(unit: &[u8]) -> Result<(usize, Self), SnapshotError> {
        let own = Sps::parse(unit).map_err(SnapshotError::undecodable)?;
        check_size(own.width as usize, own.height as usize)?;
        let sps = rusty_h264_decoder::Sps::parse(&unescape(&unit[1..])).map_err(SnapshotError::undecodable)?;
        check_size(sps.coded_width(), sps.coded_height())?;
        let placeholders = if sps.gaps_in_frame_num_allowed { sps.max_num_ref_frames as usize } else { 0 };
        // Each is padded for motion compensation.
        let padded_pixels = (sps.coded_width() + 128) * (sps.coded_height() + 128);
        let layout = Self {
            left: sps.frame_crop_left as usize * 2,
            top: sps.frame_crop_top as usize * sps.crop_unit_y(),
            format: own.pixels,
            placeholder_bytes: placeholders.saturating_mul(padded_pixels * 3 / 2),
            // A reference also keeps its motion vectors.
            reference_bytes: (sps.max_num_ref_frames as usize).saturating_add(1).saturating_mul(padded_pixels * 5 / 2),
            is_before_high: matches!(unit.get(1), Some(66 | 77 | 88)),
            is_constrained: unit.get(2).is_some_and(|flags| flags & 0xe0 != 0),
        };
        Ok((sps.seq_parameter_set_id as usize, layout))
    }

    /// Removes the bytes that some cameras append to a PPS, which the decoder would take for the fields of the High
    /// profile. Returns `None` if they may be such fields.
    fn trim_pps(&self, unit: &[u8]) -> Option<Bytes> {
        let mut raw = unescape(&unit[1..]);
        if !self.is_before_high || !self.is_constrained && rusty_h264_decoder::Pps::parse(&raw).is_ok() {
            return None;
        }
        let bits = basic_pps_bits(&raw).ok()?;
        raw.resize(bits / 8 + 1, 0);
        let stop_bit = 0x80 >> (bits % 8);
        raw[bits / 8] = raw[bits / 8] & !(stop_bit - 1) | stop_bit;
        Some([&unit[..1], &escape(&raw)].concat().into())
    }
}

/// The length of a PPS without slice groups, up to `redundant_pic_cnt_present_flag` (ITU-T H.264 section 7.3.2.2).
fn basic_pps_bits(raw: &[u8]) -> Result<usize, EndOfBits> {
    let mut bits = BitReader::new(raw);
    // Each run of Exp-Golomb numbers is followed by flags.
    for (numbers, flags) in [(2, 2), (3, 3), (3, 3)] {
        (0..numbers).try_for_each(|_| bits.ue().map(drop))?;
        bits.skip(flags)?;
    }
    Ok(raw.len() * 8 - bits.remaining())
}

/// Reads the Exp-Golomb numbers at the start of a PPS or a slice header.
fn leading_numbers<const N: usize>(body: &[u8]) -> Result<[usize; N], SnapshotError> {
    let raw = unescape(&body[..body.len().min(32)]);
    let (mut bits, mut numbers) = (BitReader::new(&raw), [0; N]);
    for number in &mut numbers {
        *number = bits.ue().map_err(|_| incomplete())? as usize;
    }
    Ok(numbers)
}
