//! Depacketizes RTP into units, with one file per payload format.
//!
//! Create one [`Unpacker`] per track and push each [`OrderedPacket`] with its unwrapped timestamp. Each call emits the
//! units that are now complete. An error affects only one packet: log it, count [`Unpacker::take_dropped`] and
//! continue.
//!
//! Devices signal the end of a video unit in different ways:
//! - The marker bit ends the unit immediately, as all payload formats specify.
//! - A new timestamp also ends it, because some cameras never set the marker.
//! - In H.264 and H.265, a marker after parameter sets alone is ignored, because some cameras mark the SPS, PPS and
//!   frame separately. The sets are emitted with the frame of the same timestamp, or alone if the timestamp changes.
//! - In H.264 and H.265, some senders mark every slice. They are detected when a slice that does not start a picture
//!   follows a marker with the same timestamp. From then on, only a new timestamp ends a unit.
//!
//! Loss is never concealed: a packet lost inside a unit drops the entire unit. After a loss between units, the next
//! unit is kept if its start is intact. Each format documents how it checks this.

mod aac;
mod aac_clock;
mod ac3;
mod assembler;
mod av1;
mod fragments;
mod h264;
mod h265;
mod mislabelled;
mod mpeg_audio;
mod nal;
mod single;
mod vp8;
mod vp9;

pub use mislabelled::true_video_codec;

use super::OrderedPacket;
use super::payload_type::g711_law;
use crate::media::{Codec, Payload};
use crate::time::ClockRate;

/// Payload format parameters from the SDP that are not part of the codec.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PayloadFormat {
    /// AAC: width of the AU size field in bits (RFC 3640 section 4.1, `sizelength`).
    pub size_length: u8,
    /// AAC: width of the first AU's index field in bits (`indexlength`).
    pub index_length: u8,
    /// AAC: width of the index delta field of later AUs in bits (`indexdeltalength`).
    pub index_delta_length: u8,
}

impl Default for PayloadFormat {
    /// Returns the field widths of mode `AAC-hbr` (RFC 3640 section 3.3.6), which nearly all senders use.
    fn default() -> Self {
        Self { size_length: 13, index_length: 3, index_delta_length: 3 }
    }
}

/// A complete unit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnpackedUnit {
    /// The extended RTP timestamp. Later units in a packet are offset by the duration of the earlier ones.
    pub ticks: i64,
    /// The frames, which share memory with the packets.
    pub payload: Payload,
    /// The marker bit of the unit's last packet.
    pub marker: bool,
}

/// An error for a packet that violates its payload format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("packet {sequence}: {reason}")]
pub struct UnpackError {
    /// The packet's sequence number.
    pub sequence: u16,
    /// The cause of the error.
    pub reason: UnpackReason,
}

/// The reason a packet could not be unpacked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum UnpackReason {
    /// The payload ends inside a header or is shorter than a length field declares.
    #[error("payload ends early")]
    Truncated,
    /// A fragment has no start, although no packet was lost.
    #[error("fragment without a start")]
    FragmentWithoutStart,
    /// A fragment is inconsistent with the previous one.
    #[error("fragments do not fit together")]
    FragmentMismatch,
    /// The audio frame does not begin with a valid header.
    #[error("no valid frame header")]
    BadFrameHeader,
    /// The payload length is not a multiple of the sample size.
    #[error("payload ends with a partial sample")]
    BrokenSample,
    /// The packet uses a part of the payload format that no known sender uses.
    #[error("unsupported packet type {0}")]
    Unsupported(u8),
    /// The unit exceeds `UNIT_BYTES_MAX`, `UNIT_FRAMES_MAX` or `UNIT_SLICES_MAX`.
    #[error("unit is too large")]
    TooLarge,
}

/// Assembles the packets of one track into units.
#[derive(Debug)]
pub struct Unpacker {
    inner: CodecUnpacker,
}

#[derive(Debug)]
enum CodecUnpacker {
    H264(h264::H264Unpacker),
    H265(h265::H265Unpacker),
    Av1(av1::Av1Unpacker),
    Vp8(vp8::Vp8Unpacker),
    Vp9(vp9::Vp9Unpacker),
    Aac(aac::AacUnpacker),
    MpegAudio(mpeg_audio::MpegAudioUnpacker),
    Ac3(ac3::Ac3Unpacker),
    Whole(single::SinglePacketUnpacker),
}

impl Unpacker {
    /// Creates an unpacker for a track with this codec and clock rate.
    pub fn new(codec: &Codec, clock_rate: ClockRate, format: &PayloadFormat) -> Self {
        let inner = match codec {
            Codec::H264(_) => CodecUnpacker::H264(h264::H264Unpacker::default()),
            Codec::H265(_) => CodecUnpacker::H265(h265::H265Unpacker::default()),
            Codec::Av1(_) => CodecUnpacker::Av1(av1::Av1Unpacker::default()),
            Codec::Vp8(_) => CodecUnpacker::Vp8(vp8::Vp8Unpacker::default()),
            Codec::Vp9(_) => CodecUnpacker::Vp9(vp9::Vp9Unpacker::default()),
            Codec::Aac(config) => CodecUnpacker::Aac(aac::AacUnpacker::new(config, clock_rate, *format)),
            Codec::MpegAudio(_) => CodecUnpacker::MpegAudio(mpeg_audio::MpegAudioUnpacker::new(clock_rate)),
            Codec::Ac3(_) => CodecUnpacker::Ac3(ac3::Ac3Unpacker::new(clock_rate)),
            Codec::Lpcm(config) => CodecUnpacker::Whole(single::SinglePacketUnpacker::samples(config)),
            Codec::Opus(_) | Codec::Flac(_) | Codec::G711(..) | Codec::Opaque(_) => {
                CodecUnpacker::Whole(single::SinglePacketUnpacker::default())
            }
        };
        Self { inner }
    }

    /// Handles the next packet, whose unwrapped timestamp is `ticks`, and emits the units that are now complete.
    pub fn push(
        &mut self,
        ordered: &OrderedPacket,
        ticks: i64,
        out: &mut impl FnMut(UnpackedUnit),
    ) -> Result<(), UnpackError> {
        let pushed = match &mut self.inner {
            CodecUnpacker::H264(inner) => inner.push(ordered, ticks, out),
            CodecUnpacker::H265(inner) => inner.push(ordered, ticks, out),
            CodecUnpacker::Av1(inner) => inner.push(ordered, ticks, out),
            CodecUnpacker::Vp8(inner) => inner.push(ordered, ticks, out),
            CodecUnpacker::Vp9(inner) => inner.push(ordered, ticks, out),
            CodecUnpacker::Aac(inner) => inner.push(ordered, ticks, out),
            CodecUnpacker::MpegAudio(inner) => inner.push(ordered, ticks, out),
            CodecUnpacker::Ac3(inner) => inner.push(ordered, ticks, out),
            CodecUnpacker::Whole(inner) => inner.push(ordered, ticks, out),
        };
        pushed.map_err(|reason| UnpackError { sequence: ordered.packet.sequence, reason })
    }

    /// The first unit of H.264 or H.265, while it waits for the next packet to show that it is a whole frame.
    pub(super) fn unconfirmed(&mut self) -> Option<&mut Option<Box<UnpackedUnit>>> {
        let assembler = match &mut self.inner {
            CodecUnpacker::H264(inner) => &mut inner.unit,
            CodecUnpacker::H265(inner) => &mut inner.unit,
            _ => return None,
        };
        Some(assembler.unconfirmed()).filter(|unit| unit.is_some())
    }

    /// Returns the true codec if the packet shows that the declared one is wrong. Call it before [`Self::push`].
    pub fn correct_codec(&mut self, ordered: &OrderedPacket, known: &Codec) -> Option<Codec> {
        let payload = &ordered.packet.payload;
        match (&mut self.inner, known) {
            (CodecUnpacker::Aac(inner), _) => inner.correct_config(payload).map(Codec::Aac),
            (CodecUnpacker::H264(_) | CodecUnpacker::H265(_), _) => {
                let codec = true_video_codec(known, payload)?;
                self.inner = match codec {
                    Codec::H264(_) => CodecUnpacker::H264(h264::H264Unpacker::default()),
                    _ => CodecUnpacker::H265(h265::H265Unpacker::default()),
                };
                Some(codec)
            }
            (_, Codec::G711(declared, layout)) => {
                let law = g711_law(ordered.packet.payload_type).filter(|law| law != declared && !payload.is_empty())?;
                Some(Codec::G711(law, *layout))
            }
            _ => None,
        }
    }

    /// Converts a timestamp of the sender as those of the units are, if it does not count at the declared clock rate.
    pub fn corrected_ticks(&self, ticks: i64) -> i64 {
        match &self.inner {
            CodecUnpacker::Aac(inner) => inner.corrected_ticks(ticks),
            _ => ticks,
        }
    }

    /// Returns the number of units dropped since the last call because of lost or malformed packets.
    pub fn take_dropped(&mut self) -> u32 {
        core::mem::take(match &mut self.inner {
            CodecUnpacker::H264(inner) => inner.dropped(),
            CodecUnpacker::H265(inner) => inner.dropped(),
            CodecUnpacker::Av1(inner) => inner.dropped(),
            CodecUnpacker::Vp8(inner) => inner.dropped(),
            CodecUnpacker::Vp9(inner) => inner.dropped(),
            CodecUnpacker::Aac(inner) => inner.dropped(),
            CodecUnpacker::MpegAudio(inner) => inner.dropped(),
            CodecUnpacker::Ac3(inner) => inner.dropped(),
            CodecUnpacker::Whole(inner) => inner.dropped(),
        })
    }
}

#[cfg(test)]
mod tests;
