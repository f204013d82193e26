//! Reads the start of a PES packet from a single transport packet, to find positions in a file without demuxing it.

use super::PACKET_BYTES;

/// The bytes that [`is_transport_stream`] needs.
pub const DETECTION_BYTES: usize = 5 * PACKET_BYTES;

/// Whether a stream starts with transport packets. The first one may be cut.
pub fn is_transport_stream(first: &[u8]) -> bool {
    let Some(first) = first.get(..DETECTION_BYTES) else { return false };
    (0..PACKET_BYTES).any(|offset| first[offset..].iter().step_by(PACKET_BYTES).all(|byte| *byte == 0x47))
}

/// The first transport packet of a PES packet with a timestamp.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PesStart {
    /// The decode time in 90 kHz ticks, modulo 2^33.
    pub dts: i64,
    /// Whether it is video at which decoding can start.
    pub is_keyframe: bool,
}

impl PesStart {
    /// Returns `None` for any other packet.
    pub fn parse(packet: &[u8; PACKET_BYTES]) -> Option<Self> {
        let (starts, is_adapted) = (packet[1] & 0x40 != 0, packet[3] & 0x20 != 0);
        if packet[0] != 0x47 || !starts {
            return None;
        }
        let field_bytes = if is_adapted { 1 + usize::from(packet[4]) } else { 0 };
        let [0, 0, 1, stream_id, _, _, _, flags, _, fields @ ..] = packet.get(4 + field_bytes..)? else { return None };
        // Section 2.4.3.7: the DTS follows the PTS, and is omitted if they are equal.
        let field = match flags >> 6 {
            2 => fields,
            3 => fields.get(5..)?,
            _ => return None,
        };
        let [a, b, c, d, e] = field.first_chunk::<5>()?.map(i64::from);
        let dts = (a >> 1 & 7) << 30 | b << 22 | (c >> 1) << 15 | d << 7 | e >> 1;
        Some(Self { dts, is_keyframe: stream_id & 0xf0 == 0xe0 && field_bytes > 1 && packet[5] & 0x40 != 0 })
    }

    /// The time since `first`. Timestamps wrap after 26.5 hours, and another track may be up to a minute earlier.
    pub const fn micros_after(self, first: Self) -> i64 {
        const EARLY_TICKS_MAX: i64 = 60 * 90_000;
        let ticks = (self.dts - first.dts + EARLY_TICKS_MAX).rem_euclid(1 << 33) - EARLY_TICKS_MAX;
        crate::time::ClockRate::VIDEO.to_micros(ticks)
    }
}

/// Returns the indexes of the packets at which a file can be cut: keyframes, and PES packets that follow the tables.
/// The first packet is only context.
pub fn seek_points(packets: &[[u8; PACKET_BYTES]]) -> impl Iterator<Item = usize> {
    let is_table = |packet: &[u8; PACKET_BYTES]| packet[1] & 0x40 != 0 && PesStart::parse(packet).is_none();
    (1..packets.len()).filter(move |index| {
        PesStart::parse(&packets[*index]).is_some_and(|start| start.is_keyframe || is_table(&packets[index - 1]))
    })
}

/// Returns the packets before the first PES packet, which in a recorded file are the PAT and the PMT.
pub fn leading_tables(packets: &[[u8; PACKET_BYTES]]) -> &[[u8; PACKET_BYTES]] {
    &packets[..packets.iter().position(|packet| PesStart::parse(packet).is_some()).unwrap_or(0)]
}

/// Returns a checksum of tables that ignores their continuity counters.
pub fn tables_checksum(tables: &[[u8; PACKET_BYTES]]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    tables.iter().for_each(|packet| hasher.update(&packet[4..]));
    hasher.finalize()
}
