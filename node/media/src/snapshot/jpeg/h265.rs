//! Decodes an H.265 keyframe: Main and Main 10.

use std::collections::HashMap;

use bytes::Bytes;
use rusty_h265::bits::BitReader;
use rusty_h265::nal::{NalHeader, unescape};
use rusty_h265::slice::parse_slice_header;
use rusty_h265::{Decoder, Picture, ps};
use weft_proto::bitstream::PixelFormat;
use weft_proto::bitstream::h265::{Sps, nal, nal_type};

use super::{DecodedFrame, SamplePlane, SnapshotError, check_size, incomplete, not_intra};

/// The parameter sets that the decoder has been given, by id.
#[derive(Default)]
struct CheckedSets {
    sps: HashMap<u8, (ps::Sps, PixelFormat)>,
    pps: HashMap<u8, ps::Pps>,
}

pub(super) fn decode(units: impl Iterator<Item = Bytes>) -> Result<DecodedFrame, SnapshotError> {
    let (mut decoder, mut sets, mut format) = (Decoder::new(), CheckedSets::default(), None);
    for unit in units {
        let Some(header) = NalHeader::parse(&unit).filter(|header| header.layer_id == 0) else { continue };
        let is_first_slice = unit.get(2).is_some_and(|byte| byte & 0x80 != 0);
        match nal_type(unit[0]) {
            nal::VPS => {}
            nal::SPS => sets.add_sps(&unit)?,
            nal::PPS => {
                let pps = ps::parse_pps(&unescape(&unit[2..]).data).map_err(SnapshotError::undecodable)?;
                sets.pps.insert(pps.id, pps);
            }
            // The decoder would keep every further frame in memory.
            ..=nal::SLICE_LAST if is_first_slice && format.is_some() => break,
            nal::IRAP_FIRST..=nal::CRA if is_first_slice => format = Some(sets.check_first_slice(&header, &unit)?),
            nal::IRAP_FIRST..=nal::CRA if format.is_none() => return Err(incomplete()),
            nal::IRAP_FIRST..=nal::CRA => {}
            ..=nal::SLICE_LAST => return Err(not_intra()),
            _ => continue,
        }
        decoder.push_nal(&unit, None).map_err(SnapshotError::undecodable)?;
    }
    decoder.flush();
    let (frame, format) = decoder.next_frame().ok().zip(format).ok_or_else(incomplete)?;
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

    /// Refuses a frame that has references, because the decoder would allocate a placeholder for each.
    fn check_first_slice(&self, header: &NalHeader, unit: &[u8]) -> Result<PixelFormat, SnapshotError> {
        let of_pps = |id| self.pps.get(&id).and_then(|pps| Some((self.sps.get(&pps.sps_id)?, pps)));
        let (raw, lookup) = (unescape(&unit[2..]), |id| of_pps(id).map(|((sps, _), pps)| (sps, pps)));
        let slice = parse_slice_header(&mut BitReader::new(&raw.data), header, &lookup, None);
        let slice = slice.map_err(SnapshotError::undecodable)?;
        if slice.num_pic_total_curr > 0 {
            return Err(not_intra());
        }
        of_pps(slice.pps_id).map(|((_, format), _)| *format).ok_or_else(incomplete)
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
