//! Reassembles PES packets (section 2.4.3.6) from transport packets.

use super::header::TsHeader;

/// Size of the fixed header: start code, stream ID and length.
const HEAD: usize = 6;

/// Size of the optional header's flags and length field.
const FLAGS: usize = 3;

/// Buffers the PES packet being received.
#[derive(Clone, Debug, Default)]
pub(super) struct PesAssembler {
    bytes: Vec<u8>,
    /// The time base in which the packet started.
    pub(super) time_base: u32,
    open: bool,
    counter: Option<u8>,
}

/// The result of checking a packet's continuity counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Continuity {
    Next,
    /// Sent twice (section 2.4.3.3).
    Repeated,
    /// Packets were lost before this one.
    Lost,
}

/// A parsed PES packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct PesPacket<'a> {
    /// The PTS and DTS, 33 bits each.
    pub(super) times: Option<(u64, Option<u64>)>,
    pub(super) body: &'a [u8],
}

/// The data is not a PES packet, or is truncated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct InvalidPes;

impl PesAssembler {
    pub(super) const fn accepts(&mut self, header: &TsHeader) -> Continuity {
        let before = match self.counter.replace(header.counter) {
            Some(before) if !header.discontinuity => before,
            _ => return Continuity::Next,
        };
        if header.counter == (before + 1) & 0xf {
            Continuity::Next
        } else if header.counter == before {
            Continuity::Repeated
        } else {
            Continuity::Lost
        }
    }

    /// Accepts any continuity counter on the next packet.
    pub(super) const fn forget_counter(&mut self) {
        self.counter = None;
    }

    pub(super) const fn len(&self) -> usize {
        self.bytes.len()
    }

    pub(super) const fn begin(&mut self, time_base: u32) {
        self.time_base = time_base;
        self.open = true;
    }

    pub(super) fn append(&mut self, payload: &[u8]) {
        if self.open {
            self.bytes.extend_from_slice(payload);
        }
    }

    /// Discards the buffered data. Returns whether there was any.
    pub(super) fn abandon(&mut self) -> bool {
        let had = self.open && !self.bytes.is_empty();
        self.open = false;
        self.clear();
        had
    }

    /// Whether the packet has reached its declared length.
    pub(super) fn is_complete(&self) -> bool {
        length(&self.bytes).is_some_and(|length| self.bytes.len() >= length)
    }

    /// Parses the buffered data. Call [`Self::clear`] afterwards.
    pub(super) fn take(&mut self) -> Option<Result<PesPacket<'_>, InvalidPes>> {
        if !self.open || self.bytes.is_empty() {
            return None;
        }
        self.open = false;
        Some(parse(&self.bytes))
    }

    pub(super) fn clear(&mut self) {
        self.bytes.clear();
    }
}

/// Returns the packet's declared size. Video packets may leave it unspecified.
fn length(packet: &[u8]) -> Option<usize> {
    let length = u16::from_be_bytes([*packet.get(4)?, *packet.get(5)?]);
    (length > 0).then_some(HEAD + usize::from(length))
}

/// The first payload bytes of the PES packet that starts with these bytes, if it has a timestamp.
pub(super) fn stamped_payload(start: &[u8]) -> Option<&[u8]> {
    let head: &[u8; HEAD + FLAGS] = start.first_chunk()?;
    start.get(HEAD + FLAGS + usize::from(head[8])..).filter(|_| head[7] & 0x80 != 0)
}

fn parse(packet: &[u8]) -> Result<PesPacket<'_>, InvalidPes> {
    let head: &[u8; HEAD + FLAGS] = packet.first_chunk().ok_or(InvalidPes)?;
    // The optional header starts with the marker bits `10`. Scrambled packets are unusable.
    if head[..3] != [0, 0, 1] || head[6] & 0xf0 != 0x80 {
        return Err(InvalidPes);
    }
    let end = match length(packet) {
        Some(length) if packet.len() < length => return Err(InvalidPes),
        Some(length) => length,
        None => packet.len(),
    };
    let packet = &packet[..end];
    let (fields, body) =
        packet.get(HEAD + FLAGS..).and_then(|rest| rest.split_at_checked(head[8].into())).ok_or(InvalidPes)?;
    let times = match head[7] >> 6 {
        2 => Some((time(fields)?, None)),
        3 => Some((time(fields)?, Some(time(fields.get(TIME..).ok_or(InvalidPes)?)?))),
        _ => None,
    };
    Ok(PesPacket { times, body })
}

const TIME: usize = 5;

/// Reads a timestamp: 3, 15 and 15 bits separated by markers. The markers are not checked, as some muxers omit them.
fn time(field: &[u8]) -> Result<u64, InvalidPes> {
    let field: &[u8; TIME] = field.first_chunk().ok_or(InvalidPes)?;
    let pair = |at: usize| u64::from(u16::from_be_bytes([field[at], field[at + 1]]) >> 1);
    Ok(u64::from(field[0] >> 1 & 7) << 30 | pair(1) << 15 | pair(3))
}
