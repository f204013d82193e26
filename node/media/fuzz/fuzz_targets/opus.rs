//! Decodes Opus, with loss concealment.
#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|data: &[u8]| weft_media_fuzz::decode_mapped("opus/48000/2", data));
