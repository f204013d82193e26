//! Decodes G.726. The first byte selects the bitrate and the bit order.
#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|data: &[u8]| {
    let Some((format, frames)) = data.split_first() else { return };
    let prefix = if format & 4 == 0 { "" } else { "AAL2-" };
    weft_media_fuzz::decode_mapped(&format!("{prefix}G726-{}/8000", 16 + 8 * (format & 3)), frames);
});
