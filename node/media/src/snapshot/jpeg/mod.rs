//! JPEG snapshots. `h264`, `h265` and `mjpeg` decode a keyframe, `scale` resizes it and `encode` writes the image.
//!
//! The decoders see a publisher's bytes, so they are built without their `unsafe` code. Each checks the coded size with
//! the decoder's own parser before a frame is allocated: cropping can make a huge frame look small.

mod encode;
mod h264;
mod h265;
mod mjpeg;
mod scale;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use parking_lot::Mutex;
use tracing::debug;
use weft_proto::bitstream::PixelFormat;
use weft_proto::bitstream::nal::split_annex_b;
use weft_proto::id::PathName;
use weft_proto::media::{Codec, Unit};
use weft_proto::opaque;

use super::SnapshotError;
use super::cache::{ItemOrigin, SnapshotCache};
use super::keyframe::Keyframe;
use super::render::catch_panic;
use crate::limits::{SNAPSHOT_DECODE_TIMEOUT, SNAPSHOT_PIXELS_MAX, SNAPSHOT_SIDE_MAX};

/// A decoded and cropped frame.
#[derive(Debug)]
struct DecodedFrame {
    /// Y, Cb and Cr. Each covers the whole frame at its own resolution.
    planes: [SamplePlane; 3],
    format: PixelFormat,
}

/// Rows of 8-bit samples, without padding.
#[derive(Clone, Debug, PartialEq, Eq)]
struct SamplePlane {
    width: usize,
    height: usize,
    samples: Vec<u8>,
}

/// Converts a keyframe to a JPEG image of at most this width and height.
pub(super) fn render(
    cache: &Mutex<SnapshotCache>,
    path: &PathName,
    keyframe: &Keyframe,
    [width, height]: [usize; 2],
) -> Result<Bytes, SnapshotError> {
    if let Codec::Opaque(config) = &keyframe.track.codec
        && opaque::is_jpeg(config)
        && opaque::picture(config)
            .is_some_and(|image| usize::from(image.width) <= width && usize::from(image.height) <= height)
    {
        return Ok(mjpeg::image(&keyframe.unit));
    }
    let is_same = |origin| matches!(origin, ItemOrigin::Keyframe(id) if id == keyframe.id);
    let cached: Option<Result<Arc<DecodedFrame>, SnapshotError>> =
        cache.lock().get(path, None, Instant::now(), is_same);
    let frame = cached.unwrap_or_else(|| {
        let began = Instant::now();
        let result = catch_panic(|| decode(&keyframe.track.codec, &keyframe.unit)).map(Arc::new);
        match &result {
            Ok(_) => debug!(%path, took = ?began.elapsed(), "decoded a keyframe for a snapshot"),
            Err(error) => debug!(%path, "no snapshot: {error}"),
        }
        let bytes = result.iter().flat_map(|frame| &frame.planes).map(|plane| plane.samples.len()).sum();
        cache.lock().insert(path, None, ItemOrigin::Keyframe(keyframe.id), result.clone(), bytes, Instant::now());
        result
    })?;
    encode::encode(&frame, [width, height])
}

/// Like [`render`], for the last of some frames that begin with a keyframe, and that no other request shares.
pub(super) fn render_last(codec: &Codec, frames: &[Unit], size: [usize; 2]) -> Result<Bytes, SnapshotError> {
    catch_panic(|| encode::encode(&decode_last(codec, frames)?, size))
}

fn decode(codec: &Codec, unit: &Unit) -> Result<DecodedFrame, SnapshotError> {
    decode_last(codec, std::slice::from_ref(unit))
}

fn decode_last(codec: &Codec, frames: &[Unit]) -> Result<DecodedFrame, SnapshotError> {
    let last = frames.last().ok_or_else(incomplete)?;
    let deadline = Instant::now() + SNAPSHOT_DECODE_TIMEOUT;
    let units = nal_units(frames).take_while(|_| Instant::now() < deadline);
    let decoded = match codec {
        Codec::H264(_) => h264::decode(units, frames.len()).and_then(check_coverage),
        Codec::H265(_) => h265::decode(units, frames.len()).and_then(check_coverage),
        Codec::Opaque(config) if opaque::is_jpeg(config) => mjpeg::decode(&mjpeg::image(last)),
        other => Err(SnapshotError::NoDecoder(other.label().into())),
    };
    if decoded.is_err() && frames.len() > 1 && Instant::now() >= deadline {
        return Err(SnapshotError::too_far());
    }
    decoded
}

/// Splits frames at start codes, as a decoder would split them, so that no parameter set can hide inside another unit.
fn nal_units(frames: &[Unit]) -> impl Iterator<Item = Bytes> {
    frames.iter().flat_map(|unit| unit.payload.frames()).flat_map(|frame| split_annex_b(&frame.to_bytes()))
}

/// Refuses a frame that its slices do not cover. Neither decoder reports that, but both leave such blocks at zero in
/// all three planes, which is a green that no camera produces.
fn check_coverage(frame: DecodedFrame) -> Result<DecodedFrame, SnapshotError> {
    /// In luma samples. The deblocking filter changes only three at each edge of a missing block of 16.
    const CELL: usize = 4;
    let [luma, cb, cr] = &frame.planes;
    let is_missing = |x, y| cb.is_zero(x, y, CELL / 2) && cr.is_zero(x, y, CELL / 2) && luma.is_zero(x, y, CELL);
    let has_hole = (0..luma.height / CELL).any(|y| (0..luma.width / CELL).any(|x| is_missing(x, y)));
    if has_hole { Err(incomplete()) } else { Ok(frame) }
}

const fn check_size(width: usize, height: usize) -> Result<(), SnapshotError> {
    if width > SNAPSHOT_SIDE_MAX || height > SNAPSHOT_SIDE_MAX || width * height > SNAPSHOT_PIXELS_MAX {
        return Err(SnapshotError::TooLarge(width, height));
    }
    Ok(())
}

fn incomplete() -> SnapshotError {
    SnapshotError::incomplete()
}

fn too_many_references() -> SnapshotError {
    SnapshotError::undecodable("it needs too many reference frames")
}

/// Streams with intra refresh have recovery points instead of keyframes.
fn not_intra() -> SnapshotError {
    SnapshotError::undecodable("it depends on other frames, as with intra refresh")
}

impl SamplePlane {
    /// Whether a cell of a grid of squares holds only zeros.
    fn is_zero(&self, column: usize, row: usize, side: usize) -> bool {
        let line = |y: usize| self.samples.get(y * self.width + column * side..)?.get(..side);
        (row * side..(row + 1) * side).all(|y| line(y).is_some_and(|line| line.iter().all(|sample| *sample == 0)))
    }

    /// Copies a rectangle, given as left, top, width and height, from rows that are `stride` samples apart.
    fn crop<T: Copy>(source: &[T], stride: usize, rectangle: [usize; 4], to_byte: impl Fn(T) -> u8) -> Self {
        let [left, top, width, height] = rectangle;
        let mut samples = Vec::with_capacity(width * height);
        for row in source.chunks_exact(stride).skip(top).take(height) {
            samples.extend(row[left..left + width].iter().map(|sample| to_byte(*sample)));
        }
        Self { width, height, samples }
    }
}
