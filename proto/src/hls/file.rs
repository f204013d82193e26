//! Parses player requests: file names and blocking reload directives.

use core::fmt;

use sha2::{Digest, Sha256};

use super::rendition::Rendition;
use crate::id::Epoch;

/// The bits of an epoch that appear in file names. 48 bits of microseconds wrap after nine years.
const ID_MASK: u64 = (1 << 48) - 1;

/// The name of a media file within a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MediaFile {
    /// Derived from the epoch, or from the content for an initialisation segment.
    pub id: u64,
    /// The rendition that the file belongs to.
    pub rendition: Rendition,
    /// The file's type and number.
    pub kind: FileKind,
}

/// The type of a media file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileKind {
    /// An initialisation segment.
    Init,
    /// A fragmented MP4 segment.
    Segment(u64),
    /// A segment without parts or an initialisation segment: MPEG-TS, or the WebVTT of [`Rendition::Captions`].
    Standalone(u64),
    /// A part.
    Part(u64),
}

/// Hashes an initialisation segment into the ID used in its file name.
pub fn init_id(content: &[u8]) -> u64 {
    let digest = Sha256::digest(content);
    digest.iter().take(6).fold(0, |id, byte| id << 8 | u64::from(*byte))
}

impl MediaFile {
    /// Returns the ID used in the file names of an epoch.
    pub const fn epoch_id(epoch: Epoch) -> u64 {
        epoch.0 & ID_MASK
    }

    /// Parses a file name. Accepts only what [`fmt::Display`] writes, and `.mp`, to which some players truncate
    /// `.mp4`.
    pub fn parse(name: &str) -> Option<Self> {
        let (digits, rest) = name.split_once('_')?;
        let plain = |c: char| c.is_ascii_digit() || ('a'..='f').contains(&c);
        if digits.len() != 12 || !digits.chars().all(plain) {
            return None;
        }
        let id = u64::from_str_radix(digits, 16).ok()?;
        let (rendition, rest) = rest.split_once('_')?;
        let rendition = rendition.parse().ok()?;
        let (stem, extension) = rest.split_once('.')?;
        let mp4 = matches!(extension, "mp4" | "mp");
        let kind = match (stem, mp4) {
            ("init", true) => FileKind::Init,
            (stem, _) => match (stem.strip_prefix("seg"), stem.strip_prefix("part")) {
                (Some(number), _) if mp4 => FileKind::Segment(decimal(number)?),
                (Some(number), _) if extension == standalone_extension(rendition) => {
                    FileKind::Standalone(decimal(number)?)
                }
                (_, Some(number)) if mp4 => FileKind::Part(decimal(number)?),
                _ => return None,
            },
        };
        Some(Self { id, rendition, kind })
    }

    /// The file's media type.
    pub const fn content_type(&self) -> &'static str {
        match (self.kind, self.rendition) {
            (FileKind::Standalone(_), Rendition::Captions) => "text/vtt; charset=utf-8",
            (FileKind::Standalone(_), _) => "video/mp2t",
            _ => "video/mp4",
        }
    }
}

impl fmt::Display for MediaFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:012x}_{}_", self.id, self.rendition)?;
        match self.kind {
            FileKind::Init => f.write_str("init.mp4"),
            FileKind::Segment(number) => write!(f, "seg{number}.mp4"),
            FileKind::Standalone(number) => write!(f, "seg{number}.{}", standalone_extension(self.rendition)),
            FileKind::Part(number) => write!(f, "part{number}.mp4"),
        }
    }
}

const fn standalone_extension(rendition: Rendition) -> &'static str {
    if matches!(rendition, Rendition::Captions) { "vtt" } else { "ts" }
}

/// Parses a number without a sign or leading zeros.
fn decimal(text: &str) -> Option<u64> {
    let plain = text.bytes().all(|byte| byte.is_ascii_digit()) && (text.len() == 1 || !text.starts_with('0'));
    text.parse().ok().filter(|_| plain)
}

/// The directives of a playlist request (section 6.2.5).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BlockingReload {
    /// `_HLS_msn`: wait for this segment.
    pub segment: Option<u64>,
    /// `_HLS_part`: wait for this part of it.
    pub part: Option<u32>,
    /// `_HLS_skip`: omit the segments that the player already has.
    pub skip: bool,
}

/// An invalid playlist directive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ReloadError {
    /// The value is not a valid number or keyword.
    #[error("invalid value of {0}")]
    Value(&'static str),
    /// A part was requested without a segment.
    #[error("_HLS_part without _HLS_msn")]
    PartAlone,
}

impl BlockingReload {
    /// Parses the directives in a query and ignores other parameters.
    pub fn parse(query: &str) -> Result<Self, ReloadError> {
        let mut reload = Self::default();
        for pair in query.split('&') {
            let (key, value) = pair.split_once('=').unwrap_or((pair, ""));
            match key {
                "_HLS_msn" => reload.segment = Some(decimal(value).ok_or(ReloadError::Value("_HLS_msn"))?),
                "_HLS_part" => {
                    let number = decimal(value).and_then(|number| u32::try_from(number).ok());
                    reload.part = Some(number.ok_or(ReloadError::Value("_HLS_part"))?);
                }
                "_HLS_skip" => {
                    reload.skip = match value {
                        "YES" | "v2" => true,
                        _ => return Err(ReloadError::Value("_HLS_skip")),
                    };
                }
                _ => {}
            }
        }
        if reload.part.is_some() && reload.segment.is_none() {
            return Err(ReloadError::PartAlone);
        }
        Ok(reload)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn file_names_round_trip() {
        for name in [
            "0005a1b2c3d4_main_init.mp4",
            "0005a1b2c3d4_video1_seg17.mp4",
            "0005a1b2c3d4_main_seg0.ts",
            "0005a1b2c3d4_captions_seg3.vtt",
            "ffffffffffff_audio2_part18446744073709551615.mp4",
        ] {
            assert_eq!(MediaFile::parse(name).unwrap().to_string(), name);
        }
        assert_eq!(MediaFile::parse("0005a1b2c3d4_main_seg1.mp"), MediaFile::parse("0005a1b2c3d4_main_seg1.mp4"));
    }

    #[test]
    fn invalid_file_names_are_rejected() {
        for name in [
            "",
            "_",
            "0005a1b2c3d4_main_init.ts",
            "0005a1b2c3d4_main_seg3.vtt",
            "0005A1b2c3d4_main_seg1.mp4",
            "0005a1b2c3d4_main_seg01.mp4",
            "0005a1b2c3d4_main_seg+1.mp4",
            "0005a1b2c3d4_main_seg1.mp4/../x",
            "0005a1b2c3d4_audio0_seg1.mp4",
            "0005a1b2c3d4_audio01_seg1.mp4",
            "0005a1b2c3d4_main_seg18446744073709551616.mp4",
            "0005a1b2c3d4_main_seg.mp4",
        ] {
            assert_eq!(MediaFile::parse(name), None, "{name}");
        }
    }

    #[test]
    fn parses_reload_directives() {
        let reload = BlockingReload::parse("session=x&_HLS_msn=12&_HLS_part=3&_HLS_skip=YES").unwrap();
        assert_eq!(reload, BlockingReload { segment: Some(12), part: Some(3), skip: true });
        assert_eq!(BlockingReload::parse(""), Ok(BlockingReload::default()));
        assert_eq!(BlockingReload::parse("_HLS_part=1"), Err(ReloadError::PartAlone));
        for bad in ["_HLS_msn=", "_HLS_msn=-1", "_HLS_msn=1.5", "_HLS_msn=1&_HLS_part=4294967296", "_HLS_skip=NO"] {
            assert!(BlockingReload::parse(bad).is_err(), "{bad}");
        }
    }

    proptest! {
        #[test]
        fn arbitrary_text_does_not_panic(text in ".{0,60}") {
            if let Some(file) = MediaFile::parse(&text) {
                prop_assert_eq!(MediaFile::parse(&file.to_string()), Some(file));
            }
            let _ = BlockingReload::parse(&text);
        }
    }
}
