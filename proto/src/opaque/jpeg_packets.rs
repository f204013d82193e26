//! Turns JPEG files into RTP payloads (RFC 2435), the form in which the log holds M-JPEG.
//!
//! The standard types cover only baseline images of up to 2,040 pixels, in 4:2:0 or 4:2:2, with the standard Huffman
//! tables. Any other image is carried whole under a dynamic type, which only Weft's own depacketizer knows.

use bytes::Bytes;

use super::huffman;
use super::jpeg::{LABEL, TABLE};
use crate::media::{Codec, Kind, OpaqueConfig, Track};
use crate::time::ClockRate;

/// The dynamic type (section 3.1.3) whose data is a whole file.
pub(super) const WHOLE_FILE: u8 = 128;

/// The quality value that announces tables in each image (section 3.1.8).
const IN_BAND_TABLES: u8 = 255;

/// Fits a UDP datagram on any usual link, also with SRTP.
const PAYLOAD_BYTES: usize = 1200;

const BASELINE: u8 = 0xc0;
const HUFFMAN: u8 = 0xc4;
const SCAN: u8 = 0xda;
const QUANTISATION: u8 = 0xdb;
const RESTART_INTERVAL: u8 = 0xdd;

/// The payloads of one image.
#[derive(Debug)]
pub struct JpegPackets {
    /// The last one gets the marker bit.
    pub payloads: Vec<Bytes>,
    /// Whether other RTP receivers can decode them.
    pub is_standard: bool,
}

/// The fields of the RTP headers, and the data that follows them.
struct PacketFields<'a> {
    kind: u8,
    quality: u8,
    /// Width and height, in blocks of 8 pixels.
    blocks: [u8; 2],
    restart_interval: Option<[u8; 2]>,
    tables: Vec<u8>,
    data: &'a [u8],
}

/// The track that carries such payloads.
pub fn jpeg_track() -> Track {
    let rtpmap = Some("JPEG/90000".to_owned());
    let config = OpaqueConfig { kind: Kind::Video, label: LABEL, payload_type: 26, rtpmap, fmtp: None, in_band: None };
    Track { codec: Codec::Opaque(config), clock_rate: ClockRate::VIDEO }
}

impl JpegPackets {
    /// Returns `None` if the image states no size.
    pub fn of(image: &[u8]) -> Option<Self> {
        frame_header_of(image)?;
        let fields = PacketFields::standard(image).unwrap_or_else(|| PacketFields::whole(image));
        Some(Self { payloads: fields.payloads(), is_standard: fields.kind != WHOLE_FILE })
    }
}

impl<'a> PacketFields<'a> {
    const fn whole(data: &'a [u8]) -> Self {
        Self { kind: WHOLE_FILE, quality: 0, blocks: [1, 1], restart_interval: None, tables: Vec::new(), data }
    }

    fn standard(image: &'a [u8]) -> Option<Self> {
        let mut tables = [None; 4];
        let mut frame = None;
        let mut restart_interval = None;
        for (marker, content, rest) in segments(image) {
            match (marker, content) {
                (QUANTISATION, _) => {
                    for table in content.chunks(TABLE + 1) {
                        // A precision of 16 bits is in the upper half of the number.
                        *tables.get_mut(usize::from(table[0]))? = Some(table.get(1..=TABLE)?);
                    }
                }
                (HUFFMAN, _) if !are_standard_huffman_tables(content) => return None,
                (RESTART_INTERVAL, &[high, low]) => restart_interval = Some([high, low]).filter(|it| *it != [0, 0]),
                (BASELINE, &[8, a, b, c, d, 3, _, sampling @ (0x21 | 0x22), luma, _, 0x11, cb, _, 0x11, cr])
                    if cb == cr =>
                {
                    let blocks = |pixels| u8::try_from(u16::from_be_bytes(pixels).div_ceil(8)).ok();
                    frame = Some((sampling - 0x21, [blocks([c, d])?, blocks([a, b])?], [luma, cb]));
                }
                (SCAN, [3, _, 0, _, 0x11, _, 0x11, ..]) => {
                    let (kind, blocks, numbers) = frame?;
                    let [luma, chroma] = numbers.map(|number| *tables.get(usize::from(number))?);
                    return Some(Self {
                        kind: kind | if restart_interval.is_some() { 0x40 } else { 0 },
                        quality: IN_BAND_TABLES,
                        blocks,
                        restart_interval,
                        tables: [luma?, chroma?].concat(),
                        data: Some(rest).filter(|rest| !rest.is_empty())?,
                    });
                }
                _ => {}
            }
        }
        None
    }

    fn payloads(&self) -> Vec<Bytes> {
        let mut payloads = Vec::new();
        let mut offset = 0;
        while offset < self.data.len() {
            let mut payload = Vec::with_capacity(PAYLOAD_BYTES);
            payload.extend((offset as u32).to_be_bytes());
            payload.extend([self.kind, self.quality, self.blocks[0], self.blocks[1]]);
            // The payloads are not aligned with the intervals (section 3.1.7).
            payload.extend(self.restart_interval.into_iter().flat_map(|[high, low]| [high, low, 0xff, 0xff]));
            if offset == 0 && !self.tables.is_empty() {
                payload.extend((self.tables.len() as u32).to_be_bytes());
                payload.extend(&self.tables);
            }
            let end = self.data.len().min(offset + PAYLOAD_BYTES - payload.len());
            payload.extend(&self.data[offset..end]);
            payloads.push(payload.into());
            offset = end;
        }
        payloads
    }
}

/// Returns an image's frame header, marked as `SOF0` whatever its process is.
pub(super) fn frame_header_of(image: &[u8]) -> Option<Vec<u8>> {
    let (_, content, _) = segments(image).find(|(marker, ..)| (BASELINE..HUFFMAN).contains(marker))?;
    let length = u8::try_from(content.len() + 2).ok()?;
    Some([&[0xff, BASELINE, 0, length], content].concat()).filter(|header| super::jpeg::size(header).is_some())
}

/// Yields the marker and content of each segment up to the first scan, and the bytes that follow it.
fn segments(image: &[u8]) -> impl Iterator<Item = (u8, &[u8], &[u8])> {
    let mut unread = image.strip_prefix(&[0xff, 0xd8]);
    core::iter::from_fn(move || {
        let bytes = unread.take()?;
        let fill = bytes.iter().take_while(|byte| **byte == 0xff).count();
        let (&[marker, high, low], rest) = bytes[fill..].split_first_chunk().filter(|_| fill > 0)?;
        let (content, rest) = rest.split_at_checked(usize::from(u16::from_be_bytes([high, low]).checked_sub(2)?))?;
        unread = (marker != SCAN).then_some(rest);
        Some((marker, content, rest))
    })
}

fn are_standard_huffman_tables(mut tables: &[u8]) -> bool {
    while let Some(counts) = tables.get(1..17) {
        let length = 17 + counts.iter().copied().map(usize::from).sum::<usize>();
        match tables.split_at_checked(length) {
            Some((table, rest)) if huffman::TABLES.windows(length).any(|known| known == table) => tables = rest,
            _ => return false,
        }
    }
    tables.is_empty()
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::media::{Payload, TrackId, Unit};
    use crate::opaque::OpaqueAssembler;

    /// An image in the form that the depacketizer writes, with 3,000 bytes of data.
    pub(in crate::opaque) fn image(width: u16, sampling: u8) -> Vec<u8> {
        let [high, low] = width.to_be_bytes();
        let table = |number: u8| [&[0xff, QUANTISATION, 0, 67, number][..], &[number + 1; TABLE]].concat();
        [
            &[0xff, 0xd8][..],
            &table(0),
            &table(1),
            &[0xff, RESTART_INTERVAL, 0, 4, 0, 40],
            &[0xff, BASELINE, 0, 17, 8, 0, 16, high, low, 3, 1, sampling, 0, 2, 0x11, 1, 3, 0x11, 1],
            &huffman::TABLES,
            &[0xff, SCAN, 0, 12, 3, 1, 0, 2, 0x11, 3, 0x11, 0, 63, 0],
            &[0x55, 0xff, 0, 0x55, 0xff, 0xd0].repeat(500),
            &[0xff, 0xd9],
        ]
        .concat()
    }

    #[test]
    fn images_survive_packetizing() {
        let mut own_tables = image(640, 0x22);
        own_tables[190] ^= 1;
        for (image, is_standard) in [
            (image(640, 0x22), true),
            (image(2040, 0x21), true),
            (image(2048, 0x22), false),
            (image(640, 0x11), false),
            (own_tables, false),
        ] {
            let packets = JpegPackets::of(&image).unwrap();
            assert_eq!(packets.is_standard, is_standard);
            let mut assembler = OpaqueAssembler::new(&jpeg_track()).unwrap();
            let mut images = Vec::new();
            for (number, payload) in (1..).zip(&packets.payloads) {
                assert!(payload.len() <= PAYLOAD_BYTES);
                let unit = Unit {
                    track: TrackId(0),
                    pts: 0,
                    dts: 0,
                    captured: None,
                    random_access: true,
                    discardable: false,
                    marker: number == packets.payloads.len(),
                    payload: Payload::single(payload.clone()),
                };
                assembler.push(&unit, |whole| images.extend(whole.payload.frames().map(|frame| frame.to_bytes())));
            }
            assert_eq!(images, [image]);
        }
    }

    #[test]
    fn image_without_size_is_refused() {
        assert!(JpegPackets::of(&image(0, 0x22)).is_none());
        assert!(JpegPackets::of(&image(640, 0x22)[..100]).is_none());
    }
}
