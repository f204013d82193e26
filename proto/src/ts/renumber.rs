//! Keeps the continuity counters of a reader's stream consecutive when it skips units of a shared one. Demuxers
//! discard the unit before a jump, although it is complete.

use bytes::Bytes;

use super::PACKET_BYTES;

/// The next continuity counter of each PID.
#[derive(Debug, Default)]
pub struct TsRenumberer(Vec<(u16, u8)>);

impl TsRenumberer {
    /// Returns packets from a [`TsMuxer`](super::TsMuxer) as they are, or a corrected copy.
    pub fn pass(&mut self, packets: Bytes) -> Bytes {
        let mut copy: Option<Vec<u8>> = None;
        for (index, packet) in packets.as_chunks::<PACKET_BYTES>().0.iter().enumerate() {
            let (pid, counter) = (u16::from_be_bytes([packet[1] & 0x1f, packet[2]]), packet[3] & 0xf);
            let Some((_, next)) = self.0.iter_mut().find(|(known, _)| *known == pid) else {
                self.0.push((pid, (counter + 1) & 0xf));
                continue;
            };
            if *next != counter {
                copy.get_or_insert_with(|| packets.to_vec())[index * PACKET_BYTES + 3] = packet[3] & 0xf0 | *next;
            }
            *next = (*next + 1) & 0xf;
        }
        copy.map_or(packets, Bytes::from)
    }
}
