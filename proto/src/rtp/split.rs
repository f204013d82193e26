//! Finds the packets in RTP that was written to a stream socket without framing.
//!
//! A read returns whole writes, but possibly several. A packet therefore ends with the read, or where a header
//! continues a known stream: the same SSRC and the next sequence number, or a sender report from that SSRC. At the
//! start, a sender report also introduces a new stream.

use super::header::{HEADER_BYTES, Header, is_rtcp};
use crate::limits::TRACKS_MAX;

/// The start of a sender report without report blocks.
const BARE_REPORT: [u8; 4] = [0x80, 200, 0, 6];

/// For this many packets, [`BARE_REPORT`] is enough to start one. Over hours, media would contain it by chance.
const OPENING_PACKETS: usize = 1_000;

/// Splits reads into RTP and RTCP packets.
#[derive(Clone, Debug, Default)]
pub struct PacketSplitter {
    /// The SSRC and, after its first media, the next sequence number of the most recent streams.
    streams: Vec<(u32, Option<u16>)>,
    packets: usize,
}

impl PacketSplitter {
    /// Removes the first packet from `read`, or returns `None` if it is empty.
    pub fn next<'a>(&mut self, read: &mut &'a [u8]) -> Option<&'a [u8]> {
        if let Some(fixed) = read.first_chunk() {
            self.packets = self.packets.saturating_add(1);
            if !is_rtcp(fixed) {
                let header = Header::read(fixed);
                self.remember(header.ssrc, Some(header.sequence.wrapping_add(1)));
            } else if let Some(reporter) = sender_of_report(fixed) {
                if !self.knows(reporter) {
                    self.remember(reporter, None);
                }
                return read.split_off(..report_length(read));
            }
        }
        let starts_packet = |at: &usize| read[*at..].first_chunk().is_some_and(|fixed| self.continues(fixed));
        let end = (HEADER_BYTES..read.len()).find(starts_packet).unwrap_or(read.len());
        read.split_off(..end).filter(|packet| !packet.is_empty())
    }

    fn remember(&mut self, ssrc: u32, next_sequence: Option<u16>) {
        let known = self.streams.iter().position(|(known, _)| *known == ssrc);
        if let Some(at) = known.or((self.streams.len() == TRACKS_MAX).then_some(0)) {
            self.streams.remove(at);
        }
        self.streams.push((ssrc, next_sequence));
    }

    fn knows(&self, ssrc: u32) -> bool {
        self.streams.iter().any(|(known, _)| *known == ssrc)
    }

    fn continues(&self, fixed: &[u8; HEADER_BYTES]) -> bool {
        if fixed[0] >> 6 != 2 {
            return false;
        }
        if let Some(reporter) = sender_of_report(fixed) {
            return self.knows(reporter) || self.packets < OPENING_PACKETS && fixed.starts_with(&BARE_REPORT);
        }
        let Header { ssrc, sequence, .. } = Header::read(fixed);
        self.streams.contains(&(ssrc, Some(sequence))) || self.streams.contains(&(ssrc, None))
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

    fn rtp(ssrc: u32, sequence: u16, payload: &[u8]) -> Vec<u8> {
        let mut fixed = [0; HEADER_BYTES];
        Header { marker: false, payload_type: 96, sequence, timestamp: 0, ssrc }.write(&mut fixed);
        [&fixed, payload].concat()
    }

    fn report(ssrc: u32) -> Vec<u8> {
        [&BARE_REPORT[..], &ssrc.to_be_bytes(), &[1; 20]].concat()
    }

    fn assert_split(packets: &[Vec<u8>]) {
        let (joined, mut splitter) = (packets.concat(), PacketSplitter::default());
        let mut read = &joined[..];
        assert_eq!(core::iter::from_fn(|| splitter.next(&mut read)).collect::<Vec<_>>(), packets);
    }

    #[test]
    fn joined_writes_are_split() {
        let lookalike = rtp(7, 65_535, &rtp(7, 9, b"lookalike"));
        assert_split(&[report(7), lookalike, rtp(7, 0, &[0x80; 50]), report(7), rtp(7, 1, b"")]);
    }

    #[test]
    fn second_stream_starts_within_a_read() {
        assert_split(&[report(7), rtp(7, 1, b"video"), report(8), rtp(7, 2, b"video"), rtp(8, 500, b"audio")]);
    }
}
