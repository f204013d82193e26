//! Decodes H.265 in Annex B from a keyframe on, with the checks that snapshots make first.
#![no_main]

use std::collections::HashMap;

use bytes::Bytes;
use libfuzzer_sys::fuzz_target;
use rusty_h265::bits::BitReader;
use rusty_h265::nal::{NalHeader, unescape};
use rusty_h265::slice::parse_slice_header;
use rusty_h265::{Decoder, ps};
use weft_media_fuzz::{FRAMES_MAX, REFERENCE_BYTES_MAX, is_too_large};
use weft_proto::bitstream::h265::{Sps, nal, nal_type};
use weft_proto::bitstream::nal::split_annex_b;

fuzz_target!(|data: &[u8]| {
    decode(data);
});

fn decode(data: &[u8]) -> Option<()> {
    let mut decoder = Decoder::new();
    let mut all_sps = HashMap::new();
    let mut all_pps = HashMap::<u8, ps::Pps>::new();
    let mut begun = 0;
    for unit in split_annex_b(&Bytes::copy_from_slice(data)) {
        let Some(header) = NalHeader::parse(&unit).filter(|header| header.layer_id == 0) else { continue };
        let is_first_slice = unit.get(2).is_some_and(|byte| byte & 0x80 != 0);
        let is_keyframe = (nal::IRAP_FIRST..=nal::CRA).contains(&nal_type(unit[0]));
        let body = unescape(&unit[2..]).data;
        match nal_type(unit[0]) {
            nal::VPS => {}
            nal::SPS => {
                Sps::parse(&unit).ok().filter(|sps| !is_too_large(sps.width as usize, sps.height as usize))?;
                let sps = ps::parse_sps(&body).ok();
                let sps = sps.filter(|sps| !is_too_large(sps.width as usize, sps.height as usize))?;
                all_sps.insert(sps.id, sps);
            }
            nal::PPS => {
                let pps = ps::parse_pps(&body).ok()?;
                all_pps.insert(pps.id, pps);
            }
            ..=nal::SLICE_LAST if is_first_slice && begun == FRAMES_MAX => break,
            ..=nal::SLICE_LAST if !is_keyframe && begun + usize::from(is_first_slice) <= 1 => return None,
            ..=nal::SLICE_LAST if is_first_slice => {
                while decoder.next_frame().is_ok() {}
                let lookup = |id| all_pps.get(&id).and_then(|pps| Some((all_sps.get(&pps.sps_id)?, pps)));
                let slice = parse_slice_header(&mut BitReader::new(&body), &header, &lookup, None).ok()?;
                let (sps, _) = lookup(slice.pps_id)?;
                let references = slice.num_pic_total_curr as usize;
                let bytes = (decoder.dpb().len().max(references) + 1) * sps.width as usize * sps.height as usize * 3;
                if begun == 0 && references > 0 || bytes > REFERENCE_BYTES_MAX {
                    return None;
                }
                begun += 1;
            }
            ..=nal::SLICE_LAST => {}
            _ => continue,
        }
        decoder.push_nal(&unit, None).ok()?;
    }
    decoder.flush();
    decoder.next_frame().ok().map(drop)
}
