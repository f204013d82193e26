//! Decodes MP2 and MP3.
#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|data: &[u8]| weft_media_fuzz::decode_mapped("MPA/90000", data));
