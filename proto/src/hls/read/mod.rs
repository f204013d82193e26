//! Parses playlists from remote servers (RFC 8216).
//!
//! This does not use `m3u8-rs`, which stops at the first line it cannot parse and returns a partial playlist that looks
//! complete. This parser skips unknown lines and reports malformed ones as errors.

mod attributes;
mod media;
mod multivariant;
mod tracker;

pub use media::{EncryptionKey, EncryptionMethod, MediaPart, MediaSegment, RemoteMedia, Resource};
pub use multivariant::{AudioRendition, RemoteMultivariant, RemoteVariant};
pub use tracker::{PlaylistTracker, TrackerAction};

use crate::limits::{HLS_PLAYLIST_LINES_MAX, HLS_PLAYLIST_URI_BYTES_MAX};

/// A playlist.
#[derive(Clone, Debug, PartialEq)]
pub enum RemotePlaylist {
    /// A playlist that lists other playlists.
    Multivariant(RemoteMultivariant),
    /// A playlist that lists segments.
    Media(RemoteMedia),
}

/// An error from parsing a playlist.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum PlaylistError {
    /// The `#EXTM3U` header is missing.
    #[error("not a playlist: it does not begin with #EXTM3U")]
    MissingHeader,
    /// The input is not valid UTF-8.
    #[error("the playlist is not valid UTF-8")]
    InvalidUtf8,
    /// The playlist has too many lines, or a URI is too long.
    #[error("the playlist is too large")]
    TooLarge,
    /// A tag has an invalid value.
    #[error("invalid {0} in the playlist")]
    Tag(&'static str),
}

impl RemotePlaylist {
    /// Parses a playlist.
    ///
    /// # Errors
    /// Fails if the input is not a valid playlist or exceeds the size limits.
    pub fn parse(bytes: &[u8]) -> Result<Self, PlaylistError> {
        let text = core::str::from_utf8(bytes).map_err(|_| PlaylistError::InvalidUtf8)?;
        // Section 4.1 forbids a byte order mark, but some editors add one.
        let text = text.trim_start_matches('\u{feff}');
        let mut lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
        if !lines.next().is_some_and(|line| line.starts_with("#EXTM3U")) {
            return Err(PlaylistError::MissingHeader);
        }
        let is_too_long = |line: &str| !line.starts_with('#') && line.len() > HLS_PLAYLIST_URI_BYTES_MAX;
        if lines.clone().count() > HLS_PLAYLIST_LINES_MAX || lines.clone().any(is_too_long) {
            return Err(PlaylistError::TooLarge);
        }
        let names_others = |line: &str| ["#EXT-X-STREAM-INF:", "#EXT-X-MEDIA:"].iter().any(|tag| line.starts_with(tag));
        if lines.clone().any(names_others) {
            return multivariant::parse(lines).map(Self::Multivariant);
        }
        media::parse(lines).map(Self::Media)
    }
}

/// Splits a line into tag and value. Returns `None` for URIs and comments.
fn tag(line: &str) -> Option<(&str, &str)> {
    line.starts_with("#EXT").then(|| line.split_once(':').unwrap_or((line, "")))
}

#[cfg(test)]
mod tests;
