//! Packets captured from real senders, with the expected units from the source file.

use bytes::Bytes;

use super::{OrderedPacket, Packet, ReorderBuffer, Timeline, UnpackedUnit, Unpacker};
use crate::time::Now;

/// A capture file from `testdata`.
pub(super) struct GoldenCapture {
    pub(super) packets: Vec<Packet>,
    units: Vec<String>,
}

impl GoldenCapture {
    pub(super) fn parse(text: &str) -> Self {
        let lines = |prefix: &'static str| text.lines().filter_map(move |line| line.strip_prefix(prefix));
        Self {
            packets: lines("p ").map(|line| Packet::parse(hex(line)).unwrap()).collect(),
            units: lines("u ").map(str::to_owned).collect(),
        }
    }

    /// Unpacks all packets and compares the result with the units of the source file.
    pub(super) fn check(&self, unpacker: &mut Unpacker) -> Vec<UnpackedUnit> {
        let units = unpack(unpacker, &self.packets);
        let described: Vec<String> = units.iter().map(describe).collect();
        assert_eq!(described, self.units);
        assert_eq!(unpacker.take_dropped(), 0);
        units
    }

    /// Drops each packet in turn and checks that only complete units are emitted. Leading frames accepted by `may_lack`
    /// may be missing, because their loss cannot be detected.
    pub(super) fn check_each_loss(&self, new: impl Fn() -> Unpacker, may_lack: impl Fn(&[u8]) -> bool) {
        let whole = unpack(&mut new(), &self.packets);
        for lost in 1..self.packets.len() {
            let mut packets = self.packets.clone();
            packets.remove(lost);
            let units = unpack(&mut new(), &packets);
            assert!(units.len() + LOST_UNITS_MAX >= whole.len(), "packet {lost} lost: {} units", units.len());
            for unit in units {
                let whole = whole.iter().find(|whole| (whole.ticks - unit.ticks).abs() <= 1).unwrap();
                let (whole, frames) = (frames(whole), frames(&unit));
                let (head, tail) = whole.split_at(whole.len() - frames.len());
                assert!(tail == frames && head.iter().all(|frame| may_lack(frame)), "packet {lost} lost: partial unit");
            }
        }
    }
}

fn frames(unit: &UnpackedUnit) -> Vec<Bytes> {
    unit.payload.frames().map(|frame| frame.to_bytes()).collect()
}

/// Reorders and unpacks packets as a session does.
pub(super) fn unpack(unpacker: &mut Unpacker, packets: &[Packet]) -> Vec<UnpackedUnit> {
    let mut reorder = ReorderBuffer::new(core::time::Duration::ZERO);
    let mut timeline = Timeline::new();
    let mut units = Vec::new();
    for packet in packets {
        reorder.push(packet.clone(), Now::default(), &mut |ordered: OrderedPacket| {
            let ticks = timeline.extend(ordered.packet.timestamp);
            let _ = unpacker.push(&ordered, ticks, &mut |unit| units.push(unit));
        });
    }
    units
}

/// Decodes hexadecimal digits, ignoring whitespace.
pub(super) fn hex(text: &str) -> Bytes {
    let digits: Vec<u8> = text.chars().filter_map(|c| c.to_digit(16)).map(|digit| digit as u8).collect();
    digits.as_chunks::<2>().0.iter().map(|[high, low]| high << 4 | low).collect()
}

/// Formats a unit as in the capture files: the length of each frame and a CRC-32 of all frames.
fn describe(unit: &UnpackedUnit) -> String {
    let lengths: Vec<String> = unit.payload.frames().map(|frame| frame.len().to_string()).collect();
    let bytes: Vec<u8> = unit.payload.frames().flat_map(|frame| frame.to_bytes().to_vec()).collect();
    format!("{} {:08x}", lengths.join(","), crc32(&bytes))
}

fn crc32(bytes: &[u8]) -> u32 {
    !bytes.iter().fold(!0, |crc: u32, byte| {
        (0..8).fold(crc ^ u32::from(*byte), |crc, _| crc >> 1 ^ (0xedb8_8320 & (crc & 1).wrapping_neg()))
    })
}

/// Maximum number of audio units that ffmpeg puts into one packet.
const LOST_UNITS_MAX: usize = 9;
