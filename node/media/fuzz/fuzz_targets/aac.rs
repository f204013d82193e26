//! Decodes AAC. The first frame is the AudioSpecificConfig.
#![no_main]

use bytes::Bytes;
use libfuzzer_sys::fuzz_target;
use weft_media_fuzz::{decode_audio, split_frame};
use weft_proto::bitstream::aac::config_from_asc;
use weft_proto::media::Codec;

fuzz_target!(|data: &[u8]| {
    let (asc, frames) = split_frame(data);
    if let Ok(config) = config_from_asc(Bytes::copy_from_slice(asc)) {
        decode_audio(&Codec::Aac(config), frames);
    }
});
