//! The format of the second storage: the keys of its objects.
//!
//! A key holds all that playback needs before it reads samples, so one listing answers a query:
//!
//! ```text
//! PATH/YYYY-MM-DD/HH-MM-SS-ffffffZ_OFFSET_DURATION_TRACKS[_STREAM_NUMBER_DTS][@copy].EXTENSION
//! ```

use core::fmt::Write as _;

use super::copies::{COPY_MARK, is_copy};
use super::run::SegmentSummary;
use crate::id::PathName;
use crate::mp4::SegmentLink;
use crate::time::{CivilTime, WallClock, parse_iso8601};

/// A segment in the second storage.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredSegment {
    /// The start by which the API names it. It is that of its local file name, which may be rounded.
    pub listed_micros: i64,
    /// Its `file` is the object's key.
    pub summary: SegmentSummary,
}

impl StoredSegment {
    /// Returns the beginning of the keys of all segments with this start.
    pub fn key_prefix(path: &PathName, listed_micros: i64) -> String {
        let CivilTime { year, month, day, hour, minute, second, micros } =
            CivilTime::in_utc(WallClock::from_unix_micros(listed_micros));
        format!("{path}/{year:04}-{month:02}-{day:02}/{hour:02}-{minute:02}-{second:02}-{micros:06}Z_")
    }

    /// Returns the key for a local segment.
    pub fn key(path: &PathName, listed_micros: i64, local: &SegmentSummary) -> String {
        let mut key = format!(
            "{}{}_{}_{:08x}",
            Self::key_prefix(path, listed_micros),
            local.start_micros.saturating_sub(listed_micros),
            local.duration_micros,
            local.tracks_checksum
        );
        if let Some(SegmentLink { stream, number, dts_micros, .. }) = local.link {
            // Writing to a string cannot fail.
            let _ = write!(key, "_{:032x}_{number}_{dts_micros}", u128::from_be_bytes(stream));
        }
        let mark = if is_copy(&local.file) { COPY_MARK } else { "" };
        format!("{key}{mark}.{}", local.file.rsplit('.').next().unwrap_or_default())
    }

    /// Parses a key. Returns `None` for any other object.
    pub fn parse(key: &str) -> Option<Self> {
        let stem = key.strip_suffix(".mp4").or_else(|| key.strip_suffix(".ts"))?;
        let mut parts = stem.strip_suffix(COPY_MARK).unwrap_or(stem).rsplit('/');
        let (mut fields, day) = (parts.next()?.split('_'), parts.next()?);
        let (time, fraction) = fields.next()?.rsplit_once('-')?;
        let listed_micros = parse_iso8601(&format!("{day}T{}.{fraction}", time.replace('-', ":")))?.unix_micros();
        let start_micros = listed_micros.checked_add(fields.next()?.parse().ok()?)?;
        let duration_micros = fields.next()?.parse().ok().filter(|micros| *micros >= 0)?;
        let tracks_checksum = u32::from_str_radix(fields.next()?, 16).ok()?;
        let link = match fields.next() {
            None => None,
            Some(stream) => Some(SegmentLink {
                stream: u128::from_str_radix(stream, 16).ok()?.to_be_bytes(),
                number: fields.next()?.parse().ok()?,
                dts_micros: fields.next()?.parse().ok()?,
                wall_micros: start_micros,
            }),
        };
        let summary = SegmentSummary { file: key.to_owned(), start_micros, duration_micros, link, tracks_checksum };
        fields.next().is_none().then_some(Self { listed_micros, summary })
    }

    /// Returns the start of the day that a key's last folder names, or `None` if it is another folder.
    pub fn day_start(folder: &str) -> Option<i64> {
        Some(parse_iso8601(&format!("{}T00:00:00Z", folder.rsplit('/').next()?))?.unix_micros())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LISTED: i64 = 1_795_765_236_000_000;

    #[test]
    fn keys_keep_their_format() {
        let start_micros = LISTED - 250;
        let link = SegmentLink { stream: [0xab; 16], number: 7, dts_micros: -40, wall_micros: start_micros };
        let stream = "ab".repeat(16);
        for (file, link, rest) in
            [("r/1.mp4", Some(link), format!("_{stream}_7_-40.mp4")), ("r/1@copy.ts", None, "@copy.ts".into())]
        {
            let local =
                SegmentSummary { file: file.into(), start_micros, duration_micros: 5000, link, tracks_checksum: 31 };
            let key = StoredSegment::key(&PathName::new("a/b_c").unwrap(), LISTED, &local);
            assert_eq!(key, format!("a/b_c/2026-11-27/07-40-36-000000Z_-250_5000_0000001f{rest}"));
            let summary = SegmentSummary { file: key.clone(), ..local };
            assert_eq!(StoredSegment::parse(&key), Some(StoredSegment { listed_micros: LISTED, summary }));
            for other in [format!("{key}.outline"), key.replace("5000", "-1"), key.replace("11-27", "13-27")] {
                assert_eq!(StoredSegment::parse(&other), None, "{other}");
            }
        }
        assert_eq!(["a/1970-01-02", "a/b"].map(StoredSegment::day_start), [Some(86_400_000_000), None]);
    }
}
