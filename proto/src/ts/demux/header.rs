//! Parses the packet header (section 2.4.3.2) and the relevant part of the adaptation field.

use crate::ts::PACKET_BYTES;

/// The header fields of a transport packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct TsHeader {
    pub(super) pid: u16,
    /// Whether a PES packet or section starts in this packet.
    pub(super) starts: bool,
    pub(super) counter: u8,
    /// Whether the continuity counter may jump at this packet.
    pub(super) discontinuity: bool,
    pub(super) scrambled: bool,
}

/// The PID of an intact packet that signals a discontinuity, with or without a payload.
pub(super) fn discontinuous_pid(packet: &[u8; PACKET_BYTES]) -> Option<u16> {
    let is_signalled = packet[1] & 0x80 == 0 && packet[3] & 0x20 != 0 && packet[4] > 0 && packet[5] & 0x80 != 0;
    is_signalled.then(|| u16::from_be_bytes([packet[1] & 0x1f, packet[2]]))
}

impl TsHeader {
    /// Returns the header and payload, or `None` for damaged, empty and null packets.
    pub(super) fn parse(packet: &[u8; PACKET_BYTES]) -> Option<(Self, &[u8])> {
        const NULL_PID: u16 = 0x1fff;
        let is_damaged = packet[1] & 0x80 != 0;
        let pid = u16::from_be_bytes([packet[1] & 0x1f, packet[2]]);
        let (adapted, carries) = (packet[3] & 0x20 != 0, packet[3] & 0x10 != 0);
        if is_damaged || pid == NULL_PID || !carries {
            return None;
        }
        let field = if adapted { 1 + usize::from(packet[4]) } else { 0 };
        let payload = packet.get(4 + field..).filter(|payload| !payload.is_empty())?;
        let header = Self {
            pid,
            starts: packet[1] & 0x40 != 0,
            counter: packet[3] & 0xf,
            discontinuity: field > 1 && packet[5] & 0x80 != 0,
            scrambled: packet[3] & 0xc0 != 0,
        };
        Some((header, payload))
    }
}
