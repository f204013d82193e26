//! Turns a keyframe into a snapshot. This blocks, so it runs on another thread.

use std::panic::{AssertUnwindSafe, catch_unwind};

use bytes::Bytes;
use parking_lot::Mutex;
use weft_proto::id::PathName;

use super::cache::{ItemOrigin, SnapshotCache};
use super::keyframe::Keyframe;
use super::{Snapshot, SnapshotError, SnapshotFormat};

/// Makes a snapshot and caches the result, unless ffmpeg is to try next.
pub(super) fn into_cache(
    cache: &Mutex<SnapshotCache>,
    path: &PathName,
    keyframe: &Keyframe,
    format: SnapshotFormat,
    has_ffmpeg: bool,
) -> Result<Snapshot, SnapshotError> {
    let result = catch_panic(|| file(cache, path, keyframe, format)).map(|body| Snapshot::new(body, keyframe.date));
    if !has_ffmpeg || !result.as_ref().is_err_and(SnapshotError::is_declined) {
        cache.lock().insert_snapshot(path, format, ItemOrigin::Keyframe(keyframe.id), &result);
    }
    result
}

#[cfg_attr(not(feature = "snapshot-jpeg"), expect(unused_variables, reason = "only decoded keyframes are cached"))]
fn file(
    cache: &Mutex<SnapshotCache>,
    path: &PathName,
    keyframe: &Keyframe,
    format: SnapshotFormat,
) -> Result<Bytes, SnapshotError> {
    match format {
        SnapshotFormat::Mp4 => weft_proto::mp4::still(&keyframe.track, &keyframe.unit)
            .ok_or_else(|| SnapshotError::undecodable("its parameters are missing or invalid")),
        #[cfg(feature = "snapshot-jpeg")]
        SnapshotFormat::Jpeg { width, height } => {
            super::jpeg::render(cache, path, keyframe, [width, height].map(usize::from))
        }
        #[cfg(not(feature = "snapshot-jpeg"))]
        SnapshotFormat::Jpeg { .. } => Err(SnapshotError::NotBuilt),
    }
}

/// Makes a JPEG image of the last frame in a fragmented MP4 file, which begins with a keyframe.
#[cfg(feature = "snapshot-jpeg")]
pub(super) fn last_frame(file: &[u8], size: [usize; 2]) -> Result<Bytes, SnapshotError> {
    let mut demuxer = weft_proto::mp4::Mp4Demuxer::new();
    demuxer.push(file).map_err(SnapshotError::undecodable)?;
    let frames: Vec<_> = std::iter::from_fn(|| demuxer.take()).map(|taken| taken.unit).collect();
    if frames.is_empty() {
        return Err(demuxer.take_foreign().map_or_else(SnapshotError::incomplete, SnapshotError::NoDecoder));
    }
    let track = demuxer.tracks().next().flatten().ok_or_else(SnapshotError::incomplete)?;
    super::jpeg::render_last(&track.codec, &frames, size)
}

#[cfg(not(feature = "snapshot-jpeg"))]
pub(super) const fn last_frame(_: &[u8], _: [usize; 2]) -> Result<Bytes, SnapshotError> {
    Err(SnapshotError::NotBuilt)
}

/// Reports a decoder's panic as a failure of this keyframe.
pub(super) fn catch_panic<T>(work: impl FnOnce() -> Result<T, SnapshotError>) -> Result<T, SnapshotError> {
    catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|_| Err(SnapshotError::panicked()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn panic_becomes_an_error() {
        let result: Result<(), _> = catch_panic(|| panic!("on purpose"));
        assert_eq!(result.unwrap_err().to_string(), "cannot decode the keyframe: the decoder panicked");
    }
}
