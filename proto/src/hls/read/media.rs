//! Media playlists (sections 4.3.2 and 4.3.3).

use core::time::Duration;
use std::sync::Arc;

use bytes::Bytes;

use super::attributes::AttributeList;
use super::{PlaylistError, tag};
use crate::hex::from_hex;
use crate::limits::{HLS_PLAYLIST_LINES_MAX, HLS_PLAYLIST_URI_BYTES_MAX};
use crate::time::{WallClock, parse_iso8601};

/// A parsed media playlist.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RemoteMedia {
    /// `EXT-X-TARGETDURATION`: the maximum segment duration.
    pub target: Duration,
    /// The segments in order.
    pub segments: Vec<MediaSegment>,
    /// `EXT-X-ENDLIST`: no more segments will be added.
    pub is_ended: bool,
    /// `EXT-X-PLAYLIST-TYPE:VOD`: the playlist lists the whole stream.
    pub is_on_demand: bool,
    /// `CAN-BLOCK-RELOAD`: the server supports blocking playlist reloads.
    pub can_block: bool,
    /// `EXT-X-PART-INF`: the maximum part duration, if segments have parts.
    pub part_target: Option<Duration>,
    /// The incomplete segment, if any of its parts are listed. It has their total duration and an empty URI.
    pub open: Option<Box<MediaSegment>>,
    /// `EXT-X-PRELOAD-HINT`: the next part, unless its byte range is open-ended.
    pub hint: Option<Resource>,
    /// `EXT-X-DATERANGE`: the sections of SCTE-35, each with the date of its splice.
    pub splices: Vec<(WallClock, Bytes)>,
}

/// A segment.
#[derive(Clone, Debug, PartialEq)]
pub struct MediaSegment {
    /// The media sequence number.
    pub sequence: u64,
    /// The discontinuity sequence number. Timestamps are only continuous while it stays the same.
    pub discontinuity: u64,
    /// The location of the segment.
    pub resource: Resource,
    /// The duration of the segment.
    pub duration: Duration,
    /// The initialisation segment for fragmented MP4 (`EXT-X-MAP`).
    pub map: Option<Arc<Resource>>,
    /// The key of the segment, if it is encrypted.
    pub key: Option<Arc<EncryptionKey>>,
    /// The key of the initialisation segment, if it is encrypted.
    pub map_key: Option<Arc<EncryptionKey>>,
    /// The wall-clock time of the first frame.
    pub date: Option<WallClock>,
    /// Whether the segment is missing (`EXT-X-GAP`).
    pub is_gap: bool,
    /// The listed parts (`EXT-X-PART`).
    pub parts: Vec<MediaPart>,
}

/// A part of a segment (RFC 8216bis section 4.4.4.9).
#[derive(Clone, Debug, PartialEq)]
pub struct MediaPart {
    /// The location of the part.
    pub resource: Resource,
    /// The duration of the part.
    pub duration: Duration,
    /// Whether decoding can start at this part.
    pub is_independent: bool,
    /// Whether the part is missing.
    pub is_gap: bool,
}

/// A URI with an optional byte range.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Resource {
    /// The URI, usually relative to the playlist.
    pub uri: String,
    /// The offset and length, or `None` for the whole resource.
    pub range: Option<(u64, u64)>,
}

/// How segments are encrypted (`EXT-X-KEY`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EncryptionKey {
    /// The encryption method.
    pub method: EncryptionMethod,
    /// The URI of the key.
    pub uri: String,
    /// The initialisation vector. Defaults to the segment's sequence number.
    pub iv: Option<[u8; 16]>,
}

/// A segment encryption method.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EncryptionMethod {
    /// AES-128 in CBC mode over the whole segment.
    Aes128,
    /// Any other method, identified by name.
    Other(String),
}

impl EncryptionKey {
    /// The initialisation vector of a segment (section 5.2).
    pub fn iv_for(&self, sequence: u64) -> [u8; 16] {
        self.iv.unwrap_or_else(|| u128::from(sequence).to_be_bytes())
    }
}

/// Parser state that applies to subsequent segments.
#[derive(Debug, Default)]
struct MediaPlaylistParser {
    playlist: RemoteMedia,
    sequence: u64,
    discontinuity: u64,
    map: Option<(Arc<Resource>, Option<Arc<EncryptionKey>>)>,
    key: Option<Arc<EncryptionKey>>,
    /// Applies to the next segment only.
    duration: Option<Duration>,
    range: Option<(u64, Option<u64>)>,
    date: Option<WallClock>,
    is_gap: bool,
    parts: Vec<MediaPart>,
    /// The URI and end offset of the previous byte range.
    range_end: Option<(String, u64)>,
    part_range_end: Option<(String, u64)>,
    /// The number of parts listed so far.
    all_parts: usize,
}

pub(super) fn parse<'a>(lines: impl Iterator<Item = &'a str>) -> Result<RemoteMedia, PlaylistError> {
    let mut parser = MediaPlaylistParser::default();
    for line in lines {
        match tag(line) {
            Some((name, value)) => parser.tag(name, value)?,
            None if line.starts_with('#') => {}
            None => parser.segment(line)?,
        }
    }
    parser.finish()
}

/// Section 4.3.2.7.1. The end of a break has the start of that break, unless it stands alone.
fn splices(attributes: AttributeList<'_>) -> Vec<(WallClock, Bytes)> {
    let date = |name| attributes.get(name).and_then(parse_iso8601);
    let Some(start) = date("START-DATE") else { return Vec::new() };
    let duration = attributes.get("DURATION").and_then(seconds).unwrap_or_default();
    let after_duration = WallClock::from_unix_micros(start.unix_micros().saturating_add(duration.as_micros() as i64));
    let end = date("END-DATE").unwrap_or(after_duration);
    let section = |(name, date)| Some((date, from_hex(attributes.get(name)?.get("0x".len()..)?)?));
    [("SCTE35-OUT", start), ("SCTE35-CMD", start), ("SCTE35-IN", end)].into_iter().filter_map(section).collect()
}

impl MediaPlaylistParser {
    fn tag(&mut self, name: &str, value: &str) -> Result<(), PlaylistError> {
        let number = |name| value.trim().parse::<u64>().map_err(|_| PlaylistError::Tag(name));
        match name {
            "#EXT-X-TARGETDURATION" => {
                // This should be an integer, but some servers write a decimal.
                self.playlist.target = seconds(value).ok_or(PlaylistError::Tag("EXT-X-TARGETDURATION"))?;
            }
            "#EXT-X-MEDIA-SEQUENCE" if self.playlist.segments.is_empty() => {
                self.sequence = number("EXT-X-MEDIA-SEQUENCE")?;
            }
            "#EXT-X-DISCONTINUITY-SEQUENCE" if self.playlist.segments.is_empty() => {
                self.discontinuity = number("EXT-X-DISCONTINUITY-SEQUENCE")?;
            }
            "#EXTINF" => {
                let value = value.split(',').next().unwrap_or_default();
                self.duration = Some(seconds(value).ok_or(PlaylistError::Tag("EXTINF"))?);
            }
            "#EXT-X-BYTERANGE" => self.range = Some(range(value).ok_or(PlaylistError::Tag("EXT-X-BYTERANGE"))?),
            "#EXT-X-DISCONTINUITY" => self.discontinuity = self.discontinuity.saturating_add(1),
            "#EXT-X-PROGRAM-DATE-TIME" => self.date = parse_iso8601(value.trim()),
            "#EXT-X-GAP" => self.is_gap = true,
            "#EXT-X-KEY" => self.key = key(AttributeList::new(value))?.map(Arc::new),
            "#EXT-X-MAP" => self.map = Some((map(AttributeList::new(value))?.into(), self.key.clone())),
            // Delta updates are never requested, and ignoring the tag would misnumber the segments.
            "#EXT-X-SKIP" => return Err(PlaylistError::Tag("EXT-X-SKIP")),
            "#EXT-X-PART-INF" => {
                let target = AttributeList::new(value).get("PART-TARGET").and_then(seconds);
                // An invalid value is not fatal, because whole segments can still be read.
                self.playlist.part_target = target.filter(|target| !target.is_zero());
            }
            "#EXT-X-SERVER-CONTROL" => {
                self.playlist.can_block = AttributeList::new(value).get("CAN-BLOCK-RELOAD") == Some("YES");
            }
            "#EXT-X-PART" => self.part(AttributeList::new(value))?,
            "#EXT-X-PRELOAD-HINT" => self.playlist.hint = hint(AttributeList::new(value)).or(self.playlist.hint.take()),
            "#EXT-X-DATERANGE" => self.playlist.splices.extend(splices(AttributeList::new(value))),
            "#EXT-X-ENDLIST" => self.playlist.is_ended = true,
            "#EXT-X-PLAYLIST-TYPE" => self.playlist.is_on_demand = value.trim() == "VOD",
            _ => {}
        }
        Ok(())
    }

    fn segment(&mut self, uri: &str) -> Result<(), PlaylistError> {
        let range = self.range.take();
        let range = resolve_range(range, &mut self.range_end, uri).ok_or(PlaylistError::Tag("EXT-X-BYTERANGE"))?;
        let duration = self.duration.take().unwrap_or(self.playlist.target);
        let segment = self.take(Resource { uri: uri.to_owned(), range }, duration);
        self.playlist.segments.push(segment);
        self.sequence = self.sequence.checked_add(1).ok_or(PlaylistError::Tag("EXT-X-MEDIA-SEQUENCE"))?;
        Ok(())
    }

    fn take(&mut self, resource: Resource, duration: Duration) -> MediaSegment {
        let (map, map_key) = self.map.clone().unzip();
        MediaSegment {
            sequence: self.sequence,
            discontinuity: self.discontinuity,
            resource,
            duration,
            map,
            key: self.key.clone(),
            map_key: map_key.flatten(),
            date: self.date.take(),
            is_gap: core::mem::take(&mut self.is_gap),
            parts: core::mem::take(&mut self.parts),
        }
    }

    fn part(&mut self, attributes: AttributeList<'_>) -> Result<(), PlaylistError> {
        const TAG: PlaylistError = PlaylistError::Tag("EXT-X-PART");
        let uri = attributes.get("URI").ok_or(TAG)?;
        let declared = match attributes.get("BYTERANGE") {
            Some(text) => Some(range(text).ok_or(TAG)?),
            None => None,
        };
        let range = resolve_range(declared, &mut self.part_range_end, uri).ok_or(TAG)?;
        let duration = attributes.get("DURATION").and_then(seconds).ok_or(TAG)?;
        let is = |name| attributes.get(name) == Some("YES");
        self.all_parts += 1;
        if self.all_parts > HLS_PLAYLIST_LINES_MAX || uri.len() > HLS_PLAYLIST_URI_BYTES_MAX {
            return Err(PlaylistError::TooLarge);
        }
        let resource = Resource { uri: uri.to_owned(), range };
        self.parts.push(MediaPart { resource, duration, is_independent: is("INDEPENDENT"), is_gap: is("GAP") });
        Ok(())
    }

    /// Parts after the last segment form the incomplete segment.
    fn finish(mut self) -> Result<RemoteMedia, PlaylistError> {
        if !self.parts.is_empty() {
            let duration = self.parts.iter().map(|part| part.duration).sum();
            let placeholder = Resource { uri: String::new(), range: None };
            self.playlist.open = Some(Box::new(self.take(placeholder, duration)));
        }
        Ok(self.playlist)
    }
}

/// Resolves a byte range. A range without an offset continues the previous one, which must have the same URI.
fn resolve_range(
    range: Option<(u64, Option<u64>)>,
    before: &mut Option<(String, u64)>,
    uri: &str,
) -> Option<Option<(u64, u64)>> {
    let range = match range {
        None => None,
        Some((length, Some(start))) => Some((start, length)),
        Some((length, None)) => Some((before.take().filter(|(before, _)| before == uri).map(|(_, end)| end)?, length)),
    };
    *before = range.map(|(start, length)| (uri.to_owned(), start.saturating_add(length)));
    Some(range)
}

/// Parses a preload hint for a part. Open-ended ranges are ignored, because they may span later parts.
fn hint(attributes: AttributeList<'_>) -> Option<Resource> {
    if attributes.get("TYPE") != Some("PART") {
        return None;
    }
    let uri = attributes.get("URI").filter(|uri| uri.len() <= HLS_PLAYLIST_URI_BYTES_MAX)?.to_owned();
    let number = |name| attributes.get(name).map(|text| text.parse::<u64>().ok());
    match (number("BYTERANGE-START"), number("BYTERANGE-LENGTH")) {
        (None, None) => Some(Resource { uri, range: None }),
        (start, Some(Some(length))) => Some(Resource { uri, range: Some((start.unwrap_or(Some(0))?, length)) }),
        _ => None,
    }
}

/// Parses a duration in seconds, up to one day.
fn seconds(text: &str) -> Option<Duration> {
    const DAY: f64 = 86_400.0;
    let seconds: f64 = text.trim().parse().ok()?;
    (0.0..=DAY).contains(&seconds).then(|| Duration::from_secs_f64(seconds))
}

/// Parses `length[@start]`.
fn range(text: &str) -> Option<(u64, Option<u64>)> {
    let text = text.trim();
    match text.split_once('@') {
        Some((length, start)) => Some((length.parse().ok()?, Some(start.parse().ok()?))),
        None => Some((text.parse().ok()?, None)),
    }
    .filter(|(length, _)| *length > 0)
}

fn map(attributes: AttributeList<'_>) -> Result<Resource, PlaylistError> {
    const TAG: PlaylistError = PlaylistError::Tag("EXT-X-MAP");
    let uri = attributes.get("URI").ok_or(TAG)?.to_owned();
    let range = match attributes.get("BYTERANGE") {
        Some(text) => range(text).map(|(length, start)| Some((start.unwrap_or(0), length))).ok_or(TAG)?,
        None => None,
    };
    Ok(Resource { uri, range })
}

fn key(attributes: AttributeList<'_>) -> Result<Option<EncryptionKey>, PlaylistError> {
    const TAG: PlaylistError = PlaylistError::Tag("EXT-X-KEY");
    let method = match attributes.get("METHOD").ok_or(TAG)? {
        "NONE" => return Ok(None),
        "AES-128" => EncryptionMethod::Aes128,
        other => EncryptionMethod::Other(other.to_owned()),
    };
    let iv = match attributes.get("IV") {
        Some(text) => {
            let digits = text.strip_prefix("0x").or(text.strip_prefix("0X")).ok_or(TAG)?;
            Some(u128::from_str_radix(digits, 16).map_err(|_| TAG)?.to_be_bytes())
        }
        None => None,
    };
    Ok(Some(EncryptionKey { method, uri: attributes.get("URI").unwrap_or_default().to_owned(), iv }))
}
