//! The parameters of `/list` and `/get`, with MediaMTX's names. Times are microseconds since 1970.

use std::ops::Range;
use std::time::Duration;

use weft_config::value::parse_duration;
use weft_proto::media::Language;
use weft_proto::query::query_value;
use weft_proto::recording::GapPolicy;
use weft_proto::time::parse_iso8601;

use super::error::PlaybackError;
use super::timeline::date;
use super::tracks::StoredTrackFilter;

const SNAPSHOT_MICROS: i64 = 2_000_000;

/// The kind of file that is downloaded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DownloadFormat {
    /// Fragmented MP4, which starts at once and can have any length.
    Fmp4,
    /// Plain MP4 with sample tables.
    Mp4,
    /// An HLS playlist.
    Playlist,
}

/// The audio that is served.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PlaybackAudio {
    Original,
    /// G.711 and LPCM are converted to AAC.
    Aac,
}

/// `start` and `end` of `/list`; either may be left out.
pub(super) fn list_interval(query: &str) -> Result<Range<i64>, PlaybackError> {
    Ok(time(query, "start")?.unwrap_or(i64::MIN)..time(query, "end")?.unwrap_or(i64::MAX))
}

/// `start` and `duration` of `/get`.
pub(super) fn download_interval(query: &str) -> Result<Range<i64>, PlaybackError> {
    let start = time(query, "start")?.ok_or_else(|| invalid_time("start"))?;
    let text = query_value(query, "duration").unwrap_or_default();
    // Older clients of MediaMTX write `1m30s`.
    let duration = text.parse().map_or_else(|_| parse_duration(&text), |secs| Duration::try_from_secs_f64(secs).ok());
    let duration = duration.ok_or_else(|| PlaybackError::BadRequest("invalid duration: expected seconds".into()))?;
    Ok(start..start.saturating_add(i64::try_from((duration.as_nanos() + 500) / 1000).unwrap_or(i64::MAX)))
}

/// `start` of `/snapshot.jpg`, as an interval that has a frame at any usual rate.
pub(super) fn snapshot_interval(query: &str) -> Result<Range<i64>, PlaybackError> {
    let start = time(query, "start")?.ok_or_else(|| invalid_time("start"))?;
    Ok(start..start.saturating_add(SNAPSHOT_MICROS))
}

/// `exact` of `/snapshot.jpg`.
pub(super) fn is_exact(query: &str) -> Result<bool, PlaybackError> {
    match query_value(query, "exact").unwrap_or_default().as_str() {
        "" | "0" | "no" | "false" => Ok(false),
        "1" | "yes" | "true" => Ok(true),
        _ => Err(PlaybackError::BadRequest("invalid exact: expected 1 or 0".into())),
    }
}

/// `start` and `duration` of a playlist, which has no end without `duration`.
pub(super) fn playlist_interval(query: &str) -> Result<Range<i64>, PlaybackError> {
    match query_value(query, "duration").filter(|text| !text.is_empty()) {
        Some(_) => download_interval(query),
        None => Ok(time(query, "start")?.ok_or_else(|| invalid_time("start"))?..i64::MAX),
    }
}

/// Returns the query of `/get` for another interval.
pub(super) fn with_interval(query: &str, interval: &Range<i64>) -> String {
    let others = query.split('&').filter(|pair| !pair.starts_with("start=") && !pair.starts_with("duration="));
    let seconds = (interval.end - interval.start) as f64 / 1e6;
    format!("{}&start={}&duration={seconds}", others.collect::<Vec<_>>().join("&"), date(interval.start))
}

/// `format` of `/get`.
pub(super) fn download_format(query: &str) -> Result<DownloadFormat, PlaybackError> {
    match query_value(query, "format").unwrap_or_default().as_str() {
        "" | "fmp4" => Ok(DownloadFormat::Fmp4),
        "mp4" => Ok(DownloadFormat::Mp4),
        "hls" => Ok(DownloadFormat::Playlist),
        _ => Err(PlaybackError::BadRequest("invalid format: expected fmp4, mp4 or hls".into())),
    }
}

/// `audio` of `/get`, and of the URLs in its playlists.
pub(super) fn audio(query: &str) -> Result<PlaybackAudio, PlaybackError> {
    match query_value(query, "audio").unwrap_or_default().as_str() {
        "" | "original" => Ok(PlaybackAudio::Original),
        "aac" => Ok(PlaybackAudio::Aac),
        _ => Err(PlaybackError::BadRequest("invalid audio: expected aac or original".into())),
    }
}

/// `language` of `/get`, and of the URLs in its playlists. Recordings store no region, so `pt-BR` means `pt`.
pub(super) fn language(query: &str) -> StoredTrackFilter {
    match query_value(query, "language") {
        Some(tag) => StoredTrackFilter::Language(tag.split('-').next().and_then(Language::named)),
        None => StoredTrackFilter::All,
    }
}

/// `track` in the URLs of a playlist with audio renditions.
pub(super) fn rendition(query: &str) -> Result<Option<StoredTrackFilter>, PlaybackError> {
    let Some(name) = query_value(query, "track") else { return Ok(None) };
    if name == "video" {
        return Ok(Some(StoredTrackFilter::Video));
    }
    let index = name.strip_prefix("audio").and_then(|number| number.parse::<usize>().ok()?.checked_sub(1));
    let invalid = || PlaybackError::BadRequest("invalid track: expected video, audio1, audio2 and so on".into());
    Ok(Some(StoredTrackFilter::Audio(index.ok_or_else(invalid)?)))
}

/// `gaps` of `/list` and `/get`.
pub(super) fn gap_policy(query: &str) -> Result<GapPolicy, PlaybackError> {
    match query_value(query, "gaps").unwrap_or_default().as_str() {
        "" | "stop" => Ok(GapPolicy::Stop),
        "skip" => Ok(GapPolicy::Skip),
        _ => Err(PlaybackError::BadRequest("invalid gaps: expected stop or skip".into())),
    }
}

fn time(query: &str, name: &str) -> Result<Option<i64>, PlaybackError> {
    let Some(text) = query_value(query, name).filter(|text| !text.is_empty()) else { return Ok(None) };
    parse_iso8601(&text).map(|time| Some(time.unix_micros())).ok_or_else(|| invalid_time(name))
}

fn invalid_time(name: &str) -> PlaybackError {
    PlaybackError::BadRequest(format!(
        "invalid {name}: expected a time like 2026-01-31T12:00:00Z, with + written as %2B"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn intervals_parse_as_in_mediamtx() {
        let of =
            |duration: &str| download_interval(&format!("start=1970-01-01T01:00:01%2B01:00&duration={duration}")).ok();
        assert_eq!(of("0.3"), Some(1_000_000..1_300_000));
        assert_eq!(of("1m30s"), Some(1_000_000..91_000_000));
        assert_eq!(of("1e18"), Some(1_000_000..i64::MAX));
        assert_eq!(["", "-1", "NaN", "inf", "soon"].map(of), [const { None }; 5]);
        assert!(download_interval("duration=1").is_err() && list_interval("end=today").is_err());
        assert_eq!(list_interval("start=").ok(), Some(i64::MIN..i64::MAX));
    }
}
