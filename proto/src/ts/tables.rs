//! The two tables of a program: PAT and PMT (sections 2.4.4.3 and 2.4.4.8).

use super::packet::{AdaptationField, PidWriter};

/// The PID of the program map table.
pub(super) const PMT_PID: u16 = 0x1000;

/// The first track's PID. Further tracks use consecutive PIDs.
pub(super) const FIRST_PID: u16 = 0x100;

const PROGRAM: u16 = 1;

/// The offset of the version in an encoded section.
const VERSION_AT: usize = 6;

/// A track's entry in the PMT.
#[derive(Clone, Debug)]
pub(super) struct PmtStream {
    pub(super) pid: u16,
    pub(super) stream_type: u8,
    pub(super) descriptors: Vec<u8>,
}

/// A registration descriptor (section 2.6.8).
pub(super) fn registration(identifier: &[u8; 4]) -> Vec<u8> {
    [&[5, 4], &identifier[..]].concat()
}

/// The encoded tables and their continuity counters.
#[derive(Clone, Debug)]
pub(super) struct PsiTables {
    association: PidWriter,
    map: PidWriter,
    pat: Vec<u8>,
    pmt: Vec<u8>,
}

impl PsiTables {
    pub(super) fn new(tracks: &[PmtStream], pcr_pid: u16, descriptors: &[u8]) -> Self {
        let mut body = Vec::new();
        body.extend_from_slice(&PROGRAM.to_be_bytes());
        body.extend_from_slice(&(0xe000 | PMT_PID).to_be_bytes());
        let pat = section(0, 1, &body);
        let mut body = (0xe000 | pcr_pid).to_be_bytes().to_vec();
        body.extend_from_slice(&(0xf000 | descriptors.len() as u16).to_be_bytes());
        body.extend_from_slice(descriptors);
        for track in tracks {
            body.push(track.stream_type);
            body.extend_from_slice(&(0xe000 | track.pid).to_be_bytes());
            body.extend_from_slice(&(0xf000 | track.descriptors.len() as u16).to_be_bytes());
            body.extend_from_slice(&track.descriptors);
        }
        let pmt = section(2, PROGRAM, &body);
        Self { association: PidWriter::new(0), map: PidWriter::new(PMT_PID), pat, pmt }
    }

    /// The continuity counters of the PAT and the PMT, and the PMT's version.
    pub(super) fn state(&self) -> [u8; 3] {
        [self.association.counter, self.map.counter, self.pmt[VERSION_AT] >> 1 & 0x1f]
    }

    pub(super) fn set_state(&mut self, state: [u8; 3]) {
        let has_new_version = state[2] != self.state()[2];
        [self.association.counter, self.map.counter, _] = state;
        if has_new_version {
            self.pmt[VERSION_AT] = 0xc1 | state[2] << 1;
            self.pmt.truncate(self.pmt.len() - 4);
            let checksum = crc32(&self.pmt[1..]);
            self.pmt.extend_from_slice(&checksum.to_be_bytes());
        }
    }

    /// Continues the counters of `old`, with the next version if the program differs.
    pub(super) fn continue_from(&mut self, old: &Self) {
        let [association, map, version] = old.state();
        self.set_state([association, map, version]);
        if self.pmt != old.pmt {
            self.set_state([association, map, (version + 1) & 0x1f]);
        }
    }

    /// Writes both tables. `discontinuity` signals that their continuity counters may jump.
    pub(super) fn write(&mut self, discontinuity: bool, out: &mut Vec<u8>) {
        let adaptation = AdaptationField { discontinuity, ..AdaptationField::default() };
        self.association.write(&self.pat, adaptation, false, out);
        self.map.write(&self.pmt, adaptation, false, out);
    }
}

/// Builds a single section with its pointer field and CRC.
pub(super) fn section(table: u8, id: u16, body: &[u8]) -> Vec<u8> {
    let mut section = vec![0, table];
    // The length also covers the ID, version and section numbers before the body, and the CRC after it.
    section.extend_from_slice(&(0xb000 | (5 + body.len() + 4) as u16).to_be_bytes());
    section.extend_from_slice(&id.to_be_bytes());
    section.extend_from_slice(&[0xc1, 0, 0]);
    section.extend_from_slice(body);
    let checksum = crc32(&section[1..]);
    section.extend_from_slice(&checksum.to_be_bytes());
    section
}

/// Computes the CRC of Annex A.
pub(super) fn crc32(bytes: &[u8]) -> u32 {
    bytes.iter().fold(u32::MAX, |crc, byte| {
        (0..8).fold(crc ^ u32::from(*byte) << 24, |crc, _| {
            if crc & 0x8000_0000 == 0 { crc << 1 } else { crc << 1 ^ 0x04c1_1db7 }
        })
    })
}
