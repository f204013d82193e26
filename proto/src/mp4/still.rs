//! A plain MP4 file with a single frame.

use bytes::Bytes;

use super::{Sample, TrackEntry, file_head, sample};
use crate::media::{Track, Unit};

/// Writes a file that shows a keyframe for one second. Returns `None` if the track's parameters are unknown or
/// unsupported.
pub fn still(track: &Track, keyframe: &Unit) -> Option<Bytes> {
    let (size, duration) = (sample::len(&track.codec, keyframe) as u32, track.clock_rate.hertz());
    let only = Sample { track: 0, offset: 0, size, dts: 0, pts: 0, duration, is_sync: true };
    let mut out = Vec::from(file_head(&[TrackEntry::of(track)?], &[only]));
    out.reserve_exact(size as usize);
    sample::put(&track.codec, keyframe, &mut out);
    Some(out.into())
}

impl AsRef<Self> for Sample {
    fn as_ref(&self) -> &Self {
        self
    }
}
