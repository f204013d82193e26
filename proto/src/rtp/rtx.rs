//! RTX retransmission streams (RFC 4588). A retransmitted packet has its own SSRC, payload type and sequence number,
//! and the original sequence number precedes the payload.
//!
//! ```text
//! | RTP header of the RTX packet, with CSRCs and extensions |
//! |   original sequence number    |    original payload ... |
//! ```

use bytes::Bytes;

use super::header::{self, HEADER_BYTES, Header};

/// Size of the original sequence number field (section 4).
const ORIGINAL_BYTES: usize = 2;

/// Restores the original packet from an RTX packet, given the original payload type and SSRC. Keeps the CSRC list,
/// extensions, marker and timestamp, and removes padding. Returns `None` for invalid packets and padding-only probes.
#[expect(clippy::needless_pass_by_value, reason = "callers own the received datagram, although it is copied here")]
pub fn restore(datagram: Bytes, payload_type: u8, ssrc: u32) -> Option<Bytes> {
    let parts = header::parts(&datagram)?;
    let (original, media) = parts.payload.split_first_chunk::<ORIGINAL_BYTES>()?;
    let sequence = u16::from_be_bytes(*original);
    Some(join(parts.head, (payload_type, ssrc, sequence), &[], media)?.into())
}

/// Wraps a packet for retransmission. `sequence` is the next RTX sequence number. Returns `None` for invalid packets.
pub fn repair(datagram: &[u8], payload_type: u8, ssrc: u32, sequence: u16) -> Option<Bytes> {
    let parts = header::parts(datagram)?;
    let original = &parts.head[2..4];
    Some(join(parts.head, (payload_type, ssrc, sequence), original, parts.payload)?.into())
}

/// Builds a packet from `head` with a new payload type, SSRC and sequence number, and the padding bit cleared.
fn join(head: &[u8], identity: (u8, u32, u16), front: &[u8], payload: &[u8]) -> Option<Vec<u8>> {
    let mut packet = Vec::with_capacity(head.len() + front.len() + payload.len());
    packet.extend_from_slice(head);
    let fixed: &mut [u8; HEADER_BYTES] = packet.first_chunk_mut()?;
    let (payload_type, ssrc, sequence) = identity;
    Header::set_payload_type(fixed, payload_type);
    Header::set_ssrc(fixed, ssrc);
    Header::set_sequence(fixed, sequence);
    Header::clear_padding(fixed);
    packet.extend_from_slice(front);
    packet.extend_from_slice(payload);
    Some(packet)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::Packet;
    use super::super::extension::extensions;
    use super::*;

    /// Builds a packet with a marker, a CSRC, one extension, payload type 97, sequence number 7 and SSRC 2.
    fn datagram(first: u8, rest: &[u8]) -> Bytes {
        let head = [0x91 | first, 0x80 | 97, 0, 7, 0, 0, 0, 5, 0, 0, 0, 2, 9, 9, 9, 9];
        [&head[..], &[0xbe, 0xde, 0, 1, 0x31, 0xaa, 0xbb, 0], rest].concat().into()
    }

    #[test]
    fn restores_original_packet() {
        let restored = restore(datagram(0, b"\xff\xfemedia"), 96, 1).unwrap();
        let packet = Packet::parse(restored.clone()).unwrap();
        assert_eq!((packet.payload_type, packet.sequence, packet.ssrc, packet.timestamp), (96, 0xfffe, 1, 5));
        assert!(packet.marker);
        assert_eq!(packet.payload, "media");
        assert_eq!(extensions(&restored).collect::<Vec<_>>(), [(3, &[0xaa, 0xbb][..])]);
        assert_eq!(restored[12..16], [9; 4], "the CSRC list is preserved");
    }

    #[test]
    fn restore_strips_padding() {
        let restored = restore(datagram(0x20, b"\0\x09media\0\0\x03"), 96, 1).unwrap();
        assert_eq!((restored[0], &restored[restored.len() - 5..]), (0x91, &b"media"[..]));
    }

    #[test]
    fn probes_and_invalid_packets_are_ignored() {
        let padding = [&[0; 254][..], &[255]].concat();
        assert_eq!(restore(datagram(0x20, &padding), 96, 1), None);
        assert_eq!(restore(datagram(0, b""), 96, 1), None);
        assert_eq!(restore(datagram(0, b"\x01"), 96, 1), None);
        assert_eq!(restore(datagram(0x20, b"\x01\x01"), 96, 1), None);
        assert_eq!(restore(Bytes::from_static(b"no packet"), 96, 1), None);
        assert_eq!(repair(b"no packet", 96, 1, 1), None);
    }

    proptest! {
        #[test]
        fn rtx_round_trips(media: Vec<u8>, sequence: u16) {
            let packet = datagram(0, &media);
            let repair = repair(&packet, 98, 3, sequence).unwrap();
            prop_assert_eq!(Packet::parse(repair.clone()).unwrap().sequence, sequence);
            prop_assert_eq!(restore(repair, 97, 2), Some(packet));
        }

        #[test]
        fn arbitrary_input_does_not_panic(bytes: Vec<u8>, first in 0u8..64) {
            let _ = restore(bytes.clone().into(), 96, 1);
            let _ = repair(&bytes, 96, 1, 1);
            let _ = restore(datagram(first, &bytes), 96, 1).map(|packet| Packet::parse(packet).unwrap());
        }
    }
}
