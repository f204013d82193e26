//! Decodes an M-JPEG frame, which is needed only to scale it down.

use bytes::Bytes;
use weft_proto::bitstream::PixelFormat;
use weft_proto::media::Unit;
use zune_jpeg::JpegDecoder;
use zune_jpeg::zune_core::bytestream::ZCursor;
use zune_jpeg::zune_core::colorspace::ColorSpace;
use zune_jpeg::zune_core::options::DecoderOptions;

use super::{DecodedFrame, SamplePlane, SnapshotError, check_size, incomplete};

/// JPEG always uses the full range and the matrix of BT.601.
const FORMAT: PixelFormat = PixelFormat { aspect: None, is_full_range: true, matrix: Some(6) };

/// Returns the JPEG file that an assembled unit holds.
pub(super) fn image(unit: &Unit) -> Bytes {
    unit.payload.frames().next().map(|frame| frame.to_bytes()).unwrap_or_default()
}

pub(super) fn decode(image: &[u8]) -> Result<DecodedFrame, SnapshotError> {
    let options = DecoderOptions::default().jpeg_set_out_colorspace(ColorSpace::YCbCr);
    let mut decoder = JpegDecoder::new_with_options(ZCursor::new(image), options);
    decoder.decode_headers().map_err(SnapshotError::undecodable)?;
    let (width, height) = decoder.output_dimensions().ok_or_else(incomplete)?;
    check_size(width, height)?;
    let interleaved = decoder.decode().map_err(SnapshotError::undecodable)?;
    if interleaved.len() != width * height * 3 {
        return Err(incomplete());
    }
    let samples = |index: usize| interleaved.as_chunks::<3>().0.iter().map(|pixel| pixel[index]).collect();
    let planes = [0, 1, 2].map(|index| SamplePlane { width, height, samples: samples(index) });
    Ok(DecodedFrame { planes, format: FORMAT })
}
