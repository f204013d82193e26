//! Decodes a JPEG image, as snapshots do to scale it down.
#![no_main]

use libfuzzer_sys::fuzz_target;
use weft_media_fuzz::is_too_large;
use zune_jpeg::JpegDecoder;
use zune_jpeg::zune_core::bytestream::ZCursor;
use zune_jpeg::zune_core::colorspace::ColorSpace;
use zune_jpeg::zune_core::options::DecoderOptions;

fuzz_target!(|data: &[u8]| {
    decode(data);
});

fn decode(image: &[u8]) -> Option<Vec<u8>> {
    let options = DecoderOptions::default().jpeg_set_out_colorspace(ColorSpace::YCbCr);
    let mut decoder = JpegDecoder::new_with_options(ZCursor::new(image), options);
    decoder.decode_headers().ok()?;
    decoder.output_dimensions().filter(|(width, height)| !is_too_large(*width, *height))?;
    decoder.decode().ok()
}
