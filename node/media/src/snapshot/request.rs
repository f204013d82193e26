//! The parameters of a request for a snapshot.

use std::time::Duration;

use super::SnapshotError;
use crate::limits::SNAPSHOT_SIDE_MAX;

/// The smallest `width` and `height`.
pub(super) const SIDE_MIN: usize = 16;

/// The kind of snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum SnapshotFormat {
    /// A JPEG image, scaled down to fit a rectangle.
    Jpeg {
        /// The greatest width in pixels.
        width: u16,
        /// The greatest height in pixels.
        height: u16,
    },
    /// The keyframe itself, in an MP4 file.
    Mp4,
}

/// A client's request for a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SnapshotRequest {
    /// The kind of snapshot.
    pub format: SnapshotFormat,
    /// The keyframe must have arrived no longer than this before the request.
    pub max_age: Option<Duration>,
}

impl SnapshotFormat {
    /// The JPEG format for the values of the parameters `width` and `height`.
    pub fn jpeg(width: Option<&str>, height: Option<&str>) -> Result<Self, SnapshotError> {
        let side = |text: Option<&str>| match text.map_or(Ok(SNAPSHOT_SIDE_MAX), str::parse) {
            Ok(pixels @ SIDE_MIN..=SNAPSHOT_SIDE_MAX) => Some(pixels as u16),
            _ => None,
        };
        let width = side(width).ok_or(SnapshotError::BadWidth)?;
        let height = side(height).ok_or(SnapshotError::BadHeight)?;
        Ok(Self::Jpeg { width, height })
    }

    /// The value for `Content-Type`.
    pub const fn media_type(self) -> &'static str {
        match self {
            Self::Jpeg { .. } => "image/jpeg",
            Self::Mp4 => "video/mp4",
        }
    }
}

impl SnapshotRequest {
    /// Adds the value of the parameter `maxAge` to a format. Fails if this build cannot produce the format.
    pub fn new(format: SnapshotFormat, max_age: Option<&str>) -> Result<Self, SnapshotError> {
        let seconds = |text: &str| Duration::try_from_secs_f64(text.parse().ok()?).ok();
        let max_age = max_age.map(|text| seconds(text).ok_or(SnapshotError::BadMaxAge)).transpose()?;
        if format != SnapshotFormat::Mp4 && !cfg!(feature = "snapshot-jpeg") {
            return Err(SnapshotError::NotBuilt);
        }
        Ok(Self { format, max_age })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sides_must_be_in_range() {
        assert_eq!(SnapshotFormat::jpeg(Some("320"), None), Ok(SnapshotFormat::Jpeg { width: 320, height: 8192 }));
        assert_eq!(SnapshotFormat::jpeg(None, Some("16")), Ok(SnapshotFormat::Jpeg { width: 8192, height: 16 }));
        for bad in ["", "0", "15", "8193", "-320", "3.5", "wide", "65856", "99999999999999999999"] {
            assert_eq!(SnapshotFormat::jpeg(Some(bad), None), Err(SnapshotError::BadWidth), "{bad}");
            assert_eq!(SnapshotFormat::jpeg(None, Some(bad)), Err(SnapshotError::BadHeight), "{bad}");
        }
    }

    #[test]
    fn max_age_is_in_seconds() {
        let max_age = |text| SnapshotRequest::new(SnapshotFormat::Mp4, Some(text)).map(|request| request.max_age);
        assert_eq!(max_age("0"), Ok(Some(Duration::ZERO)));
        assert_eq!(max_age("1.5"), Ok(Some(Duration::from_millis(1_500))));
        for bad in ["", "-1", "5s", "NaN", "inf", "1e99"] {
            assert_eq!(max_age(bad), Err(SnapshotError::BadMaxAge), "{bad}");
        }
    }
}
