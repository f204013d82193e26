//! Decodes H.265 from a keyframe on: Main and Main 10.

use std::collections::HashMap;

use bytes::Bytes;
use rusty_h265::bits::BitReader;
use rusty_h265::nal::{NalHeader, unescape};
use rusty_h265::slice::parse_slice_header;
use rusty_h265::{Decoder, Picture, ps};
use weft_proto::bitstream::PixelFormat;
use weft_proto::bitstream::h265::{Sps, nal, nal_type};

use super::{DecodedFrame, SamplePlane, SnapshotError, check_size, incomplete, not_intra, too_many_references};
use crate::limits::SNAPSHOT_REFERENCE_BYTES_MAX;

/// The parameter sets that the decoder has been given, by id.
#[derive(Default)]
struct CheckedSets {
    sps: HashMap<u8, (ps::Sps, PixelFormat)>,
    pps: HashMap<u8, ps::Pps>,
}

/// Returns the frame with this number, counted from 1 in decoding order.
pub(super) fn decode(units: impl Iterator<Item = Bytes>, number: usize) -> Result<DecodedFrame, SnapshotError> {
    let mut decoder = Decoder::new();
    let mut sets = CheckedSets::default();
    let mut format = None;
    let mut begun = 0;
    for unit in units {
        let Some(header) = NalHeader::parse(&unit).filter(|header| header.layer_id == 0) else { continue };
        let is_first_slice = unit.get(2).is_some_and(|byte| byte & 0x80 != 0);
        let is_keyframe = (nal::IRAP_FIRST..=nal::CRA).contains(&nal_type(unit[0]));
        match nal_type(unit[0]) {
            nal::VPS => {}
            nal::SPS => sets.add_sps(&unit)?,
            nal::PPS => {
                let pps = ps::parse_pps(&unescape(&unit[2..]).data).map_err(SnapshotError::undecodable)?;
                sets.pps.insert(pps.id, pps);
            }
            ..=nal::SLICE_LAST if is_first_slice && begun == number => break,
            ..=nal::SLICE_LAST if !is_keyframe && begun + usize::from(is_first_slice) <= 1 => return Err(not_intra()),
            ..=nal::SLICE_LAST if is_first_slice => {
                // The decoder would keep every finished frame in memory.
                while decoder.next_frame().is_ok() {}
                format = Some(sets.check_first_slice(&header, &unit, decoder.dpb().len(), begun == 0)?);
                begun += 1;
            }
            ..=nal::SLICE_LAST if begun == 0 => return Err(incomplete()),
            ..=nal::SLICE_LAST => {}
            _ => continue,
        }
        // Frames leave the decoder in the order of their display, so each gets its number as its timestamp.
        decoder.push_nal(&unit, Some(begun as i64)).map_err(SnapshotError::undecodable)?;
    }
    decoder.flush();
    let wanted = std::iter::from_fn(|| decoder.next_frame().ok()).find(|frame| frame.pts == Some(number as i64));
    let (frame, format) = wanted.zip(format).ok_or_else(incomplete)?;
    Ok(DecodedFrame { planes: [0, 1, 2].map(|index| plane(&frame.picture, index)), format })
}

impl CheckedSets {
    fn add_sps(&mut self, unit: &[u8]) -> Result<(), SnapshotError> {
        let own = Sps::parse(unit).map_err(SnapshotError::undecodable)?;
        check_size(own.width as usize, own.height as usize)?;
        let sps = ps::parse_sps(&unescape(&unit[2..]).data).map_err(SnapshotError::undecodable)?;
        check_size(sps.width as usize, sps.height as usize)?;
        self.sps.insert(sps.id, (sps, own.pixels));
        Ok(())
    }

    /// Bounds a frame's references, because the decoder allocates a placeholder for each that is not among the `held` frames.
    fn check_first_slice(
        &self,
        header: &NalHeader,
        unit: &[u8],
        held: usize,
        is_first_frame: bool,
    ) -> Result<PixelFormat, SnapshotError> {
        let of_pps = |id| self.pps.get(&id).and_then(|pps| Some((self.sps.get(&pps.sps_id)?, pps)));
        let (raw, lookup) = (unescape(&unit[2..]), |id| of_pps(id).map(|((sps, _), pps)| (sps, pps)));
        let slice = parse_slice_header(&mut BitReader::new(&raw.data), header, &lookup, None);
        let slice = slice.map_err(SnapshotError::undecodable)?;
        let ((sps, format), _) = of_pps(slice.pps_id).ok_or_else(incomplete)?;
        let references = slice.num_pic_total_curr as usize;
        if is_first_frame && references > 0 {
            return Err(not_intra());
        }
        // A sample takes two bytes, and the chroma planes add half.
        let frame_bytes = sps.width as usize * sps.height as usize * 3;
        if (held.max(references) + 1) * frame_bytes > SNAPSHOT_REFERENCE_BYTES_MAX {
            return Err(too_many_references());
        }
        Ok(*format)
    }
}

/// Crops a plane of a 4:2:0 frame and rounds it to 8 bits.
fn plane(picture: &Picture, index: usize) -> SamplePlane {
    let (step, bits) = if index == 0 { (1, picture.bit_depth_luma) } else { (2, picture.bit_depth_chroma) };
    let (source, shift) = (&picture.planes[index], bits - 8);
    let rectangle = <[usize; 4]>::from(picture.crop).map(|length| length / step);
    let half = (1 << shift) >> 1;
    SamplePlane::crop(&source.data, source.stride, rectangle, |sample: u16| ((sample + half) >> shift).min(255) as u8)
}
