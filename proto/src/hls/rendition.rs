//! Groups a stream's tracks into renditions, and finds the tracks that HLS cannot carry.

use core::fmt;
use core::str::FromStr;

use super::group::GroupMember;
use crate::bitstream::latm;
use crate::media::{Codec, Kind, OpaqueConfig, Track, TrackId, Tracks};
use crate::{mp4, opaque, ts};

/// The segment format, `hlsVariant`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Variant {
    /// MPEG-TS.
    Mpegts,
    /// Fragmented MP4.
    Fmp4,
    /// Fragmented MP4 with partial segments.
    LowLatency,
}

/// The tracks that one media playlist carries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Rendition {
    /// The video track and the first audio track, where present. In MPEG-TS, metadata tracks too.
    Main,
    /// Video only.
    Video,
    /// A single audio track, by zero-based index.
    Audio(u8),
    /// Like `Main`, for a stream whose audio was converted: the video track and the first AAC track.
    Converted,
    /// Like `Main`, for viewers that get no audio.
    Mute,
    /// Like `Mute`, with only the keyframes. It has only whole segments, because most parts would be empty.
    Keyframes,
    /// A member of the group of a path with `renditions`.
    Member(GroupMember),
    /// The path's captions in WebVTT. Like MPEG-TS, it has only whole segments.
    Captions,
}

impl fmt::Display for Rendition {
    /// Formats the name used in file names: `main`, `video1`, `audio2`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Main => f.write_str("main"),
            Self::Video => f.write_str("video1"),
            Self::Member(member) => member.fmt(f),
            Self::Mute => f.write_str("mute"),
            Self::Keyframes => f.write_str("keyframes"),
            Self::Captions => f.write_str("captions"),
            Self::Converted => f.write_str("aac"),
            Self::Audio(index) => write!(f, "audio{}", u16::from(*index) + 1),
        }
    }
}

impl FromStr for Rendition {
    type Err = ();

    fn from_str(name: &str) -> Result<Self, ()> {
        match name {
            "main" => Ok(Self::Main),
            "video1" => Ok(Self::Video),
            "mute" => Ok(Self::Mute),
            "keyframes" => Ok(Self::Keyframes),
            "captions" => Ok(Self::Captions),
            "aac" => Ok(Self::Converted),
            other => {
                let index = other.strip_prefix("audio").and_then(|number| number.parse::<u8>().ok()?.checked_sub(1));
                let found = index.map(Self::Audio).or_else(|| GroupMember::parse(other).map(Self::Member));
                // Accept only the canonical name, not `audio01`.
                found.filter(|this| this.to_string() == name).ok_or(())
            }
        }
    }
}

impl Variant {
    /// Whether this segment format can carry the codec in a form that players support.
    pub fn carries(self, codec: &Codec) -> bool {
        match self {
            Self::Mpegts => {
                let metadata = matches!(codec, Codec::Opaque(opaque) if opaque.label == "KLV");
                ts::carries(codec) && (metadata || !matches!(codec, Codec::Opaque(_)))
            }
            Self::Fmp4 | Self::LowLatency => match codec {
                Codec::H264(_) | Codec::H265(_) | Codec::Av1(_) | Codec::Vp9(_) => true,
                Codec::Aac(_) | Codec::Opus(_) | Codec::Ac3(_) | Codec::Flac(_) => true,
                // Players only support layer III. The layer is 0 until the first frame arrives.
                Codec::MpegAudio(audio) => matches!(audio.layer, 0 | 3),
                // Players support none of the opaque video codecs that MP4 can hold.
                Codec::Opaque(config) => is_latm(config),
                _ => false,
            },
        }
    }

    /// Returns the file extension of segments.
    pub const fn extension(self) -> &'static str {
        match self {
            Self::Mpegts => "ts",
            Self::Fmp4 | Self::LowLatency => "mp4",
        }
    }

    fn of_kind(self, tracks: &Tracks, kind: Kind) -> impl Iterator<Item = (TrackId, &Track)> {
        tracks.iter().filter(move |(_, track)| track.kind() == kind && self.carries(&track.codec))
    }
}

/// Whether every MSE or HLS player supports this audio codec muxed with video. Other codecs get their own playlist,
/// so that players without them can still show the video.
fn muxes_with_video(codec: &Codec) -> bool {
    match codec {
        Codec::Aac(_) | Codec::Opus(_) | Codec::Flac(_) | Codec::MpegAudio(_) => true,
        Codec::Opaque(config) => is_latm(config),
        _ => false,
    }
}

/// Whether the track is LATM, even if its configuration has not arrived yet.
fn is_latm(config: &OpaqueConfig) -> bool {
    opaque::codec(config).is_some() || latm::is_configured_in_band(config)
}

/// Returns a stream's renditions; empty if HLS supports none of its tracks.
pub fn renditions(variant: Variant, tracks: &Tracks) -> Vec<Rendition> {
    let video_count = variant.of_kind(tracks, Kind::Video).count();
    let audio_tracks: Vec<&Track> = variant.of_kind(tracks, Kind::Audio).map(|(_, track)| track).collect();
    match (variant, video_count, &audio_tracks[..]) {
        (_, 0, []) => Vec::new(),
        (Variant::Mpegts, ..) | (_, 0, [_]) | (_, _, []) => vec![Rendition::Main],
        (_, 1.., [only]) if muxes_with_video(&only.codec) => vec![Rendition::Main],
        (_, video_count, audio_tracks) => {
            let video = (video_count > 0).then_some(Rendition::Video);
            video.into_iter().chain((0..audio_tracks.len() as u8).map(Rendition::Audio)).collect()
        }
    }
}

/// Returns the tracks that no playlist carries: additional video tracks, additional audio tracks in MPEG-TS, and
/// unsupported codecs.
pub fn left_out(variant: Variant, tracks: &Tracks) -> Vec<(TrackId, &Track)> {
    let taken: Vec<TrackId> = renditions(variant, tracks)
        .into_iter()
        .flat_map(|rendition| rendition.members(variant, tracks).map(|(id, _)| id).collect::<Vec<_>>())
        .collect();
    tracks.iter().filter(|(id, _)| !taken.contains(id)).collect()
}

impl Rendition {
    /// Returns the rendition's tracks, including those with unknown parameters. Depends only on `tracks`, so a name
    /// means the same tracks on every node.
    fn members(self, variant: Variant, tracks: &Tracks) -> impl Iterator<Item = (TrackId, &Track)> {
        let video = variant.of_kind(tracks, Kind::Video).next();
        let audio = |index: usize| variant.of_kind(tracks, Kind::Audio).nth(index);
        let aac = || tracks.iter().find(|(_, track)| matches!(track.codec, Codec::Aac(_)));
        let (video, audio, metadata) = match self {
            // The segments of a member have only its video.
            Self::Video | Self::Member(GroupMember::Track(_) | GroupMember::Path(_)) => (video, None, false),
            Self::Audio(index) | Self::Member(GroupMember::Audio(index)) => (None, audio(index.into()), false),
            Self::Member(GroupMember::Aac) => (None, aac(), false),
            Self::Captions => (None, None, false),
            Self::Mute | Self::Keyframes => (video, None, variant == Variant::Mpegts),
            Self::Converted => (video, aac(), variant == Variant::Mpegts),
            Self::Main if variant == Variant::Mpegts => (video, audio(0), true),
            Self::Main => {
                (video, audio(0).filter(|(_, track)| video.is_none() || muxes_with_video(&track.codec)), false)
            }
        };
        let metadata = variant.of_kind(tracks, Kind::Data).filter(move |_| metadata);
        video.into_iter().chain(audio).chain(metadata)
    }

    /// Whether a track is one of the rendition's.
    pub(super) fn carries(self, variant: Variant, tracks: &Tracks, track: TrackId) -> bool {
        self.members(variant, tracks).any(|(id, _)| id == track)
    }

    /// Whether its audio is converted.
    pub const fn is_converted(self) -> bool {
        matches!(self, Self::Converted | Self::Member(GroupMember::Aac))
    }

    /// Whether it has no audio, whatever the stream's tracks are.
    pub const fn is_without_audio(self) -> bool {
        matches!(
            self,
            Self::Video
                | Self::Mute
                | Self::Keyframes
                | Self::Captions
                | Self::Member(GroupMember::Track(_) | GroupMember::Path(_))
        )
    }

    /// Whether it is an audio playlist that variants share.
    pub const fn is_audio(self) -> bool {
        matches!(self, Self::Audio(_) | Self::Member(GroupMember::Audio(_) | GroupMember::Aac))
    }

    /// Whether a track that players need from the start still lacks its codec parameters.
    pub(super) fn is_incomplete(self, variant: Variant, tracks: &Tracks) -> bool {
        self.tracks(variant, tracks).len() < self.members(variant, tracks).count()
    }

    /// Returns the tracks that currently go into segments: those with known parameters.
    pub fn tracks(self, variant: Variant, tracks: &Tracks) -> Vec<(TrackId, &Track)> {
        let known = |track: &Track| variant == Variant::Mpegts || mp4::init([track]).is_some();
        self.members(variant, tracks).filter(|(_, track)| known(track)).collect()
    }
}
