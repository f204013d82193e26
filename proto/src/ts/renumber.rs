//! Keeps the continuity counters and the PCR of a reader's stream in order when it skips units of a shared one, or
//! switches to it. Demuxers discard the unit before a jump of the counter, although it is complete.

use bytes::Bytes;

use super::PACKET_BYTES;
use super::pcr::WAITING_STEP;

/// The position of the PCR's 33-bit base in the eight bytes that end with the PCR.
const PCR_SHIFT: u32 = 15;
const PCR_MASK: u64 = (1 << 33) - 1;

/// A PCR that steps back by more than this belongs to another timeline.
const STEP_BACK_MAX: u64 = 3 * 90_000;

/// Corrects one reader's packets.
#[derive(Debug, Default)]
pub struct TsRenumberer {
    /// The next continuity counter of each PID.
    counters: Vec<(u16, u8)>,
    pcr: Option<u64>,
}

impl TsRenumberer {
    /// Returns packets from a [`TsMuxer`](super::TsMuxer) as they are, or a corrected copy.
    pub fn pass(&mut self, packets: Bytes) -> Bytes {
        let mut copy: Option<Vec<u8>> = None;
        for (index, packet) in packets.as_chunks::<PACKET_BYTES>().0.iter().enumerate() {
            let mut patch = |offset: usize, bytes: &[u8]| {
                let copy = copy.get_or_insert_with(|| packets.to_vec());
                copy[index * PACKET_BYTES + offset..][..bytes.len()].copy_from_slice(bytes);
            };
            if let Some(field) = self.correct_pcr(packet) {
                patch(4, &field);
            }
            let (pid, counter) = (u16::from_be_bytes([packet[1] & 0x1f, packet[2]]), packet[3] & 0xf);
            let Some((_, next)) = self.counters.iter_mut().find(|(known, _)| *known == pid) else {
                self.counters.push((pid, (counter + 1) & 0xf));
                continue;
            };
            if *next != counter {
                patch(3, &[packet[3] & 0xf0 | *next]);
            }
            *next = (*next + 1) & 0xf;
        }
        copy.map_or(packets, Bytes::from)
    }

    /// Returns the start of the adaptation field with a later PCR, if the packet's steps back.
    fn correct_pcr(&mut self, packet: &[u8; PACKET_BYTES]) -> Option<[u8; 8]> {
        let has_pcr = packet[3] & 0x20 != 0 && packet[4] >= 7 && packet[5] & 0x10 != 0;
        let field = u64::from_be_bytes(*packet[4..].first_chunk().filter(|_| has_pcr)?);
        let pcr = field >> PCR_SHIFT & PCR_MASK;
        let last =
            self.pcr.replace(pcr).filter(|last| (1..STEP_BACK_MAX).contains(&(last.wrapping_sub(pcr) & PCR_MASK)))?;
        let later = self.pcr.insert((last + WAITING_STEP as u64) & PCR_MASK);
        Some((field & !(PCR_MASK << PCR_SHIFT) | *later << PCR_SHIFT).to_be_bytes())
    }
}
