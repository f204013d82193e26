//! Inspects and cleans each incoming unit.

mod nal;
mod obu;
mod sets;

use bytes::Bytes;
use nal::NalInspector;
pub use nal::has_keyframe_slice;

use super::{ac3, latm, mpeg_audio, vp8, vp9};
use crate::media::{Codec, OpaqueConfig, Payload, Vp8Config, Vp9Config};

/// Cleans the incoming units of one track and classifies them for the fabric.
///
/// Drops delimiters, filler and end markers. Collects parameter sets into the codec, and starts each random access
/// unit with one copy of every active set. A unit that needs no change is returned as is.
#[derive(Clone, Debug)]
pub struct Inspector {
    codec: Codec,
    nal: NalInspector,
    /// Whether a dropped unit changed the codec. The change is reported with the next unit.
    changed: bool,
}

/// A cleaned unit and its classification.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InspectedUnit {
    /// The payload without delimiters, filler and redundant parameter sets.
    pub payload: Payload,
    /// Decoding can start here: a keyframe or recovery point, preceded by its parameter sets.
    pub random_access: bool,
    /// No other unit refers to this one. Never set for audio, which is small and whose dropouts are audible.
    pub discardable: bool,
    /// Whether [`Inspector::codec`] changed since the previous unit.
    pub codec_changed: bool,
}

/// The result of a codec-specific inspection.
#[derive(Debug)]
struct CodecInspection {
    payload: Payload,
    random_access: bool,
    discardable: bool,
}

impl CodecInspection {
    /// A unit that can be decoded independently.
    const fn alone(payload: Payload) -> Self {
        Self { payload, random_access: true, discardable: false }
    }
}

impl Inspector {
    /// Creates an inspector from the signalled codec, and cleans its parameter sets like in-band ones.
    pub fn new(codec: Codec) -> Self {
        let codec = match codec {
            Codec::H264(_) | Codec::H265(_) => nal::cleaned(codec),
            Codec::Av1(config) => Codec::Av1(obu::cleaned(config)),
            other => other,
        };
        Self { codec, nal: NalInspector::default(), changed: false }
    }

    /// The codec, with parameter sets as last seen.
    pub const fn codec(&self) -> &Codec {
        &self.codec
    }

    /// Replaces the codec with one that the transport has found. The next unit reports the change.
    pub fn set_codec(&mut self, codec: Codec) {
        replace(&mut self.codec, Some(codec), &mut self.changed);
        self.nal = NalInspector::default();
    }

    /// Whether the last unit had only what precedes a picture, so that nothing was lost with it.
    pub const fn awaits_picture(&self) -> bool {
        self.nal.awaits_picture
    }

    /// Inspects the next unit. Returns `None` if it is unusable or has no picture.
    pub fn inspect(&mut self, payload: Payload) -> Option<InspectedUnit> {
        if payload.is_empty() {
            return None;
        }
        let look = match &mut self.codec {
            Codec::H264(_) | Codec::H265(_) => self.nal.inspect(&mut self.codec, payload, &mut self.changed),
            Codec::Av1(config) => obu::inspect(config, payload, &mut self.changed),
            Codec::Vp8(config) => inspect_vp8(config, payload, &mut self.changed),
            Codec::Vp9(config) => inspect_vp9(config, payload, &mut self.changed),
            Codec::MpegAudio(config) => {
                let mut head = [0; mpeg_audio::HEADER];
                head_of(&payload, &mut head);
                let seen = mpeg_audio::MpegAudioFrameHeader::parse(&head).ok().map(|header| header.config);
                replace(config, seen, &mut self.changed);
                Some(CodecInspection::alone(payload))
            }
            Codec::Ac3(config) => {
                let mut head = [0; ac3::HEAD];
                head_of(&payload, &mut head);
                let seen = ac3::Ac3FrameHeader::parse(&head).ok().map(|header| header.config);
                replace(config, seen, &mut self.changed);
                Some(CodecInspection::alone(payload))
            }
            Codec::Opaque(config) => {
                let seen = latm_configuration(config, &payload);
                replace(&mut config.in_band, seen.map(Some), &mut self.changed);
                Some(CodecInspection::alone(payload))
            }
            Codec::Aac(_) | Codec::Opus(_) | Codec::Flac(_) | Codec::G711(..) | Codec::Lpcm(_) => {
                Some(CodecInspection::alone(payload))
            }
        }?;
        let codec_changed = core::mem::take(&mut self.changed);
        let CodecInspection { payload, random_access, discardable } = look;
        Some(InspectedUnit { payload, random_access, discardable, codec_changed })
    }
}

/// Extracts an in-band LATM configuration. Only checks single-slice payloads, because audio frames are small.
fn latm_configuration(config: &OpaqueConfig, payload: &Payload) -> Option<Bytes> {
    let mut slices = payload.frames().flat_map(|frame| frame.slices());
    let only = slices.next().filter(|_| latm::is_configured_in_band(config))?;
    slices.next().is_none().then(|| latm::in_band(only)).flatten()
}

fn inspect_vp8(config: &mut Vp8Config, payload: Payload, changed: &mut bool) -> Option<CodecInspection> {
    let mut head = [0; vp8::HEAD];
    let head = head_of(&payload, &mut head);
    let seen = vp8::keyframe(head);
    // A keyframe with a corrupt header cannot be decoded, nor can the frames that follow it.
    if vp8::is_keyframe(*head.first()?) && seen.is_none() {
        return None;
    }
    replace(config, seen, changed);
    Some(CodecInspection { payload, random_access: seen.is_some(), discardable: false })
}

fn inspect_vp9(config: &mut Vp9Config, payload: Payload, changed: &mut bool) -> Option<CodecInspection> {
    let mut head = [0; vp9::HEAD];
    let header = vp9::Vp9FrameHeader::parse(head_of(&payload, &mut head)).ok()?;
    let last_byte = payload.frames().last().and_then(|frame| frame.slices().last()?.last().copied())?;
    replace(config, header.keyframe, changed);
    // Other frames of a superframe may change references that the first one leaves alone.
    let discardable = header.discardable && payload.frames().len() == 1 && !vp9::is_superframe(last_byte);
    Some(CodecInspection { payload, random_access: header.keyframe.is_some(), discardable })
}

/// Copies as much of the first frame as fits into `head`.
fn head_of<'a>(payload: &Payload, head: &'a mut [u8]) -> &'a [u8] {
    let len = payload.frames().next().map_or(0, |frame| frame.copy_prefix(head));
    &head[..len]
}

fn replace<T: PartialEq>(config: &mut T, seen: Option<T>, changed: &mut bool) {
    if let Some(seen) = seen
        && *config != seen
    {
        *config = seen;
        *changed = true;
    }
}

#[cfg(test)]
#[path = "tests.rs"]
mod tests;
