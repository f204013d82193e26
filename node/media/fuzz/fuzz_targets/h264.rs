//! Decodes H.264 in Annex B from a keyframe on, with the checks that snapshots make first.
#![no_main]

use bytes::Bytes;
use libfuzzer_sys::fuzz_target;
use rusty_h264_decoder::{Decoder, Sps};
use weft_media_fuzz::{FRAMES_MAX, REFERENCE_BYTES_MAX, is_too_large};
use weft_proto::bits::BitReader;
use weft_proto::bitstream::h264::{self, nal, nal_type};
use weft_proto::bitstream::nal::{split_annex_b, unescape};

fuzz_target!(|data: &[u8]| {
    decode(data);
});

fn decode(data: &[u8]) -> Option<()> {
    let mut decoder = Decoder::new();
    let mut has_large_placeholders = false;
    let mut has_large_references = false;
    let mut decoded = 0;
    for unit in split_annex_b(&Bytes::copy_from_slice(data)) {
        let (header, body) = unit.split_first()?;
        let body = unescape(body);
        match nal_type(*header) {
            nal::SPS => {
                let own = h264::Sps::parse(&unit).ok()?;
                if is_too_large(own.width as usize, own.height as usize) {
                    return None;
                }
                let sps = Sps::parse(&body).ok().filter(|sps| !is_too_large(sps.coded_width(), sps.coded_height()))?;
                let bytes = (sps.coded_width() + 128) * (sps.coded_height() + 128) * 3 / 2;
                has_large_placeholders |=
                    sps.gaps_in_frame_num_allowed && bytes.saturating_mul(sps.max_num_ref_frames as usize) > 64 << 20;
                let held = (sps.max_num_ref_frames as usize).saturating_add(1);
                has_large_references |= (bytes / 3 * 5).saturating_mul(held) > REFERENCE_BYTES_MAX;
            }
            nal::PPS => {}
            nal::SLICE if has_large_placeholders => return None,
            nal::IDR | nal::SLICE => {
                let mut bits = BitReader::new(&body);
                let _first_macroblock = bits.ue().ok()?;
                bits.ue().ok().filter(|slice_type| slice_type % 5 == 2 || decoded > 0)?;
            }
            _ => continue,
        }
        decoded += usize::from(decoder.decode(&[&[0, 0, 1][..], &unit].concat()).ok()?.is_some());
        if decoded == FRAMES_MAX || decoded > 0 && has_large_references {
            break;
        }
    }
    Some(())
}
