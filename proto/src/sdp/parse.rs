//! Parses SDP into tracks.

use sdp_types::{Attribute, Media};

use super::media::MediaFormat;
use super::repair::repair;
use super::{Direction, MediaDescription, SessionDescription, names};
use crate::media::Track;

/// The reason a description is rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SdpError {
    /// Larger than the maximum RTSP body.
    #[error("SDP is too large")]
    TooLarge,
    /// No `m=` line.
    #[error("SDP has no media")]
    NoMedia,
    /// More media sections than [`crate::limits::TRACKS_MAX`].
    #[error("SDP has too many media sections")]
    TooManyTracks,
    /// The description is invalid even after repair.
    #[error("SDP is malformed: {0}")]
    Syntax(String),
}

/// Parses a description. Skips malformed lines; a section with an unknown codec becomes an opaque track.
pub fn parse(sdp: &[u8]) -> Result<SessionDescription, SdpError> {
    let repaired = repair(sdp)?;
    let parsed = sdp_types::Session::parse(repaired.as_bytes()).map_err(|error| SdpError::Syntax(error.to_string()))?;
    let address = parsed.connection.as_ref().map(|connection| connection.connection_address.as_str());
    let session_direction = direction(&parsed.attributes).unwrap_or_default();
    let media = parsed
        .medias
        .iter()
        .map(|media| section(media, address, session_direction, mikey(&parsed.attributes)))
        .collect();
    let title = if parsed.session_name == "-" { String::new() } else { parsed.session_name };
    let tool = value(&parsed.attributes, "tool").map(str::to_owned);
    Ok(SessionDescription { title, tool, control: value(&parsed.attributes, "control").map(str::to_owned), media })
}

fn section(
    media: &Media,
    session_address: Option<&str>,
    session_direction: Direction,
    session_mikey: Option<&str>,
) -> MediaDescription {
    let format = choose(media);
    let (track, au_headers) = format.track();
    let address = media.connections.first().map(|connection| connection.connection_address.as_str());
    let direction = direction(&media.attributes).unwrap_or(session_direction);
    MediaDescription {
        track,
        payload_type: format.payload_type,
        formats: media.fmt.split_ascii_whitespace().filter_map(payload_type).collect(),
        choices: if direction == Direction::SendOnly { choices(media) } else { Vec::new() },
        au_headers,
        control: value(&media.attributes, "control").map(str::to_owned),
        direction,
        port: media.port,
        address: address.or(session_address).map(str::to_owned),
        is_secure: media.proto.contains("SAVP"),
        mikey: mikey(&media.attributes).or(session_mikey).map(str::to_owned),
    }
}

fn choices(media: &Media) -> Vec<(u8, Track)> {
    let numbers = media.fmt.split_ascii_whitespace().filter_map(payload_type).take(CHOICES_MAX);
    numbers.map(|number| (number, format(media, number).track().0)).collect()
}

fn mikey(attributes: &[Attribute]) -> Option<&str> {
    value(attributes, "key-mgmt")?.strip_prefix("mikey ")
}

/// Selects the section's primary format: the first that is not auxiliary.
fn choose(media: &Media) -> MediaFormat<'_> {
    let mut formats =
        media.fmt.split_ascii_whitespace().filter_map(payload_type).map(|payload_type| format(media, payload_type));
    let first = formats.next();
    first
        .filter(|format| !names::is_helper(format.encoding()))
        .or_else(|| formats.find(|format| !names::is_helper(format.encoding())))
        .or(first)
        // For a named format, as in "m=application 0 RTP/AVP smpte336m", take the payload type from the rtpmap.
        .unwrap_or_else(|| format(media, described_payload_type(media)))
}

fn format(media: &Media, payload_type: u8) -> MediaFormat<'_> {
    MediaFormat {
        media: &media.media,
        payload_type,
        rtpmap: of_payload_type(media, "rtpmap", payload_type),
        fmtp: of_payload_type(media, "fmtp", payload_type),
    }
}

fn described_payload_type(media: &Media) -> u8 {
    let first_word = |value: &str| payload_type(value.split_ascii_whitespace().next()?);
    value(&media.attributes, "rtpmap").and_then(first_word).unwrap_or(FIRST_DYNAMIC)
}

fn payload_type(word: &str) -> Option<u8> {
    word.parse().ok().filter(|payload_type| *payload_type < 128)
}

/// Returns the value of the attribute `name` for this payload type, without the payload type itself.
fn of_payload_type<'a>(media: &'a Media, name: &str, payload_type: u8) -> Option<&'a str> {
    media.attributes.iter().filter(|attribute| attribute.attribute.trim().eq_ignore_ascii_case(name)).find_map(
        |attribute| {
            let (first, rest) = attribute.value.as_deref()?.trim().split_once([' ', '\t'])?;
            (first.parse() == Ok(payload_type)).then_some(rest.trim())
        },
    )
}

fn value<'a>(attributes: &'a [Attribute], name: &str) -> Option<&'a str> {
    let attribute = attributes.iter().find(|attribute| attribute.attribute.trim().eq_ignore_ascii_case(name))?;
    attribute.value.as_deref().map(str::trim)
}

fn direction(attributes: &[Attribute]) -> Option<Direction> {
    attributes.iter().find_map(|attribute| match attribute.attribute.trim() {
        "sendrecv" => Some(Direction::Both),
        "recvonly" => Some(Direction::RecvOnly),
        "sendonly" => Some(Direction::SendOnly),
        "inactive" => Some(Direction::Inactive),
        _ => None,
    })
}

/// The most formats of a back channel that are read. Doorbells list about ten.
const CHOICES_MAX: usize = 32;

/// RFC 3551 section 6.
const FIRST_DYNAMIC: u8 = 96;
