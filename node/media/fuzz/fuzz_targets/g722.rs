//! Decodes G.722.
#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|data: &[u8]| weft_media_fuzz::decode_mapped("G722/8000", data));
