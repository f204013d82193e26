//! Converts between tracks and session descriptions (RFC 8866).
//!
//! `sdp-types` handles the syntax. This module first repairs the malformed SDP of real cameras, then interprets each
//! codec's `rtpmap` and `fmtp`. An unrecognised media section becomes an opaque track and is forwarded unchanged.

mod fmtp;
mod media;
mod names;
mod parse;
mod repair;
mod write;

pub(crate) use names::label_named;
pub use parse::{SdpError, parse};
pub use write::{WriteDelivery, WriteParams, is_described, payload_type, write, write_secure, write_some};

use crate::media::{Kind, Track};

/// The parts of an SDP that Weft uses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionDescription {
    /// The session's name (`s=`), may be empty.
    pub title: String,
    /// The program that has written the description (`a=tool`).
    pub tool: Option<String>,
    /// The aggregate control URI (`a=control` of the session, RFC 2326 appendix C.1.1), often `*`.
    pub control: Option<String>,
    /// The media sections in order; one to [`crate::limits::TRACKS_MAX`].
    pub media: Vec<MediaDescription>,
}

impl SessionDescription {
    /// Returns the indices of the sections that the server sends: all but back channels, which ONVIF marks `sendonly`.
    ///
    /// Some cameras (IDS uEye) mark their own output `sendonly`. A source must send something, so the attribute is
    /// ignored if all audio and video sections have it. It is always ignored for video, which no camera receives.
    pub fn sent(&self) -> Vec<usize> {
        let is_media = |media: &&MediaDescription| media.track.kind() != Kind::Data;
        let all_send_only = self.media.iter().filter(is_media).all(MediaDescription::is_back_channel);
        let is_sent =
            |media: &MediaDescription| all_send_only || media.track.kind() == Kind::Video || !media.is_back_channel();
        self.media.iter().enumerate().filter(|(_, media)| is_sent(media)).map(|(section, _)| section).collect()
    }
}

/// Builds a track from a payload type and its `rtpmap` and `fmtp` values.
pub fn track_of(kind: Kind, payload_type: u8, rtpmap: &str, fmtp: Option<&str>) -> Track {
    let media = match kind {
        Kind::Video => "video",
        Kind::Audio => "audio",
        Kind::Data => "application",
    };
    media::MediaFormat { media, payload_type, rtpmap: Some(rtpmap), fmtp }.track().0
}

/// One media section.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MediaDescription {
    /// Codec and clock.
    pub track: Track,
    /// The RTP payload type.
    pub payload_type: u8,
    /// All payload types that the section lists.
    pub formats: Vec<u8>,
    /// For a back channel, the payload types that the client may choose from, with their tracks.
    pub choices: Vec<(u8, Track)>,
    /// How AAC access units are packed; meaningless for other codecs.
    pub au_headers: AuHeaderLengths,
    /// The control URI of the track (`a=control`), absolute or relative.
    pub control: Option<String>,
    /// The direction attribute.
    pub direction: Direction,
    /// The port in `m=`; 0 if RTSP negotiates it.
    pub port: u16,
    /// The address in the section's `c=`, or else the session's, without TTL.
    pub address: Option<String>,
    /// Whether the profile is `RTP/SAVP` or `RTP/SAVPF`.
    pub is_secure: bool,
    /// The MIKEY message of the section's `a=key-mgmt`, or else the session's, in Base64 (RFC 4567 section 3.1).
    pub mikey: Option<String>,
}

/// The media direction (RFC 8866 section 6.7), from the viewpoint of the client that reads the description.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Direction {
    /// Both directions, or unspecified.
    #[default]
    Both,
    /// The client only receives: an ordinary track.
    RecvOnly,
    /// The client only sends: an ONVIF back channel (ONVIF streaming specification section 5.3).
    SendOnly,
    /// No media flows.
    Inactive,
}

/// Bit lengths of the AU header fields that precede AAC access units (RFC 3640 section 4.1).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AuHeaderLengths {
    /// Length of the access unit size field (`sizelength`).
    pub size: u8,
    /// Length of the first access unit's index field (`indexlength`).
    pub index: u8,
    /// Length of the index delta field of later access units (`indexdeltalength`).
    pub index_delta: u8,
}

impl Default for AuHeaderLengths {
    /// The lengths of AAC-hbr mode (RFC 3640 section 3.3.6).
    fn default() -> Self {
        Self { size: 13, index: 3, index_delta: 3 }
    }
}

impl MediaDescription {
    /// Whether packets go from the player to the camera.
    pub const fn is_back_channel(&self) -> bool {
        matches!(self.direction, Direction::SendOnly)
    }
}

#[cfg(test)]
mod tests;
