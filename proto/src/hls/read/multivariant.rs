//! Multivariant playlists (section 4.3.4) and variant selection.

use super::attributes::AttributeList;
use super::{PlaylistError, tag};
use crate::limits::TRACKS_MAX;
use crate::media::{AudioRole, Language, TrackTags};

/// Variants and renditions of one programme.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RemoteMultivariant {
    /// The variant streams.
    pub streams: Vec<RemoteVariant>,
    /// Audio renditions that have their own playlists.
    pub audio: Vec<AudioRendition>,
}

/// A variant (`EXT-X-STREAM-INF`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemoteVariant {
    /// The URI of the media playlist.
    pub uri: String,
    /// The peak bit rate in bits per second.
    pub bandwidth: u64,
    /// The codec names (RFC 6381), if listed.
    pub codecs: Vec<String>,
    /// The variant's audio group.
    pub audio: Option<String>,
}

/// An audio rendition (`EXT-X-MEDIA`) with its own playlist.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AudioRendition {
    /// The URI of the media playlist.
    pub uri: String,
    /// The group to which it belongs.
    pub group: String,
    /// Its language and purpose.
    pub tags: TrackTags,
}

/// Prefixes of the supported codecs' names, in lower case. Some origins omit the profile (`avc1,mp4a`) or use common names.
const SUPPORTED: [&str; 20] = [
    "avc1", "avc3", "h264", "hvc1", "hev1", "h265", "hevc", "av01", "vp08", "vp8", "vp09", "vp9", "mp4a", "aac", "mp3",
    "opus", "ac-3", "flac", "mp4v", "dvh1",
];

/// Prefixes of subtitle codecs, which are ignored.
const SUBTITLES: [&str; 3] = ["stpp", "wvtt", "tx3g"];

impl RemoteMultivariant {
    /// Selects the highest-bandwidth variant whose codecs are all supported or unlisted. Falls back to variants with at
    /// least one supported codec.
    pub fn best(&self) -> Option<&RemoteVariant> {
        let is_known = |name: &String| SUPPORTED.iter().any(|known| name.to_ascii_lowercase().starts_with(known));
        let rank = |stream: &RemoteVariant| {
            let mut media =
                stream.codecs.iter().filter(|name| !SUBTITLES.iter().any(|known| name.starts_with(known))).peekable();
            (media.peek().is_none() || media.all(is_known), stream.bandwidth)
        };
        let usable =
            self.streams.iter().filter(|stream| stream.codecs.is_empty() || stream.codecs.iter().any(is_known));
        // On a tie, keep the playlist's order.
        usable.reduce(|best, other| if rank(other) > rank(best) { other } else { best })
    }

    /// Returns a variant's audio renditions.
    pub fn audio_of(&self, stream: &RemoteVariant) -> impl Iterator<Item = &AudioRendition> {
        let group = stream.audio.clone();
        self.audio.iter().filter(move |rendition| Some(&rendition.group) == group.as_ref())
    }
}

pub(super) fn parse<'a>(lines: impl Iterator<Item = &'a str>) -> Result<RemoteMultivariant, PlaylistError> {
    let mut playlist = RemoteMultivariant::default();
    let mut next: Option<RemoteVariant> = None;
    for line in lines {
        match tag(line) {
            Some(("#EXT-X-STREAM-INF", value)) => next = Some(stream(AttributeList::new(value))?),
            Some(("#EXT-X-MEDIA", value)) => {
                let attributes = AttributeList::new(value);
                let (uri, group) = (attributes.get("URI"), attributes.get("GROUP-ID"));
                if let (Some("AUDIO"), Some(uri), Some(group)) = (attributes.get("TYPE"), uri, group)
                    && playlist.audio.len() < TRACKS_MAX
                {
                    playlist.audio.push(AudioRendition {
                        uri: uri.to_owned(),
                        group: group.to_owned(),
                        tags: tags(&attributes),
                    });
                }
            }
            None if !line.starts_with('#') => {
                if let Some(stream) = next.take() {
                    playlist.streams.push(RemoteVariant { uri: line.to_owned(), ..stream });
                }
            }
            _ => {}
        }
    }
    Ok(playlist)
}

fn tags(attributes: &AttributeList<'_>) -> TrackTags {
    // A region, as in `pt-BR`, has no place in the other protocols.
    let language = attributes.get("LANGUAGE").and_then(|tag| Language::named(tag.split('-').next()?));
    let role = match attributes.get("CHARACTERISTICS").unwrap_or_default() {
        names if names.contains("public.accessibility.describes-video") => AudioRole::Description,
        names if names.contains("public.accessibility.enhances-speech-intelligibility") => AudioRole::HearingImpaired,
        _ => AudioRole::Main,
    };
    TrackTags { language, role, ..TrackTags::default() }
}

fn stream(attributes: AttributeList<'_>) -> Result<RemoteVariant, PlaylistError> {
    let bandwidth = attributes.get("BANDWIDTH").unwrap_or("0");
    let codecs = attributes.get("CODECS").unwrap_or_default();
    Ok(RemoteVariant {
        uri: String::new(),
        bandwidth: bandwidth.parse().map_err(|_| PlaylistError::Tag("BANDWIDTH"))?,
        codecs: codecs.split(',').map(|name| name.trim().to_owned()).filter(|name| !name.is_empty()).collect(),
        audio: attributes.get("AUDIO").map(str::to_owned),
    })
}
