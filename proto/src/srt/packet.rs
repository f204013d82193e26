//! The packet header, sequence numbers and loss lists (sections 3.1, 3.2 and appendix A).

use core::ops::Range;

/// Size of the header of every packet.
pub(super) const HEADER_BYTES: usize = 16;

/// The largest datagram: an MTU of 1,500 bytes without the IPv4 and UDP headers.
pub const DATAGRAM_BYTES_MAX: usize = 1472;

/// Size of the IPv4 and UDP headers, which SRT counts in its MTU.
pub(super) const IP_UDP_BYTES: usize = 28;

/// The size on the wire of a packet with seven transport stream packets.
pub(super) const FULL_PACKET_BYTES: u64 = wire_bytes(1316);

/// The size of a data packet with all its headers, which is what SRT's rates count.
pub(super) const fn wire_bytes(payload_bytes: usize) -> u64 {
    (IP_UDP_BYTES + HEADER_BYTES + payload_bytes) as u64
}

/// The types of control packets.
pub(super) mod control {
    pub(in crate::srt) const HANDSHAKE: u16 = 0;
    pub(in crate::srt) const KEEPALIVE: u16 = 1;
    pub(in crate::srt) const ACK: u16 = 2;
    pub(in crate::srt) const NAK: u16 = 3;
    pub(in crate::srt) const SHUTDOWN: u16 = 5;
    pub(in crate::srt) const ACKACK: u16 = 6;
    pub(in crate::srt) const DROP_REQUEST: u16 = 7;
    /// The subtype is that of a handshake extension.
    pub(in crate::srt) const EXTENSION: u16 = 0x7fff;
}

const HIGH_BIT: u32 = 1 << 31;
const SEQUENCE_MASK: u32 = HIGH_BIT - 1;
const MESSAGE_MASK: u32 = (1 << 26) - 1;
const RETRANSMITTED: u32 = 1 << 26;
/// The packet holds a whole message, as always in live mode.
const SOLO: u32 = 0b11 << 30;

/// A packet's header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SrtHeader {
    pub(super) kind: SrtPacketKind,
    /// Microseconds since the sender's start, modulo 2^32.
    pub(super) timestamp: u32,
    /// The receiver's socket id.
    pub(super) destination: u32,
}

/// The fields that differ between data and control packets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SrtPacketKind {
    /// `key` is 0 for plain text, 1 for the even key and 2 for the odd one.
    Data {
        sequence: u32,
        message: u32,
        key: u8,
        is_retransmitted: bool,
    },
    Control {
        kind: u16,
        subtype: u16,
        info: u32,
    },
}

impl SrtHeader {
    /// Splits a datagram into header and body.
    pub(super) fn parse(datagram: &[u8]) -> Option<(Self, &[u8])> {
        let (head, body) = datagram.split_at_checked(HEADER_BYTES)?;
        let [first, second, timestamp, destination] = leading_words(head)?;
        let kind = if first & HIGH_BIT == 0 {
            let (key, is_retransmitted) = ((second >> 27) as u8 & 3, second & RETRANSMITTED != 0);
            SrtPacketKind::Data { sequence: first, message: second & MESSAGE_MASK, key, is_retransmitted }
        } else {
            SrtPacketKind::Control { kind: (first >> 16) as u16 & 0x7fff, subtype: first as u16, info: second }
        };
        Some((Self { kind, timestamp, destination }, body))
    }

    pub(super) fn write(self, out: &mut Vec<u8>) {
        let (first, second) = match self.kind {
            SrtPacketKind::Data { sequence, message, key, is_retransmitted } => {
                let flag = if is_retransmitted { RETRANSMITTED } else { 0 };
                (sequence, SOLO | u32::from(key) << 27 | flag | message)
            }
            SrtPacketKind::Control { kind, subtype, info } => {
                (HIGH_BIT | u32::from(kind) << 16 | u32::from(subtype), info)
            }
        };
        put_words(&[first, second, self.timestamp, self.destination], out);
    }
}

/// The addressing and time of the packets being written.
#[derive(Clone, Copy, Debug)]
pub(super) struct Envelope {
    pub(super) timestamp: u32,
    pub(super) destination: u32,
}

impl Envelope {
    /// Writes a control packet. libsrt pads an empty body with one word, and some peers insist on it.
    pub(super) fn control(self, kind: u16, info: u32, body: &[u32], out: &mut Vec<u8>) {
        self.header(SrtPacketKind::Control { kind, subtype: 0, info }, out);
        put_words(if body.is_empty() { &[0] } else { body }, out);
    }

    pub(super) fn header(self, kind: SrtPacketKind, out: &mut Vec<u8>) {
        SrtHeader { kind, timestamp: self.timestamp, destination: self.destination }.write(out);
    }
}

/// Converts between 31-bit sequence numbers and indexes, which count from the first packet and never wrap.
#[derive(Clone, Copy, Debug)]
pub(super) struct Numbering {
    pub(super) initial: u32,
}

impl Numbering {
    pub(super) const fn sequence(self, index: i64) -> u32 {
        self.initial.wrapping_add(index as u32) & SEQUENCE_MASK
    }

    /// The index with this sequence number that is closest to `near`.
    pub(super) const fn index(self, sequence: u32, near: i64) -> i64 {
        near + ((sequence.wrapping_sub(self.sequence(near)) << 1) as i32 >> 1) as i64
    }

    /// Message numbers start at 1 and skip 0.
    pub(super) const fn message(index: i64) -> u32 {
        (index % MESSAGE_MASK as i64) as u32 + 1
    }

    /// Appends a range, which must not be empty, to a loss list.
    pub(super) fn put_loss(self, lost: &Range<i64>, list: &mut Vec<u32>) {
        if lost.end - lost.start > 1 {
            list.push(self.sequence(lost.start) | HIGH_BIT);
        }
        list.push(self.sequence(lost.end - 1));
    }

    /// Reads a loss list. Its ranges may be empty or overlap.
    pub(super) fn losses(self, body: &[u8], near: i64) -> impl Iterator<Item = Range<i64>> {
        let mut list = words(body);
        core::iter::from_fn(move || {
            let first = list.next()?;
            let last = if first & HIGH_BIT == 0 { first } else { list.next()? };
            Some(self.index(first, near)..self.index(last, near) + 1)
        })
    }
}

fn words(bytes: &[u8]) -> impl Iterator<Item = u32> {
    bytes.as_chunks().0.iter().map(|word| u32::from_be_bytes(*word))
}

/// The first `N` big-endian words, if there are that many.
pub(super) fn leading_words<const N: usize>(bytes: &[u8]) -> Option<[u32; N]> {
    Some(bytes.as_chunks().0.first_chunk::<N>()?.map(u32::from_be_bytes))
}

pub(super) fn put_words(words: &[u32], out: &mut Vec<u8>) {
    words.iter().for_each(|word| out.extend_from_slice(&word.to_be_bytes()));
}
