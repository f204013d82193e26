//! Writes a decoded frame as JPEG, which has square pixels, the full range and the matrix of BT.601.

use std::borrow::Cow;

use bytes::Bytes;
use jpeg_encoder::{Encoder, ImageBuffer, JpegColorType, SamplingFactor};

use super::scale::scale;
use super::{DecodedFrame, SamplePlane, SnapshotError, check_size, incomplete};

const QUALITY: u8 = 85;

/// The shares of red and blue in luma (ITU-T H.273 table 4).
const BT601: (f32, f32) = (0.299, 0.114);
const BT709: (f32, f32) = (0.2126, 0.0722);
const BT2020: (f32, f32) = (0.2627, 0.0593);

/// Scaled 4:2:0 planes, converted row by row as the encoder reads them.
struct OutputImage<'a> {
    planes: [Cow<'a, SamplePlane>; 3],
    colours: ColourTransform,
}

/// Converts YCbCr to JPEG's range and matrix. Chroma never depends on luma, because grey stays grey.
struct ColourTransform {
    black: f32,
    luma_gain: f32,
    /// The contributions of Cb and of Cr to Y, Cb and Cr.
    chroma: [[f32; 3]; 2],
}

/// Encodes the frame at its display size, or scaled down to fit a width and a height.
pub(super) fn encode(frame: &DecodedFrame, bounds: [usize; 2]) -> Result<Bytes, SnapshotError> {
    let [luma, cb, cr] = &frame.planes;
    if frame.planes.iter().any(|plane| plane.samples.is_empty()) {
        return Err(incomplete());
    }
    let (width, height) = output_size(luma.width, luma.height, frame.format.aspect, bounds);
    let chroma = |plane| scale(plane, width.div_ceil(2), height.div_ceil(2));
    let planes = [scale(luma, width, height), chroma(cb), chroma(cr)];
    let mut file = Vec::new();
    let mut encoder = Encoder::new(&mut file, QUALITY);
    encoder.set_sampling_factor(SamplingFactor::F_2_2);
    encoder
        .encode_image(OutputImage { planes, colours: ColourTransform::of(frame) })
        .map_err(SnapshotError::undecodable)?;
    Ok(file.into_boxed_slice().into())
}

/// Makes the pixels square by changing the width, and then scales down if necessary.
fn output_size(width: usize, height: usize, aspect: Option<(u16, u16)>, bounds: [usize; 2]) -> (usize, usize) {
    let [width_max, height_max] = bounds;
    // No real format is outside this range.
    let ratio = aspect.map(|(a, b)| f64::from(a) / f64::from(b)).filter(|ratio| (0.25..=4.0).contains(ratio));
    let display = ((width as f64 * ratio.unwrap_or(1.0)).round() as usize).max(1);
    let output = if check_size(display, height).is_ok() { display } else { width }.min(width_max);
    match (height * output + display / 2) / display {
        scaled if scaled <= height_max => (output, scaled.max(1)),
        _ => (((display * height_max + height / 2) / height).clamp(1, output), height_max),
    }
}

impl ColourTransform {
    fn of(frame: &DecodedFrame) -> Self {
        let SamplePlane { width, height, .. } = frame.planes[0];
        let (kr, kb) = match frame.format.matrix {
            Some(1) => BT709,
            Some(4..=6) => BT601,
            Some(9 | 10) => BT2020,
            // Players guess by the size.
            _ if width >= 1280 || height > 576 => BT709,
            _ => BT601,
        };
        let (black, luma_gain, chroma_gain) =
            if frame.format.is_full_range { (0.0, 1.0, 1.0) } else { (16.0, 255.0 / 219.0, 255.0 / 224.0) };
        let convert = |cb: f32, cr: f32| {
            let (red, blue) = (2.0 * (1.0 - kr) * cr, 2.0 * (1.0 - kb) * cb);
            let green = -(kr * red + kb * blue) / (1.0 - kr - kb);
            let (to_kr, to_kb) = BT601;
            let luma = to_kr * red + (1.0 - to_kr - to_kb) * green + to_kb * blue;
            [luma, (blue - luma) / (2.0 * (1.0 - to_kb)), (red - luma) / (2.0 * (1.0 - to_kr))]
        };
        Self { black, luma_gain, chroma: [convert(chroma_gain, 0.0), convert(0.0, chroma_gain)] }
    }
}

impl ImageBuffer for OutputImage<'_> {
    fn get_jpeg_color_type(&self) -> JpegColorType {
        JpegColorType::Ycbcr
    }

    fn width(&self) -> u16 {
        self.planes[0].width as u16
    }

    fn height(&self) -> u16 {
        self.planes[0].height as u16
    }

    fn fill_buffers(&self, y: u16, [out_luma, out_cb, out_cr, _]: &mut [Vec<u8>; 4]) {
        let row = |index: usize, y: u16| {
            let SamplePlane { width, samples, .. } = &*self.planes[index];
            &samples[usize::from(y) * width..][..*width]
        };
        let ColourTransform { black, luma_gain, chroma: [from_cb, from_cr] } = self.colours;
        for ((pair, cb), cr) in row(0, y).chunks(2).zip(row(1, y / 2)).zip(row(2, y / 2)) {
            let (cb, cr) = (f32::from(*cb) - 128.0, f32::from(*cr) - 128.0);
            let [offset, cb, cr] = [0, 1, 2].map(|index| from_cb[index] * cb + from_cr[index] * cr);
            // The casts saturate.
            for luma in pair {
                out_luma.push(((f32::from(*luma) - black) * luma_gain + offset + 0.5) as u8);
                out_cb.push((cb + 128.5) as u8);
                out_cr.push((cr + 128.5) as u8);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn output_has_square_pixels() {
        assert_eq!(output_size(1920, 1080, None, [8192, 8192]), (1920, 1080));
        assert_eq!(output_size(1920, 1080, Some((1, 1)), [320, 8192]), (320, 180));
        assert_eq!(output_size(720, 576, Some((64, 45)), [8192, 8192]), (1024, 576));
        assert_eq!(output_size(704, 480, Some((10, 11)), [320, 8192]), (320, 240));
    }

    #[test]
    fn output_fits_both_bounds() {
        assert_eq!(output_size(1920, 1080, None, [8192, 180]), (320, 180));
        assert_eq!(output_size(1920, 1080, None, [160, 180]), (160, 90));
        assert_eq!(output_size(720, 576, Some((64, 45)), [640, 288]), (512, 288));
        assert_eq!(output_size(16, 4096, None, [8192, 16]), (1, 16));
    }

    #[test]
    fn extreme_shapes_stay_bounded() {
        assert_eq!(output_size(640, 480, Some((65535, 1)), [8192, 8192]), (640, 480));
        assert_eq!(output_size(4096, 4096, Some((4, 1)), [8192, 8192]), (4096, 1024));
        assert_eq!(output_size(8192, 2, None, [16, 8192]), (16, 1));
    }
}
