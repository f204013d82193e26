//! RTP header extensions (RFC 8285), including the WebRTC extensions that Weft reads or writes.
//!
//! The reader accepts both forms, borrows from the datagram without allocating, and stops at malformed data. The writer
//! uses the one-byte form, which all receivers support.

use core::time::Duration;

use super::header;

/// Identifies the SDP media section that a packet belongs to (RFC 8843 section 15).
pub const MID: &str = "urn:ietf:params:rtp-hdrext:sdes:mid";

/// Identifies the simulcast layer that a packet belongs to (RFC 8852 section 4.1).
pub const RID: &str = "urn:ietf:params:rtp-hdrext:sdes:rtp-stream-id";

/// Identifies the simulcast layer that a retransmission belongs to (RFC 8852 section 4.2).
pub const REPAIRED_RID: &str = "urn:ietf:params:rtp-hdrext:sdes:repaired-rtp-stream-id";

/// The transport-wide sequence number (draft-holmer-rmcat-transport-wide-cc-extensions-01 section 2).
pub const TRANSPORT_SEQUENCE: &str = "http://www.ietf.org/id/draft-holmer-rmcat-transport-wide-cc-extensions-01";

/// The packet's send time, for receiver-side bandwidth estimation (REMB).
pub const ABS_SEND_TIME: &str = "http://www.webrtc.org/experiments/rtp-hdrext/abs-send-time";

/// The NTP time at which the packet's first sample was captured.
pub const ABS_CAPTURE_TIME: &str = "http://www.webrtc.org/experiments/rtp-hdrext/abs-capture-time";

/// The minimum and maximum time that the receiver should buffer video.
pub const PLAYOUT_DELAY: &str = "http://www.webrtc.org/experiments/rtp-hdrext/playout-delay";

/// The audio level of the packet (RFC 6464 section 4).
pub const AUDIO_LEVEL: &str = "urn:ietf:params:rtp-hdrext:ssrc-audio-level";

/// Iterates over a packet's extensions as `(id, value)` pairs. Yields nothing if the datagram is not valid RTP.
pub fn extensions(datagram: &[u8]) -> ExtensionIter<'_> {
    let (form, rest) = match header::extension(datagram) {
        Some((ONE_BYTE, rest)) => (ExtensionForm::OneByte, rest),
        // The low four bits are application-defined (section 4.3).
        Some((profile, rest)) if profile & 0xfff0 == TWO_BYTES => (ExtensionForm::TwoBytes, rest),
        _ => (ExtensionForm::OneByte, &[][..]),
    };
    ExtensionIter { form, rest }
}

/// The iterator returned by [`extensions`].
#[derive(Clone, Debug)]
pub struct ExtensionIter<'a> {
    form: ExtensionForm,
    rest: &'a [u8],
}

#[derive(Clone, Copy, Debug)]
enum ExtensionForm {
    /// A 4-bit id and a 4-bit length minus one (RFC 8285 section 4.2).
    OneByte,
    /// An 8-bit id and an 8-bit length (RFC 8285 section 4.3).
    TwoBytes,
}

impl<'a> Iterator for ExtensionIter<'a> {
    type Item = (u8, &'a [u8]);

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let (first, rest) = self.rest.split_first()?;
            let (id, length, rest) = match self.form {
                // A zero byte is padding in both forms.
                _ if *first == 0 => {
                    self.rest = rest;
                    continue;
                }
                ExtensionForm::OneByte => (first >> 4, usize::from(first & 0x0f) + 1, rest),
                ExtensionForm::TwoBytes => {
                    let (length, rest) = rest.split_first()?;
                    (*first, usize::from(*length), rest)
                }
            };
            // In the one-byte form, id 15 ends the block and id 0 with a length is invalid (section 4.2).
            let ends = matches!(self.form, ExtensionForm::OneByte) && id == 15;
            let Some((value, rest)) = rest.split_at_checked(length).filter(|_| !ends) else {
                self.rest = &[];
                return None;
            };
            self.rest = rest;
            if id != 0 {
                return Some((id, value));
            }
        }
    }
}

/// Parses a transport-wide sequence number.
pub fn transport_sequence(value: &[u8]) -> Option<u16> {
    // Version 2 of the extension appends two more bytes.
    value.first_chunk().map(|bytes| u16::from_be_bytes(*bytes))
}

/// Parses the minimum and maximum playout delay.
pub fn playout_delay(value: &[u8]) -> Option<(Duration, Duration)> {
    let [high, middle, low] = *value.first_chunk()?;
    let tens = |count: u16| Duration::from_millis(u64::from(count) * 10);
    let least = u16::from(high) << 4 | u16::from(middle) >> 4;
    Some((tens(least), tens(u16::from(middle & 0x0f) << 8 | u16::from(low))))
}

/// Maximum size of an extension block that we write.
pub const BLOCK_BYTES_MAX: usize = 64;

/// Builds an extension block in the one-byte form. The block follows the fixed header, in which the caller must set the
/// extension bit ([`Header::set_extension`](super::Header::set_extension)).
#[derive(Clone, Copy, Debug)]
pub struct ExtensionBlock {
    bytes: [u8; BLOCK_BYTES_MAX],
    /// Bytes in use, including the 4-byte block header.
    length: usize,
}

impl ExtensionBlock {
    /// Creates an empty block.
    pub const fn new() -> Self {
        Self { bytes: [0; BLOCK_BYTES_MAX], length: BLOCK_HEAD_BYTES }
    }

    /// Adds an extension. Returns `false` and adds nothing if `id` is not 1 to 14, the value is not 1 to 16 bytes long,
    /// or the block is full.
    pub fn push(&mut self, id: u8, value: &[u8]) -> bool {
        let end = self.length + 1 + value.len();
        let fits = matches!(id, 1..=14) && matches!(value.len(), 1..=16) && end <= BLOCK_BYTES_MAX;
        if fits {
            self.bytes[self.length] = id << 4 | (value.len() - 1) as u8;
            self.bytes[self.length + 1..end].copy_from_slice(value);
            self.length = end;
        }
        fits
    }

    /// Adds the transport-wide sequence number.
    pub fn transport_sequence(&mut self, id: u8, sequence: u16) -> bool {
        self.push(id, &sequence.to_be_bytes())
    }

    /// Adds the minimum and maximum playout delay, in steps of 10 ms up to 40.95 s.
    pub fn playout_delay(&mut self, id: u8, least: Duration, most: Duration) -> bool {
        let tens = |time: Duration| (time.as_millis() / 10).min(0xfff) as u32;
        let [_, bytes @ ..] = (tens(least) << 12 | tens(most)).to_be_bytes();
        self.push(id, &bytes)
    }

    /// Adds the id of the SDP media section.
    pub fn mid(&mut self, id: u8, mid: &str) -> bool {
        self.push(id, mid.as_bytes())
    }

    /// Returns the block with its header, padded to 32-bit words, or an empty slice if nothing was added.
    pub fn finish(&mut self) -> &[u8] {
        let words = (self.length - BLOCK_HEAD_BYTES).div_ceil(4);
        if words == 0 {
            return &[];
        }
        let [p0, p1] = ONE_BYTE.to_be_bytes();
        self.bytes[..BLOCK_HEAD_BYTES].copy_from_slice(&[p0, p1, 0, words as u8]);
        &self.bytes[..BLOCK_HEAD_BYTES + 4 * words]
    }
}

impl Default for ExtensionBlock {
    fn default() -> Self {
        Self::new()
    }
}

/// The RFC 3550 profile values that identify the two forms.
const ONE_BYTE: u16 = 0xbede;
const TWO_BYTES: u16 = 0x1000;

/// Size of the block header: the profile value and the length in words.
const BLOCK_HEAD_BYTES: usize = 4;

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::rtp::{HEADER_BYTES, Header, Packet};

    /// Builds a packet with a CSRC, the given extension and a payload.
    fn packet(profile: u16, extension: &[u8]) -> Vec<u8> {
        let mut head = [0; HEADER_BYTES];
        Header::default().write(&mut head);
        Header::set_extension(&mut head);
        head[0] |= 1;
        let words = (extension.len() / 4) as u16;
        [&head[..], &[9; 4], &profile.to_be_bytes(), &words.to_be_bytes(), extension, b"media"].concat()
    }

    fn read(datagram: &[u8]) -> Vec<(u8, &[u8])> {
        extensions(datagram).collect()
    }

    #[test]
    fn parses_one_byte_form() {
        // RFC 8285 section 4.2: three extensions with padding.
        let bytes = packet(0xbede, &[0x10, 1, 0x21, 2, 3, 0, 0, 0x33, 4, 5, 6, 7]);
        assert_eq!(read(&bytes), [(1, &[1][..]), (2, &[2, 3]), (3, &[4, 5, 6, 7])]);
    }

    #[test]
    fn parses_two_byte_form() {
        // RFC 8285 section 4.3: extensions of zero, one and four bytes.
        let bytes = packet(0x1000, &[1, 0, 2, 1, 9, 0, 3, 4, 5, 6, 7, 8]);
        assert_eq!(read(&bytes), [(1, &[][..]), (2, &[9]), (3, &[5, 6, 7, 8])]);
        let with_bits = packet(0x100f, &[15, 1, 9, 0]);
        assert_eq!(read(&with_bits), [(15, &[9][..])]);
    }

    #[test]
    fn id_15_ends_the_block() {
        assert_eq!(read(&packet(0xbede, &[0x10, 1, 0xf0, 1, 0x20, 2, 0, 0])), [(1, &[1][..])]);
    }

    #[test]
    fn malformed_block_yields_nothing() {
        assert_eq!(read(&packet(0x1234, &[0x10, 1, 0, 0])), []);
        assert_eq!(read(&packet(0xbede, &[0x1f, 1, 2, 3])), [], "truncated extension");
        assert_eq!(read(&packet(0xbede, &[])), []);
        assert_eq!(read(&[0x80; 20]), [], "no extension bit");
        assert_eq!(read(&packet(0xbede, &[0x10, 1, 0, 0])[..20]), [], "truncated packet");
        assert_eq!(read(&[]), []);
    }

    #[test]
    fn known_extensions_round_trip() {
        let mut block = ExtensionBlock::new();
        assert!(block.transport_sequence(3, 0xfffe));
        assert!(block.playout_delay(12, Duration::from_millis(200), Duration::from_secs(3600)));
        assert!(block.mid(4, "video0"));
        let written = block.finish();
        // 3 + 4 + 7 bytes round up to four words.
        assert_eq!(written[..4], [0xbe, 0xde, 0, 4]);
        let bytes = packet(0xbede, &written[4..]);
        let read = read(&bytes);
        assert_eq!(read.iter().map(|(id, _)| *id).collect::<Vec<_>>(), [3, 12, 4]);
        assert_eq!(transport_sequence(read[0].1), Some(0xfffe));
        assert_eq!(playout_delay(read[1].1), Some((Duration::from_millis(200), Duration::from_millis(40_950))));
        assert_eq!(read[2].1, b"video0");
        assert_eq!(Packet::parse(bytes.clone().into()).unwrap().payload, "media");
    }

    #[test]
    fn invalid_or_excess_extensions_are_rejected() {
        let mut block = ExtensionBlock::new();
        assert!(!block.push(0, b"a") && !block.push(15, b"a") && !block.push(1, b"") && !block.push(1, &[0; 17]));
        assert_eq!(block.finish(), b"");
        assert_eq!((1..=14).filter(|id| block.push(*id, &[0; 16])).count(), 3);
        assert!(block.finish().len() <= BLOCK_BYTES_MAX);
    }

    proptest! {
        #[test]
        fn arbitrary_input_does_not_panic(bytes: Vec<u8>, profile in prop_oneof![Just(0xbedeu16), 0x1000u16..0x1010]) {
            let datagram = packet(profile, &bytes);
            prop_assert!(extensions(&datagram).count() <= bytes.len() + 5);
            let _ = extensions(&bytes).count();
        }

        #[test]
        fn any_block_round_trips(
            values in prop::collection::vec((1u8..15, prop::collection::vec(any::<u8>(), 1..17)), 0..8),
        ) {
            let mut block = ExtensionBlock::new();
            let added: Vec<_> = values.iter().filter(|(id, value)| block.push(*id, value)).collect();
            let written = block.finish();
            prop_assert_eq!(written.len() % 4, 0);
            let bytes = packet(0xbede, written.get(4..).unwrap_or_default());
            let read: Vec<_> = extensions(&bytes).map(|(id, value)| (id, value.to_vec())).collect();
            prop_assert_eq!(read.iter().collect::<Vec<_>>(), added);
        }
    }
}
