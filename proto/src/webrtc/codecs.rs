//! Matches tracks to offered codecs, and creates tracks from offered codecs.

use super::description::{MediaSection, PayloadParams, SectionKind};
use crate::media::{AudioLayout, Codec, G711Law, H264Config, Kind, LpcmConfig, OpaqueConfig, OpusConfig, Track};
use crate::sdp;
use crate::time::ClockRate;

/// Selects an offered format for sending a track and returns it as it appears in the answer.
pub fn chosen_for(codec: &Codec, rate: ClockRate, offered: &[PayloadParams]) -> Option<PayloadParams> {
    let named = |name: &str| {
        let name = name.to_owned();
        offered.iter().filter(move |payload| payload.encoding.eq_ignore_ascii_case(&name))
    };
    let plain = |name: &str, channels: u8| {
        named(name).find(|payload| payload.clock_rate == rate.hertz() && payload.channels == channels).cloned()
    };
    match codec {
        Codec::H264(config) => h264(config, named("H264")),
        Codec::H265(_) => named("H265").next().cloned(),
        Codec::Av1(_) => named("AV1").next().cloned(),
        Codec::Vp8(_) => named("VP8").next().cloned(),
        Codec::Vp9(config) => named("VP9").find(|payload| profile(payload) == config.profile).cloned(),
        Codec::Opus(config) => named("opus").next().map(|payload| opus(payload, *config)),
        Codec::G711(law, AudioLayout { channels, .. }) => match law {
            G711Law::Mu => plain("PCMU", *channels),
            G711Law::A => plain("PCMA", *channels),
        },
        Codec::Lpcm(LpcmConfig { bit_depth: 16, channels, .. }) => plain("L16", *channels),
        Codec::Opaque(opaque) => opaque_format(opaque, offered),
        Codec::Lpcm(_) | Codec::Aac(_) | Codec::MpegAudio(_) | Codec::Ac3(_) | Codec::Flac(_) => None,
    }
}

/// Selects an H.264 format. Only packetization mode 1 allows NAL units of any size (RFC 6184 section 6.2). The stream's
/// own profile is preferred, but decoders accept any stream regardless of the negotiated profile.
///
/// A missing mode formally means 0 (section 8.1). However, GStreamer's `whepsrc` omits it when given minimal caps and
/// still accepts mode 1, so such a format is used as a last resort.
fn h264<'a>(config: &H264Config, offered: impl Iterator<Item = &'a PayloadParams>) -> Option<PayloadParams> {
    let profile = config.sps.first().and_then(|sps| sps.get(1)).copied();
    let of = |payload: &PayloadParams| {
        let text = payload.parameter("profile-level-id")?.get(..2)?;
        u8::from_str_radix(text, 16).ok()
    };
    let offered: Vec<&PayloadParams> = offered.collect();
    let best_of = |mode: Option<&str>| {
        let usable = || offered.iter().filter(|payload| payload.parameter("packetization-mode") == mode);
        let same = usable().find(|payload| of(payload) == profile && profile.is_some());
        same.or_else(|| usable().next())
    };
    best_of(Some("1")).or_else(|| best_of(None)).map(|payload| (*payload).clone())
}

/// Returns the VP9 profile, which defaults to 0 (RFC 9628 section 7).
fn profile(payload: &PayloadParams) -> u8 {
    payload.parameter("profile-id").and_then(|profile| profile.parse().ok()).unwrap_or(0)
}

/// Signals stereo in both directions, because browsers otherwise play mono (RFC 7587 section 7.1).
fn opus(payload: &PayloadParams, config: OpusConfig) -> PayloadParams {
    let mut payload = payload.clone();
    if config.channels == 2 {
        for word in ["stereo", "sprop-stereo"] {
            if payload.parameter(word).is_none() {
                let separator = if payload.fmtp.is_empty() { "" } else { ";" };
                payload.fmtp = format!("{}{separator}{word}=1", payload.fmtp);
            }
        }
    }
    payload
}

/// Matches an opaque track (G.722 or multichannel Opus) to an offered format with the same name and parameters.
fn opaque_format(opaque: &OpaqueConfig, offered: &[PayloadParams]) -> Option<PayloadParams> {
    let map = opaque.rtpmap.as_deref().or(if opaque.label == "G722" { Some("G722/8000") } else { None })?;
    let mut parts = map.split('/');
    let (encoding, rate) = (parts.next()?, parts.next()?.parse().ok()?);
    let channels = parts.next().and_then(|channels| channels.parse().ok()).unwrap_or(1);
    let is_supported = ["G722", "multiopus"].iter().any(|name| encoding.eq_ignore_ascii_case(name));
    let fits = |payload: &&PayloadParams| {
        payload.encoding.eq_ignore_ascii_case(encoding)
            && (payload.clock_rate, payload.channels) == (rate, channels)
            && CHANNELS.iter().all(|name| payload.parameter(name) == opaque.parameter(name))
    };
    is_supported.then(|| offered.iter().find(fits).cloned()).flatten()
}

/// The parameters that define a multichannel Opus layout.
const CHANNELS: [&str; 3] = ["num_streams", "coupled_streams", "channel_mapping"];

/// Returns the first supported format in the offer, with the corresponding track.
pub(super) fn taken_as(section: &MediaSection) -> Option<(Track, PayloadParams)> {
    section.payloads.iter().find_map(|payload| Some((track_of(section.kind, payload)?, payload.clone())))
}

fn track_of(kind: SectionKind, payload: &PayloadParams) -> Option<Track> {
    let name = payload.encoding.to_ascii_uppercase();
    let is_supported = match (kind, name.as_str()) {
        // H.264 packetization mode 0 is a subset of mode 1, so both are accepted.
        (SectionKind::Video, "H264" | "H265" | "AV1" | "VP8" | "VP9") => true,
        (SectionKind::Audio, "OPUS" | "MULTIOPUS" | "PCMU" | "PCMA" | "G722" | "L16") => true,
        _ => false,
    };
    if !is_supported {
        return None;
    }
    let media = if kind == SectionKind::Video { Kind::Video } else { Kind::Audio };
    let channels = if payload.channels > 1 { format!("/{}", payload.channels) } else { String::new() };
    let map = format!("{}/{}{channels}", payload.encoding, payload.clock_rate);
    let fmtp = (!payload.fmtp.is_empty()).then_some(payload.fmtp.as_str());
    let mut track = sdp::track_of(media, payload.payload_type, &map, fmtp);
    if let Codec::Opus(config) = &mut track.codec
        && ["stereo", "sprop-stereo"].iter().any(|name| payload.parameter(name) == Some("1"))
    {
        config.channels = 2;
    }
    Some(track)
}
