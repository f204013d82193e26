//! `MPEG-4 Video` (RFC 6416) and `MPEG-1/2 Video` (RFC 2250): reassembles frames from RTP payloads.

use core::fmt::Write as _;

use super::{config, jpeg};
use crate::bitstream::mpeg_video::{
    MpegVideoHeaders, is_mpeg4_key, is_mpeg12_key, mpeg4_head, mpeg4_headers, mpeg12_head, mpeg12_headers,
};
use crate::media::{Codec, MpegStandard, OpaqueConfig, Payload, Track, Unit};

/// The properties that a container needs for an opaque video track.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MpegVideoInfo {
    /// Width in pixels.
    pub width: u16,
    /// Height in pixels.
    pub height: u16,
    /// `objectTypeIndication` (ISO/IEC 14496-1 table 5).
    pub object_type: u8,
    /// The headers that initialise a decoder.
    pub config: Vec<u8>,
}

/// Whether the track is MPEG-1/2 video, MPEG-4 video or M-JPEG.
pub fn is_picture(opaque: &OpaqueConfig) -> bool {
    jpeg::is_jpeg(opaque) || opaque.mpeg_standard().is_some()
}

/// Returns the track's video properties, or `None` if it has another codec or its `config` is missing or invalid.
pub fn picture(opaque: &OpaqueConfig) -> Option<MpegVideoInfo> {
    let config = config(opaque)?;
    if jpeg::is_jpeg(opaque) {
        let (width, height) = jpeg::size(&config)?;
        // JPEG images are self-contained, so the decoder needs no configuration.
        return Some(MpegVideoInfo { width, height, object_type: 0x6c, config: Vec::new() });
    }
    let standard = opaque.mpeg_standard()?;
    let (headers, object_type) = match standard {
        MpegStandard::Mpeg4 => (mpeg4_headers(&config).ok()?, 0x20),
        MpegStandard::Mpeg12 => {
            let headers = mpeg12_headers(&config).ok()?;
            // MPEG-2 Main profile, or MPEG-1.
            (headers, if headers.is_mpeg2 { 0x61 } else { 0x6a })
        }
    };
    let MpegVideoHeaders { width, height, .. } = headers;
    Some(MpegVideoInfo { width, height, object_type, config })
}

/// Appends the payloads to `out`, without their RTP payload headers.
pub fn put_frame(opaque: &OpaqueConfig, payloads: &[Payload], out: &mut Vec<u8>) {
    for payload in payloads {
        let at = out.len();
        let slices = payload.frames().flat_map(|frame| frame.slices());
        slices.for_each(|slice| out.extend_from_slice(slice));
        if opaque.mpeg_standard() == Some(MpegStandard::Mpeg12) {
            strip_rfc2250(out, at);
        }
    }
}

/// Whether this first payload of an MPEG video frame starts a keyframe; `None` for other codecs.
pub(crate) fn begins_keyframe(opaque: &OpaqueConfig, first: &Payload) -> Option<bool> {
    let standard = opaque.mpeg_standard()?;
    let mut head = Vec::new();
    put_frame(opaque, core::slice::from_ref(first), &mut head);
    Some(if standard == MpegStandard::Mpeg4 { is_mpeg4_key(&head) } else { is_mpeg12_key(&head) })
}

/// Removes the MPEG video payload header (RFC 2250 section 3.4): four bytes, or eight if T is set.
fn strip_rfc2250(out: &mut Vec<u8>, at: usize) {
    let header = match out.get(at) {
        Some(first) if first & 4 != 0 => 8,
        _ => 4,
    };
    let end = (at + header).min(out.len());
    out.drain(at..end);
}

/// Reassembles frames and remembers the latest headers.
#[derive(Clone, Debug)]
pub(super) struct MpegVideoDepacketizer {
    standard: MpegStandard,
    opaque: OpaqueConfig,
    seen: Vec<u8>,
}

impl MpegVideoDepacketizer {
    pub(super) fn new(track: &Track) -> Option<Self> {
        let Codec::Opaque(opaque) = &track.codec else { return None };
        Some(Self { standard: opaque.mpeg_standard()?, opaque: opaque.clone(), seen: Vec::new() })
    }

    pub(super) fn join(&mut self, unit: &Unit, payloads: &[Payload], mut out: impl FnMut(Unit)) {
        let mut frame = Vec::with_capacity(payloads.iter().map(Payload::len).sum());
        put_frame(&self.opaque, payloads, &mut frame);
        let (head, random_access) = match self.standard {
            MpegStandard::Mpeg4 => (mpeg4_head(&frame), is_mpeg4_key(&frame)),
            MpegStandard::Mpeg12 => (mpeg12_head(&frame), is_mpeg12_key(&frame)),
        };
        if !head.is_empty() && head != self.seen {
            self.seen = head.to_vec();
        }
        if !frame.is_empty() {
            out(Unit { random_access, marker: false, payload: Payload::single(frame.into()), ..unit.clone() });
        }
    }

    /// Returns the track's parameters with the latest headers, if any, as their `config`.
    pub(super) fn known(&self, opaque: &OpaqueConfig) -> OpaqueConfig {
        with_config(opaque, &self.seen)
    }
}

/// Returns the parameters with their `config` replaced, or unchanged if `config` is empty.
pub(crate) fn with_config(opaque: &OpaqueConfig, config: &[u8]) -> OpaqueConfig {
    if config.is_empty() {
        return opaque.clone();
    }
    let mut fmtp = String::from("config=");
    for byte in config {
        // Writing to a string cannot fail.
        let _ = write!(fmtp, "{byte:02x}");
    }
    let others = opaque.fmtp.iter().flat_map(|fmtp| fmtp.split(';')).map(str::trim);
    for other in others.filter(|other| !other.is_empty() && !is_config(other)) {
        fmtp = fmtp + ";" + other;
    }
    OpaqueConfig { fmtp: Some(fmtp), ..opaque.clone() }
}

fn is_config(pair: &str) -> bool {
    pair.split_once('=').is_some_and(|(key, _)| key.trim().eq_ignore_ascii_case("config"))
}

#[cfg(test)]
#[path = "video_tests.rs"]
mod tests;
