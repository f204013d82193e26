//! Writes the untidy feed's packets, without Weft's own muxer.

/// The PIDs.
pub(super) const H264: u8 = 0x31;
pub(super) const AAC: u8 = 0x32;
pub(super) const AC3: u8 = 0x33;
const PMT: u8 = 0x30;

#[derive(Default)]
pub(super) struct Muxer {
    counters: std::collections::HashMap<u8, u8>,
    bytes: Vec<u8>,
}

impl Muxer {
    /// Writes the PAT and the PMT. The video is listed last, so that its id moves when the AC-3 leaves.
    pub(super) fn tables(&mut self, has_ac3: bool) {
        self.section(0, 0, 0, &[0, 1, 0xe0, PMT]);
        let language = |stream_type, pid, code: &[u8]| [&[stream_type, 0xe0, pid, 0xf0, 6, 0x0a, 4], code].concat();
        let ac3 = if has_ac3 { language(0x81, AC3, b"fra\0") } else { Vec::new() };
        let streams = [language(0x0f, AAC, b"eng\0"), ac3, vec![0x1b, 0xe0, H264, 0xf0, 0]].concat();
        self.section(PMT, 2, has_ac3.into(), &[&[0xe0, H264, 0xf0, 0], &streams[..]].concat());
    }

    pub(super) fn pes(&mut self, pid: u8, pts: Option<usize>, body: &[u8]) {
        let time = |pts: usize| {
            [0x80, 5, 0x21, (pts >> 22) as u8, (pts >> 14) as u8 | 1, (pts >> 7) as u8, (pts << 1) as u8 | 1]
        };
        let fields = pts.map_or(vec![0, 0], |pts| time(pts + 90_000).to_vec());
        let [high, low] = ((1 + fields.len() + body.len()) as u16).to_be_bytes();
        let stream_id = if pid == H264 { 0xe0 } else { 0xc0 };
        self.packets(pid, &[&[0, 0, 1, stream_id, high, low, 0x80], &fields[..], body].concat());
    }

    pub(super) fn take(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.bytes)
    }

    fn section(&mut self, pid: u8, table: u8, version: u8, body: &[u8]) {
        let section = [&[table, 0xb0, body.len() as u8 + 9, 0, 1, 0xc1 | version << 1, 0, 0], body].concat();
        let step = |crc: u32, _| (crc << 1) ^ (0x04c1_1db7 * (crc >> 31));
        let crc = section.iter().fold(u32::MAX, |crc, byte| (0..8).fold(crc ^ u32::from(*byte) << 24, step));
        self.packets(pid, &[&[0], &section[..], &crc.to_be_bytes()].concat());
    }

    fn packets(&mut self, pid: u8, payload: &[u8]) {
        for (index, piece) in payload.chunks(182).enumerate() {
            let counter = self.counters.entry(pid).or_default();
            *counter = (*counter + 1) % 16;
            self.bytes.extend([0x47, u8::from(index == 0) << 6, pid, 0x30 | *counter, (183 - piece.len()) as u8, 0]);
            self.bytes.extend(std::iter::repeat_n(0xff, 182 - piece.len()).chain(piece.iter().copied()));
        }
    }
}
