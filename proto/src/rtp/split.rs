//! Finds the packets in RTP that was written to a stream socket without framing.
//!
//! A read returns whole writes, but possibly several. A packet therefore ends with the read, or where a header
//! continues a known stream: the same SSRC and the next sequence number, or a sender report from that SSRC.

use super::header::{HEADER_BYTES, Header, is_rtcp};
use crate::limits::TRACKS_MAX;

/// Splits reads into RTP and RTCP packets.
#[derive(Clone, Debug, Default)]
pub struct PacketSplitter {
    /// The SSRC and the next sequence number of the most recent streams.
    streams: Vec<(u32, u16)>,
}

impl PacketSplitter {
    /// Removes the first packet from `read`, or returns `None` if it is empty.
    pub fn next<'a>(&mut self, read: &mut &'a [u8]) -> Option<&'a [u8]> {
        if let Some(fixed) = read.first_chunk() {
            if !is_rtcp(fixed) {
                let header = Header::read(fixed);
                let known = self.streams.iter().position(|(ssrc, _)| *ssrc == header.ssrc);
                if let Some(at) = known.or((self.streams.len() == TRACKS_MAX).then_some(0)) {
                    self.streams.remove(at);
                }
                self.streams.push((header.ssrc, header.sequence.wrapping_add(1)));
            } else if sender_of_report(fixed).is_some() {
                return read.split_off(..report_length(read));
            }
        }
        let starts_packet = |at: &usize| read[*at..].first_chunk().is_some_and(|fixed| self.continues(fixed));
        let end = (HEADER_BYTES..read.len()).find(starts_packet).unwrap_or(read.len());
        read.split_off(..end).filter(|packet| !packet.is_empty())
    }

    fn continues(&self, fixed: &[u8; HEADER_BYTES]) -> bool {
        fixed[0] >> 6 == 2
            && match (sender_of_report(fixed), Header::read(fixed)) {
                (Some(reporter), _) => self.streams.iter().any(|(ssrc, _)| *ssrc == reporter),
                (None, header) => self.streams.contains(&(header.ssrc, header.sequence)),
            }
    }
}

fn sender_of_report(fixed: &[u8; HEADER_BYTES]) -> Option<u32> {
    const SENDER_REPORT: u8 = 200;
    (fixed[1] == SENDER_REPORT).then(|| u32::from_be_bytes([fixed[4], fixed[5], fixed[6], fixed[7]]))
}

/// The length of the compound RTCP packet that starts `read`. Unlike RTP, its parts state their length.
fn report_length(read: &[u8]) -> usize {
    let mut end = 0;
    while let Some([_, 200..=207, high, low, ..]) = read.get(end..) {
        end += 4 + 4 * usize::from(u16::from_be_bytes([*high, *low]));
    }
    end.min(read.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn joined_writes_are_split() {
        let rtp = |sequence, payload: &[u8]| {
            let mut fixed = [0; HEADER_BYTES];
            Header { marker: false, payload_type: 96, sequence, timestamp: 0, ssrc: 7 }.write(&mut fixed);
            [&fixed, payload].concat()
        };
        let report = [&[0x80, 200, 0, 6, 0, 0, 0, 7][..], &[1; 20]].concat();
        let packets = [report.clone(), rtp(65_535, &rtp(9, b"lookalike")), rtp(0, &[0x80; 50]), report, rtp(1, b"")];
        let (joined, mut splitter) = (packets.concat(), PacketSplitter::default());
        let mut read = &joined[..];
        assert_eq!(core::iter::from_fn(|| splitter.next(&mut read)).collect::<Vec<_>>(), packets);
    }
}
