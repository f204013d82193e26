//! Packetizes units into RTP payloads, with one file per codec.
//!
//! Packing is deterministic, so a unit can be packed once for all readers. Packets are written straight from the
//! received slices without joining them first. All fragments of a unit except the last have the maximum size, so that a
//! batch can be sent in one system call (UDP GSO).

mod aac;
mod ac3;
mod av1;
mod cursor;
mod h264;
mod h265;
mod mpeg_audio;
mod opus;
mod plain;
mod vp8;
mod vp9;

use cursor::SliceCursor;

use crate::bitstream::{g711, lpcm};
use crate::media::{Codec, Frame, Unit};

/// Receives the packets of a unit. `put` is called any number of times between `begin` and `end`.
pub trait PacketSink {
    /// Starts a packet. `ticks_after` is its RTP timestamp relative to the unit's, which is 0 unless audio is split.
    fn begin(&mut self, ticks_after: u32);
    /// Appends bytes to the packet's payload.
    fn put(&mut self, bytes: &[u8]);
    /// Finishes the packet. `marker` is the marker bit of its header (RFC 3550 section 5.1).
    fn end(&mut self, marker: bool);
}

/// The smallest supported payload size limit. Lower limits are raised to this value.
pub const PAYLOAD_BYTES_MIN: usize = 64;

/// Maximum payload size for frames that cannot be fragmented. It fits in a 64 KB datagram or interleaved frame.
const WHOLE_BYTES_MAX: usize = 65_000;

/// Packetizes a unit. `payload_bytes_max` excludes the 12-byte RTP header.
///
/// Frames that cannot be fragmented (Opus and opaque tracks) ignore the limit: each is sent as one packet of up to
/// 65,000 bytes.
pub fn pack(codec: &Codec, unit: &Unit, payload_bytes_max: usize, sink: &mut impl PacketSink) {
    let max = payload_bytes_max.max(PAYLOAD_BYTES_MIN);
    match codec {
        Codec::H264(_) => h264::pack(unit, max, sink),
        Codec::H265(_) => h265::pack(unit, max, sink),
        Codec::Av1(_) => av1::pack(unit, max, sink),
        Codec::Vp8(_) => vp8::pack(unit, max, sink),
        Codec::Vp9(_) => vp9::pack(unit, max, sink),
        Codec::Aac(_) => aac::pack(unit, max, sink),
        Codec::Opus(_) => opus::pack(unit, sink),
        Codec::MpegAudio(_) => mpeg_audio::pack(unit, max, sink),
        Codec::Ac3(_) => ac3::pack(unit, max, sink),
        Codec::G711(_, layout) => plain::pack_samples(unit, g711::sample_bytes(*layout), max, sink),
        Codec::Lpcm(config) => plain::pack_samples(unit, lpcm::sample_bytes(config), max, sink),
        // RTP has no payload format for FLAC, so these tracks never appear in an SDP and are never requested.
        Codec::Flac(_) => {}
        Codec::Opaque(_) => plain::pack_opaque(unit, sink),
    }
}

/// Returns a limit for [`pack`] that splits the unit into as many packets as `payload_bytes_max` does, but of nearly equal
/// size. That works for H.264 and H.265 if only one NAL unit is fragmented; otherwise the limit stays as it is.
pub fn even_payload_bytes(codec: &Codec, unit: &Unit, payload_bytes_max: usize) -> usize {
    let (header, fragment_header) = match codec {
        Codec::H264(_) => (1, h264::FU_HEAD),
        Codec::H265(_) => (h265::HEADER, h265::FU_HEAD),
        _ => return payload_bytes_max,
    };
    let max = payload_bytes_max.max(PAYLOAD_BYTES_MIN);
    let lengths = || unit.payload.frames().map(|frame| frame.len());
    let Some(body) = lengths().find(|length| *length > max).map(|length| length - header) else { return max };
    let even = body.div_ceil(body.div_ceil(max - fragment_header)) + fragment_header;
    if lengths().filter(|length| *length > even).count() == 1 { even } else { max }
}

/// Writes an entire frame to `sink`.
fn put_frame(frame: Frame<'_>, sink: &mut impl PacketSink) {
    frame.slices().iter().for_each(|slice| sink.put(slice));
}

/// Returns how many of the leading frames fit into `room` bytes, with `overhead` bytes before each.
fn fitting(lens: impl Iterator<Item = usize>, overhead: usize, mut room: usize) -> usize {
    lens.take_while(|len| {
        let fits = *len <= usize::from(u16::MAX) && len + overhead <= room;
        room = room.saturating_sub(len + overhead);
        fits
    })
    .count()
}

#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
