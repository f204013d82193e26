//! NAL units, common to H.264 and H.265: start codes and emulation prevention (ITU-T H.264 section 7.4.1 and Annex B).

use std::sync::LazyLock;

use bytes::Bytes;
use memchr::memmem::Finder;

use crate::media::Frame;

/// Returns the offset of the first start code prefix, `00 00 01`.
pub fn find_start_code(bytes: &[u8]) -> Option<usize> {
    static FINDER: LazyLock<Finder<'static>> = LazyLock::new(|| Finder::new(&[0, 0, 1]));
    FINDER.find(bytes)
}

/// Whether the concatenation of the slices contains a start code.
pub fn contains_start_code(slices: &[Bytes]) -> bool {
    let mut zeros_before = 0;
    slices.iter().any(|slice| {
        let completes_code = matches!((zeros_before, &slice[..]), (2.., [1, ..]) | (1.., [0, 1, ..]));
        let zeros = slice.iter().rev().take(2).take_while(|byte| **byte == 0).count();
        zeros_before = if zeros == slice.len() { zeros_before + zeros } else { zeros };
        completes_code || find_start_code(slice).is_some()
    })
}

/// Whether the bytes begin with a start code of three or four bytes.
pub fn begins_with_start_code(bytes: &[u8]) -> bool {
    bytes.starts_with(&[0, 0, 1]) || bytes.starts_with(&[0, 0, 0, 1])
}

/// Splits a byte stream (ITU-T H.264 Annex B) into NAL units without copying.
///
/// Bytes before the first start code count as a NAL unit, because some devices put start codes only *between* the NAL
/// units of an RTP packet. Zero bytes around start codes and empty NAL units are dropped.
pub fn split_annex_b(stream: &Bytes) -> AnnexB {
    AnnexB { rest: stream.clone() }
}

/// Iterator returned by [`split_annex_b`].
#[derive(Clone, Debug)]
pub struct AnnexB {
    rest: Bytes,
}

impl Iterator for AnnexB {
    type Item = Bytes;

    fn next(&mut self) -> Option<Bytes> {
        while !self.rest.is_empty() {
            let nal = match find_start_code(&self.rest) {
                Some(at) => {
                    let nal = self.rest.split_to(at);
                    let _start_code = self.rest.split_to(3);
                    nal
                }
                None => core::mem::take(&mut self.rest),
            };
            let len = trimmed(&nal).len();
            if len > 0 {
                return Some(nal.slice(..len));
            }
        }
        None
    }
}

/// Strips trailing zeros, which belong to the byte stream and which some encoders append to parameter sets. A NAL
/// unit never ends in zero (ITU-T H.264 section 7.4.1).
pub fn trimmed(nal: &[u8]) -> &[u8] {
    let zeros = nal.iter().rev().take_while(|byte| **byte == 0).count();
    &nal[..nal.len() - zeros]
}

/// An iterator that removes emulation prevention (`00 00 03` becomes `00 00`) without allocating.
#[derive(Clone, Debug)]
pub struct RbspBytes<'a> {
    bytes: core::slice::Iter<'a, u8>,
    zeros: u8,
}

impl<'a> RbspBytes<'a> {
    /// Starts at the first byte.
    pub fn new(escaped: &'a [u8]) -> Self {
        Self { bytes: escaped.iter(), zeros: 0 }
    }

    /// Returns an upper bound on the remaining bytes: it includes emulation prevention bytes.
    pub fn remaining(&self) -> usize {
        self.bytes.len()
    }
}

impl Iterator for RbspBytes<'_> {
    type Item = u8;

    fn next(&mut self) -> Option<u8> {
        let mut byte = *self.bytes.next()?;
        if self.zeros == 2 && byte == 3 {
            self.zeros = 0;
            byte = *self.bytes.next()?;
        }
        self.zeros = if byte == 0 { (self.zeros + 1).min(2) } else { 0 };
        Some(byte)
    }
}

/// Removes emulation prevention bytes.
pub fn unescape(escaped: &[u8]) -> Vec<u8> {
    RbspBytes::new(escaped).collect()
}

/// Returns the first `N` unescaped bytes, padded with zeros if the input is shorter.
pub fn unescape_prefix<const N: usize>(escaped: &[u8]) -> [u8; N] {
    let mut prefix = [0; N];
    prefix.iter_mut().zip(RbspBytes::new(escaped)).for_each(|(to, byte)| *to = byte);
    prefix
}

/// Inserts emulation prevention bytes, so that the result contains no start code.
pub fn escape(raw: &[u8]) -> Vec<u8> {
    let mut escaped = Vec::with_capacity(raw.len() + raw.len() / 64);
    let mut zeros = 0;
    for &byte in raw {
        if zeros == 2 && byte <= 3 {
            escaped.push(3);
            zeros = 0;
        }
        escaped.push(byte);
        zeros = if byte == 0 { zeros + 1 } else { 0 };
    }
    escaped
}

/// Whether an SEI NAL unit holds a recovery point message (payload type 6 in ITU-T H.264 section D.1.8 and H.265
/// section D.2.8). `body` excludes the NAL header.
pub fn has_recovery_point(body: &[u8]) -> bool {
    find_recovery_point(trimmed(body), 0).unwrap_or(false)
}

/// Like [`has_recovery_point`], for a whole NAL unit. Its slices are joined only if its first bytes leave doubt.
pub(super) fn frame_has_recovery_point(frame: Frame<'_>, header_len: usize) -> bool {
    let mut head = [0; 512];
    let len = frame.copy_prefix(&mut head);
    let Some(body) = head[..len].get(header_len..) else { return false };
    match frame.len() - len {
        0 => has_recovery_point(body),
        rest => find_recovery_point(body, rest).unwrap_or_else(|| has_recovery_point(&frame.to_bytes()[header_len..])),
    }
}

/// Searches the start of an SEI body that has `rest` further bytes. Returns `None` if it runs out of input.
fn find_recovery_point(start: &[u8], rest: usize) -> Option<bool> {
    const RECOVERY_POINT: usize = 6;
    /// Type, size and at least one byte of payload.
    const RECOVERY_MESSAGE_BYTES: usize = 3;
    let mut bytes = RbspBytes::new(start);
    loop {
        let (kind, size) = (sei_number(&mut bytes)?, sei_number(&mut bytes)?);
        if kind == RECOVERY_POINT {
            return bytes.next().map(|_| size > 0);
        }
        // A large message (user data, padding) is usually the last one, and then need not be scanned.
        if size + RECOVERY_MESSAGE_BYTES > bytes.remaining() + rest {
            return Some(false);
        }
        if size > 0 {
            bytes.nth(size - 1)?;
        }
    }
}

/// Reads a number coded as a run of 0xff bytes and a final byte (ITU-T H.264 section 7.3.2.3.1).
pub(super) fn sei_number(bytes: &mut RbspBytes<'_>) -> Option<usize> {
    let mut number = 0usize;
    loop {
        let byte = bytes.next()?;
        number += usize::from(byte);
        if byte != 0xff {
            return Some(number);
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn splits_mixed_start_codes_and_padding() {
        let stream = Bytes::from_static(&[0, 0, 0, 1, 9, 0xf0, 0, 0, 1, 0x67, 1, 0, 0, 0, 0, 0, 1, 0x68, 2, 0, 0]);
        let nals: Vec<Bytes> = split_annex_b(&stream).collect();
        assert_eq!(nals, [&[9, 0xf0][..], &[0x67, 1], &[0x68, 2]]);
    }

    #[test]
    fn bare_nal_is_not_split() {
        let nals: Vec<Bytes> = split_annex_b(&Bytes::from_static(&[0x41, 1, 2])).collect();
        assert_eq!(nals, [&[0x41, 1, 2][..]]);
    }

    #[test]
    fn finds_recovery_point_after_other_messages() {
        assert!(has_recovery_point(&[5, 2, 0xaa, 0xbb, 6, 1, 0x84, 0x80]));
        assert!(has_recovery_point(&[0xff, 1, 1, 9, 6, 1, 0x84, 0x80]));
        assert!(!has_recovery_point(&[5, 4, 6, 1, 0x84, 0x80, 0x80]));
        assert!(!has_recovery_point(&[5, 0xff, 0xff, 6]));
        assert!(!has_recovery_point(&[]));
    }

    #[test]
    fn finds_recovery_point_after_escaped_payload() {
        // Five payload bytes 0 0 1 0 0 carry one byte of emulation prevention.
        assert!(has_recovery_point(&[5, 5, 0, 0, 3, 1, 0, 0, 6, 1, 0x84, 0x80]));
    }

    #[test]
    fn finds_recovery_point_in_a_large_frame() {
        let (padding, recovery) = ([&[5, 0xff, 0xff, 90][..], &[7; 600]].concat(), [6, 1, 0x84]);
        let has = |messages: &[&[u8]]| {
            let payload = crate::media::Payload::single([&[6][..], &messages.concat(), &[0x80]].concat().into());
            payload.frames().all(|frame| frame_has_recovery_point(frame, 1))
        };
        assert_eq!([has(&[&padding]), has(&[&padding, &padding])], [false; 2]);
        assert_eq!([has(&[&recovery]), has(&[&recovery, &padding]), has(&[&padding, &recovery])], [true; 3]);
    }

    proptest! {
        #[test]
        fn start_codes_span_slices(slices in prop::collection::vec(prop::collection::vec(0u8..3, 0..4), 0..6)) {
            let expected = find_start_code(&slices.concat()).is_some();
            prop_assert_eq!(contains_start_code(&slices.into_iter().map(Bytes::from).collect::<Vec<_>>()), expected);
        }

        #[test]
        fn escaping_round_trips(raw in prop::collection::vec(prop_oneof![Just(0u8), 0u8..5, any::<u8>()], 0..200)) {
            let escaped = escape(&raw);
            prop_assert_eq!(unescape(&escaped), raw);
            prop_assert_eq!(find_start_code(&escaped), None);
        }

        #[test]
        fn start_code_search_matches_naive_search(bytes in prop::collection::vec(0u8..3, 0..40)) {
            let plain = bytes.windows(3).position(|window| window == [0, 0, 1]);
            prop_assert_eq!(find_start_code(&bytes), plain);
        }

        #[test]
        fn annex_b_round_trips(raw in prop::collection::vec(prop::collection::vec(any::<u8>(), 1..30), 0..9)) {
            let nals: Vec<Vec<u8>> = raw.iter().map(|raw| [&[0x65], &escape(raw)[..], &[0x80]].concat()).collect();
            let stream: Vec<u8> = nals.iter().flat_map(|nal| [&[0, 0, 1], &nal[..]].concat()).collect();
            let split: Vec<Bytes> = split_annex_b(&stream.into()).collect();
            prop_assert_eq!(split, nals);
        }
    }
}
