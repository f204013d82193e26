//! Reassembles and verifies table sections, which may span several packets (section 2.4.4).

use super::header::TsHeader;
use crate::ts::splice::SECTION_BYTES_MAX;
use crate::ts::tables::crc32;

/// Reassembles the sections of one PID.
#[derive(Clone, Debug, Default)]
pub(super) struct SectionAssembler {
    pending: Vec<u8>,
    /// Whether a section has started. Otherwise incoming bytes are ignored.
    open: bool,
    counter: Option<u8>,
}

impl SectionAssembler {
    /// Processes a packet, and passes each complete section with a valid CRC to `found`.
    pub(super) fn packet(&mut self, header: &TsHeader, payload: &[u8], mut found: impl FnMut(&[u8])) {
        let expected = self.counter.map(|counter| (counter + 1) & 0xf);
        if self.counter == Some(header.counter) && !header.starts && !header.discontinuity {
            return;
        }
        if expected.is_some_and(|expected| expected != header.counter) && !header.discontinuity {
            self.open = false;
        }
        self.counter = Some(header.counter);
        if !header.starts {
            self.append(payload, &mut found);
            return;
        }
        let Some((pointer, rest)) = payload.split_first() else { return };
        let Some((end, next)) = rest.split_at_checked(usize::from(*pointer)) else { return };
        self.append(end, &mut found);
        self.pending.clear();
        self.open = true;
        self.append(next, &mut found);
    }

    /// Accepts any continuity counter on the next packet.
    pub(super) const fn forget_counter(&mut self) {
        self.counter = None;
    }

    fn append(&mut self, bytes: &[u8], found: &mut impl FnMut(&[u8])) {
        const STUFFING: u8 = 0xff;
        if !self.open {
            return;
        }
        self.pending.extend_from_slice(bytes);
        let mut at = 0;
        while let Some(head) = self.pending[at..].first_chunk::<3>() {
            let length = 3 + (usize::from(head[1] & 0xf) << 8 | usize::from(head[2]));
            if head[0] == STUFFING || length > SECTION_BYTES_MAX {
                self.open = false;
                break;
            }
            let Some(section) = self.pending[at..].get(..length) else { break };
            if crc32(section) == 0 {
                found(section);
            }
            at += length;
        }
        self.pending.drain(..at);
        if !self.open {
            self.pending.clear();
        }
    }
}

/// Returns the bytes between a section's header and CRC, if it belongs to `table` and is currently applicable.
pub(super) fn body(section: &[u8], table: u8) -> Option<&[u8]> {
    const HEAD: usize = 8;
    const CHECKSUM: usize = 4;
    let body = section.get(HEAD..section.len().checked_sub(CHECKSUM)?)?;
    let is_in_force = section[5] & 1 == 1;
    (section[0] == table && section[1] & 0x80 != 0 && is_in_force).then_some(body)
}

/// A section of the program association table (section 2.4.4.3).
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Pat {
    /// The number and PMT PID of each program.
    pub(super) programs: Vec<(u16, u16)>,
    /// Whether the table has no other sections.
    pub(super) is_whole: bool,
}

impl Pat {
    pub(super) const PID: u16 = 0;

    pub(super) fn parse(section: &[u8]) -> Option<Self> {
        let (entries, _) = body(section, 0)?.as_chunks::<4>();
        let programs =
            entries.iter().map(|[a, b, c, d]| (u16::from_be_bytes([*a, *b]), u16::from_be_bytes([c & 0x1f, *d])));
        // Program 0 refers to the network information table.
        Some(Self { programs: programs.filter(|(number, _)| *number != 0).collect(), is_whole: section[7] == 0 })
    }
}
