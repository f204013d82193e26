//! Transport-wide congestion control feedback (draft-holmer-rmcat-transport-wide-cc-extensions-01 section 3.1). For
//! each transport-wide sequence number, it reports whether and when the packet arrived.
//!
//! ```text
//! |        base sequence number        |       packet status count        |
//! |   reference time (24 bits, signed, units of 64 ms)   | feedback count |
//! |  packet status chunks, 16 bits each ...                               |
//! |  receive deltas in units of 250 us, 8 or 16 bits each ...             |
//! ```
//!
//! Parsing time is bounded by the packet's size, not by its status count. A run of lost packets is skipped in one step,
//! and each received packet consumes a delta, or two status bits if it has no arrival time.

use super::write::{put, put_head, set_length};
use super::{TRANSPORT_FEEDBACK, TWCC};

/// The units of the reference time and of receive deltas, in microseconds.
const REFERENCE_MICROS: i64 = 64_000;
const STEP_MICROS: i64 = 250;

/// Number of 250 us delta units per reference time unit.
const STEPS_PER_REFERENCE: i64 = REFERENCE_MICROS / STEP_MICROS;

/// The period after which the feedback clock wraps, in microseconds (about twelve days).
pub const CLOCK_MICROS: i64 = REFERENCE_MICROS << 24;

/// Maximum size of a feedback packet that we write. With SRTP overhead, it fits any path that can carry RTP.
const FEEDBACK_BYTES_MAX: usize = 1100;

/// Maximum length of a run-length chunk (13 bits).
const RUN_MAX: usize = 0x1fff;

/// Number of statuses in a status vector chunk with 1-bit and with 2-bit symbols.
const BITS_ONE: usize = 14;
const BITS_TWO: usize = 7;

/// The arrival of one packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PacketArrival {
    /// The transport-wide sequence number.
    pub sequence: u16,
    /// The arrival time in microseconds on the receiver's clock, with a resolution of 250 us. Parsed values are modulo
    /// [`CLOCK_MICROS`]. `None` if the packet was reported as received without a time.
    pub at: Option<i64>,
}

/// A parsed feedback packet. Parsing has verified that all receive deltas are present.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TransportFeedback<'a> {
    /// SSRC of the reporter.
    pub sender: u32,
    /// SSRC of any media source on the transport.
    pub media: u32,
    /// The first sequence number covered.
    pub base: u16,
    /// Number of packets covered, starting at `base`.
    pub count: u16,
    /// The feedback packet count. A gap means that a feedback packet was lost.
    pub number: u8,
    /// The reference time, in units of 64 ms.
    reference: i32,
    chunks: &'a [u8],
    deltas: &'a [u8],
}

impl<'a> TransportFeedback<'a> {
    pub(super) fn read(sender: u32, media: u32, body: &'a [u8]) -> Option<Self> {
        let (head, rest) = body.split_first_chunk::<8>()?;
        let [b0, b1, c0, c1, r0, r1, r2, number] = *head;
        let (base, count) = (u16::from_be_bytes([b0, b1]), u16::from_be_bytes([c0, c1]));
        // The right shift sign-extends the 24-bit value.
        let reference = i32::from_be_bytes([r0, r1, r2, 0]) >> 8;
        let (mut left, mut bytes, mut end) = (usize::from(count), 0, 0);
        while left > 0 {
            let chunk = StatusChunk::read(rest.get(end..)?)?;
            // The reserved status occurs only singly. A run would cause thousands of iterations for two bytes of input.
            if matches!(chunk, StatusChunk::Run(PacketStatus::Untimed, _)) {
                return None;
            }
            let contents = chunk.len().min(left);
            bytes += chunk.delta_bytes(contents);
            left -= contents;
            end += 2;
        }
        let (chunks, deltas) = rest.split_at(end);
        (bytes <= deltas.len()).then_some(Self { sender, media, base, count, number, reference, chunks, deltas })
    }

    /// Iterates over the received packets in sequence order. Other packets in the covered range have not arrived yet.
    pub const fn arrivals(&self) -> PacketArrivals<'a> {
        PacketArrivals {
            sequence: self.base,
            left: self.count as usize,
            chunk: StatusChunk::NOTHING,
            at: 0,
            chunks: self.chunks,
            deltas: self.deltas,
            micros: self.reference as i64 * REFERENCE_MICROS,
        }
    }
}

/// The iterator returned by [`TransportFeedback::arrivals`].
#[derive(Clone, Debug)]
pub struct PacketArrivals<'a> {
    /// Sequence number of the next status.
    sequence: u16,
    /// Number of statuses remaining, including those in `chunk`.
    left: usize,
    chunk: StatusChunk,
    /// Index of the next status in `chunk`.
    at: usize,
    chunks: &'a [u8],
    deltas: &'a [u8],
    /// Arrival time of the previous packet.
    micros: i64,
}

impl Iterator for PacketArrivals<'_> {
    type Item = PacketArrival;

    fn next(&mut self) -> Option<PacketArrival> {
        while self.left > 0 {
            if self.at >= self.chunk.len() {
                (self.chunk, self.at) = (StatusChunk::read(self.chunks)?, 0);
                self.chunks = &self.chunks[2..];
            }
            let status = self.chunk.status(self.at);
            if let (StatusChunk::Run(..), PacketStatus::Missing) = (self.chunk, status) {
                let run = (self.chunk.len() - self.at).min(self.left);
                self.pass(run);
                continue;
            }
            let sequence = self.sequence;
            self.pass(1);
            match status {
                PacketStatus::Missing => {}
                PacketStatus::Untimed => return Some(PacketArrival { sequence, at: None }),
                PacketStatus::Small | PacketStatus::Large => {
                    self.micros += STEP_MICROS * self.delta(status)?;
                    return Some(PacketArrival { sequence, at: Some(self.micros.rem_euclid(CLOCK_MICROS)) });
                }
            }
        }
        None
    }
}

impl PacketArrivals<'_> {
    const fn pass(&mut self, count: usize) {
        self.at += count;
        self.left -= count;
        self.sequence = self.sequence.wrapping_add(count as u16);
    }

    /// Reads the next receive delta, in units of 250 us.
    fn delta(&mut self, status: PacketStatus) -> Option<i64> {
        let (steps, bytes) = match *self.deltas {
            [low, ..] if status == PacketStatus::Small => (i64::from(low), 1),
            [high, low, ..] => (i64::from(i16::from_be_bytes([high, low])), 2),
            _ => return None,
        };
        self.deltas = &self.deltas[bytes..];
        Some(steps)
    }
}

/// A packet status symbol (section 3.1.1).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PacketStatus {
    Missing = 0,
    /// Received less than 64 ms after the previous packet.
    Small = 1,
    /// Received with a larger or negative delta.
    Large = 2,
    /// Reserved. Some implementations use it for a packet that was received but has no arrival time.
    Untimed = 3,
}

impl PacketStatus {
    const fn from_bits(bits: u16) -> Self {
        match bits & 3 {
            0 => Self::Missing,
            1 => Self::Small,
            2 => Self::Large,
            _ => Self::Untimed,
        }
    }

    /// Returns the size of the receive delta for this status.
    const fn delta_bytes(self) -> usize {
        match self {
            Self::Missing | Self::Untimed => 0,
            Self::Small => 1,
            Self::Large => 2,
        }
    }
}

/// A run-length or status vector chunk (sections 3.1.3 and 3.1.4).
#[derive(Clone, Copy, Debug)]
enum StatusChunk {
    Run(PacketStatus, usize),
    /// Fourteen 1-bit symbols, most significant first.
    One(u16),
    /// Seven 2-bit symbols, most significant first.
    Two(u16),
}

impl StatusChunk {
    const NOTHING: StatusChunk = StatusChunk::Run(PacketStatus::Missing, 0);

    fn read(bytes: &[u8]) -> Option<Self> {
        let word = u16::from_be_bytes(*bytes.first_chunk()?);
        Some(match word >> 14 {
            0 | 1 => Self::Run(PacketStatus::from_bits(word >> 13), usize::from(word) & RUN_MAX),
            2 => Self::One(word),
            _ => Self::Two(word),
        })
    }

    const fn word(self) -> u16 {
        match self {
            Self::Run(status, length) => (status as u16) << 13 | length as u16,
            Self::One(bits) => 0x8000 | bits,
            Self::Two(bits) => 0xc000 | bits,
        }
    }

    const fn len(self) -> usize {
        match self {
            Self::Run(_, length) => length,
            Self::One(_) => BITS_ONE,
            Self::Two(_) => BITS_TWO,
        }
    }

    const fn status(self, at: usize) -> PacketStatus {
        match self {
            Self::Run(status, _) => status,
            Self::One(bits) => PacketStatus::from_bits(bits >> (BITS_ONE - 1 - at) & 1),
            Self::Two(bits) => PacketStatus::from_bits(bits >> (2 * (BITS_TWO - 1 - at))),
        }
    }

    /// Returns the total size of the receive deltas for the first `count` statuses.
    fn delta_bytes(self, count: usize) -> usize {
        match self {
            Self::Run(status, _) => count * status.delta_bytes(),
            _ => (0..count).map(|at| self.status(at).delta_bytes()).sum(),
        }
    }

    /// Returns the chunk that covers the longest prefix of `statuses`, preferring a run on a tie.
    fn of(statuses: &[PacketStatus]) -> Self {
        let first = statuses[0];
        let run = statuses.iter().take(RUN_MAX).take_while(|status| **status == first).count();
        let one = &statuses[..statuses.len().min(BITS_ONE)];
        if run >= one.len() && first != PacketStatus::Untimed {
            return Self::Run(first, run);
        }
        if one.iter().all(|status| matches!(status, PacketStatus::Missing | PacketStatus::Small)) {
            let bits = one.iter().enumerate().map(|(at, status)| (*status as u16) << (BITS_ONE - 1 - at));
            return Self::One(bits.sum());
        }
        let two = &statuses[..statuses.len().min(BITS_TWO)];
        if run >= two.len() && first != PacketStatus::Untimed {
            return Self::Run(first, run);
        }
        let bits = two.iter().enumerate().map(|(at, status)| (*status as u16) << (2 * (BITS_TWO - 1 - at)));
        Self::Two(bits.sum())
    }
}

/// The header fields of a feedback packet.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FeedbackHeader {
    /// SSRC of the reporter.
    pub sender: u32,
    /// SSRC of any media source on the transport.
    pub media: u32,
    /// The first sequence number covered: one past the end of the previous feedback.
    pub base: u16,
    /// The feedback packet count.
    pub number: u8,
}

/// Appends one feedback packet with as many `arrivals` as fit, and returns how many it consumed. The caller writes the
/// rest in another packet that starts after the last consumed arrival.
///
/// `arrivals` must be in sequence order and not precede the base. Gaps are reported as lost. If the first arrival has
/// no time, it is skipped because it cannot provide a reference time.
pub fn write_transport_feedback(out: &mut Vec<u8>, head: &FeedbackHeader, arrivals: &[PacketArrival]) -> usize {
    let Some(PacketArrival { at: Some(first), .. }) = arrivals.first().copied() else { return arrivals.len().min(1) };
    let begin = out.len();
    let reference = first.div_euclid(REFERENCE_MICROS);
    // If the first arrival is out of range of the base, start there and leave the gap unreported.
    let is_far = arrivals[0].sequence.wrapping_sub(head.base) == u16::MAX;
    let base = if is_far { arrivals[0].sequence } else { head.base };
    let mut contents = FeedbackBody::default();
    let mut taken = arrivals.len();
    loop {
        taken = contents.take(base, reference, &arrivals[..taken]);
        put_head(out, TWCC, TRANSPORT_FEEDBACK, 0);
        put(out, &[head.sender, head.media, u32::from(base) << 16 | contents.statuses.len() as u32]);
        put(out, &[(reference as u32) << 8 | u32::from(head.number)]);
        let mut rest = &contents.statuses[..];
        while !rest.is_empty() {
            let chunk = StatusChunk::of(rest);
            out.extend_from_slice(&chunk.word().to_be_bytes());
            rest = &rest[chunk.len().min(rest.len())..];
        }
        out.extend_from_slice(&contents.deltas);
        if out.len() - begin <= FEEDBACK_BYTES_MAX || taken <= 1 {
            break;
        }
        out.truncate(begin);
        taken /= 2;
    }
    pad(out, begin);
    set_length(out, begin);
    taken
}

/// Pads the packet to a 32-bit boundary and sets the padding bit (RFC 3550 section 6.4.1).
fn pad(out: &mut Vec<u8>, begin: usize) {
    let padding = (out.len() - begin).wrapping_neg() % 4;
    if padding > 0 {
        out.resize(out.len() + padding, 0);
        out[begin] |= 0x20;
        if let Some(last) = out.last_mut() {
            *last = padding as u8;
        }
    }
}

/// The statuses and receive deltas of a feedback packet being written.
#[derive(Default)]
struct FeedbackBody {
    statuses: Vec<PacketStatus>,
    deltas: Vec<u8>,
}

impl FeedbackBody {
    /// Encodes as many arrivals as one packet can represent, ignoring the size limit, and returns their number.
    fn take(&mut self, base: u16, reference: i64, arrivals: &[PacketArrival]) -> usize {
        self.statuses.clear();
        self.deltas.clear();
        let mut last = reference * STEPS_PER_REFERENCE;
        for (taken, arrival) in arrivals.iter().enumerate() {
            let ahead = usize::from(arrival.sequence.wrapping_sub(base));
            // Stop if the sequence number goes backward or exceeds the maximum status count of 65,535.
            if ahead < self.statuses.len() || ahead >= usize::from(u16::MAX) {
                return taken;
            }
            let steps = arrival.at.map(|at| at.div_euclid(STEP_MICROS));
            let status = match steps.map(|steps| steps - last) {
                None => PacketStatus::Untimed,
                Some(delta @ 0..=255) => {
                    self.deltas.push(delta as u8);
                    PacketStatus::Small
                }
                Some(delta) => {
                    let Ok(delta) = i16::try_from(delta) else { return taken };
                    self.deltas.extend_from_slice(&delta.to_be_bytes());
                    PacketStatus::Large
                }
            };
            self.statuses.resize(ahead, PacketStatus::Missing);
            self.statuses.push(status);
            last = steps.unwrap_or(last);
        }
        arrivals.len()
    }
}

#[cfg(test)]
#[path = "transport_tests.rs"]
mod tests;
