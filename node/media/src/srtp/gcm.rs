//! The sending side of SRTP for the AES-GCM profiles (RFC 7714): key derivation and in-place encryption.
//!
//! `rtc` implements both directions of all profiles, but parses, looks up and copies each packet. This code runs for
//! every packet of every reader, so it avoids that: each track holds its own [`PacketIndex`]. Incoming packets, SRTCP
//! (which has separate keys and indices) and the non-GCM profile still use `rtc`. This module does no I/O.

use aws_lc_rs::aead::{AES_128_GCM, AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use aws_lc_rs::cipher::{self, AES_128, AES_256, EncryptingKey, EncryptionContext, UnboundCipherKey};
use aws_lc_rs::error::Unspecified;
use weft_proto::rtp::header::payload_start;

/// Length of an AES-GCM salt (RFC 7714 section 12).
const SALT_BYTES: usize = 12;

/// Length of the authentication tag (RFC 7714 section 13.1).
#[cfg(test)]
const TAG_BYTES: usize = 16;

/// Key derivation labels for RTP (RFC 3711 section 4.3.1).
const LABEL_ENCRYPTION: u8 = 0;
const LABEL_SALT: u8 = 2;

/// A packet's index within its SSRC: `2^16 * ROC + SEQ` (RFC 3711 section 3.3.1).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PacketIndex(u64);

impl PacketIndex {
    /// The index of an SSRC's first packet. It is always in the lower half of the sequence space: a receiver that loses
    /// the first packets must not miss a rollover, or it can never decrypt (RFC 3711 section 3.3.1).
    pub const fn first(sequence: u16) -> Self {
        Self((sequence & 0x7fff) as u64)
    }

    /// The index `count` packets later.
    #[must_use]
    pub const fn after(self, count: u16) -> Self {
        Self(self.0 + count as u64)
    }

    /// The distance to a later index.
    pub const fn count_to(self, later: Self) -> u64 {
        later.0.saturating_sub(self.0)
    }

    /// The sequence number in the RTP header.
    pub const fn sequence(self) -> u16 {
        self.0 as u16
    }

    /// The rollover counter; `None` once the keys are exhausted (RFC 3711 section 9.2).
    fn rollovers(self) -> Option<u32> {
        u32::try_from(self.0 >> 16).ok()
    }
}

/// Encrypts the RTP packets of all SSRCs in a session.
#[derive(Debug)]
pub struct SrtpEncryptor {
    key: LessSafeKey,
    salt: [u8; SALT_BYTES],
}

impl SrtpEncryptor {
    /// Derives the keys from a 16- or 32-byte master key and a 12-byte salt from DTLS. Fails for other lengths.
    pub fn new(master_key: &[u8], master_salt: &[u8]) -> Result<Self, Unspecified> {
        let (mut key, mut salt) = ([0; 32], [0; SALT_BYTES]);
        let key = key.get_mut(..master_key.len()).ok_or(Unspecified)?;
        derive(master_key, master_salt, LABEL_ENCRYPTION, key)?;
        derive(master_key, master_salt, LABEL_SALT, &mut salt)?;
        Self::from_session_keys(key, salt)
    }

    fn from_session_keys(key: &[u8], salt: [u8; SALT_BYTES]) -> Result<Self, Unspecified> {
        let algorithm = if key.len() == AES_128_GCM.key_len() { &AES_128_GCM } else { &AES_256_GCM };
        Ok(Self { key: LessSafeKey::new(UnboundKey::new(algorithm, key)?), salt })
    }

    /// Protects the packet in `buffer[start..]` (RFC 7714 section 8): encrypts the payload, authenticates the header
    /// and appends the tag. Returns `None` and changes nothing if the packet is malformed or the keys are exhausted.
    ///
    /// `index` must be the packet's own. An SSRC may reuse an index only for identical bytes: otherwise the nonce reuse
    /// lets an observer decrypt and forge packets.
    pub fn protect(&self, index: PacketIndex, buffer: &mut Vec<u8>, start: usize) -> Option<()> {
        let packet = buffer.get_mut(start..)?;
        let (head, payload) = packet.split_at_mut(payload_start(packet)?);
        let nonce = self.nonce(head.get(8..12)?.try_into().ok()?, index)?;
        debug_assert_eq!(head[2..4], index.sequence().to_be_bytes(), "the sequence number does not match the index");
        let tag = self.key.seal_in_place_separate_tag(nonce, Aad::from(&*head), payload).ok()?;
        buffer.extend_from_slice(tag.as_ref());
        Some(())
    }

    /// RFC 7714 section 8.1: two zero bytes, SSRC, ROC and sequence number, XORed with the salt.
    fn nonce(&self, source: [u8; 4], index: PacketIndex) -> Option<Nonce> {
        let mut nonce = [0; SALT_BYTES];
        nonce[2..6].copy_from_slice(&source);
        nonce[6..10].copy_from_slice(&index.rollovers()?.to_be_bytes());
        nonce[10..].copy_from_slice(&index.sequence().to_be_bytes());
        nonce.iter_mut().zip(&self.salt).for_each(|(byte, salt)| *byte ^= salt);
        Some(Nonce::assume_unique_for_key(nonce))
    }
}

/// Derives a session key (RFC 3711 section 4.3.1, with a key derivation rate of zero) from the AES-CTR key stream
/// (section 4.3.3; RFC 6188 section 3 for 256 bits). A 12-byte salt is zero-padded to 14 bytes (RFC 7714 section 11).
pub(super) fn derive(master_key: &[u8], master_salt: &[u8], label: u8, out: &mut [u8]) -> Result<(), Unspecified> {
    let mut counter = [0; 16];
    counter[..14].get_mut(..master_salt.len()).ok_or(Unspecified)?.copy_from_slice(master_salt);
    counter[7] ^= label;
    out.fill(0);
    counter_mode(master_key)?.less_safe_encrypt(out, EncryptionContext::Iv128((&counter).into()))?;
    Ok(())
}

/// Creates an AES-CTR cipher from a 16- or 32-byte key.
pub(super) fn counter_mode(key: &[u8]) -> Result<EncryptingKey, Unspecified> {
    let algorithm = if key.len() == cipher::AES_128_KEY_LEN { &AES_128 } else { &AES_256 };
    EncryptingKey::ctr(UnboundCipherKey::new(algorithm, key)?)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use rtc::crypto::default_provider;
    use rtc::srtp::context::Context;
    use rtc::srtp::option::srtp_replay_protection;
    use rtc::srtp::protection_profile::ProtectionProfile;
    use weft_proto::rtp::extension::ExtensionBlock;
    use weft_proto::rtp::{HEADER_BYTES, Header};

    use super::*;

    fn hex(text: &str) -> Vec<u8> {
        let digits: Vec<u8> = text.chars().filter_map(|digit| digit.to_digit(16)).map(|digit| digit as u8).collect();
        digits.chunks(2).map(|pair| pair[0] << 4 | pair[1]).collect()
    }

    /// RFC 7714 section 16.1: the packet, and the salt of its examples.
    const PLAIN: &str =
        "8040f17b 8041f8d3 5501a0b2 47616c6c 69612065 7374206f 6d6e6973 20646976 69736120 696e2070 61727465
        73207472 6573";
    const SALT: &[u8; SALT_BYTES] = b"Quid pro quo";

    fn protected_by_the_standard(key: std::ops::Range<u8>) -> Vec<u8> {
        let encryptor = SrtpEncryptor::from_session_keys(&key.collect::<Vec<_>>(), *SALT).unwrap();
        let mut buffer = [&b"before"[..], &hex(PLAIN)].concat();
        encryptor.protect(PacketIndex(0xf17b), &mut buffer, 6).unwrap();
        assert_eq!(buffer[..6], *b"before");
        buffer.split_off(6)
    }

    #[test]
    fn encryption_matches_rfc_vectors() {
        // RFC 7714 sections 16.1.1 and 16.2.1.
        let protected = "8040f17b 8041f8d3 5501a0b2 f24de3a3 fb34de6c acba861c 9d7e4bca be633bd5 0d294e6f 42a5f47a 51c7d19b 36de3adf
            8833899d 7f27beb1 6a9152cf 765ee439 0cce";
        assert_eq!(protected_by_the_standard(0..16), hex(protected));
        let protected = "8040f17b 8041f8d3 5501a0b2 32b1de78 a822fe12 ef9f78fa 332e33aa b1801238 9a58e2f3 b50b2a02 76ffae0f 1ba63799
            b87b7aa3 db36dfff d6b0f9bb 7878d7a7 6c13";
        assert_eq!(protected_by_the_standard(0..32), hex(protected));
    }

    #[test]
    fn derivation_matches_rfc_vectors() {
        // RFC 3711 appendix B.3.
        let (key, salt) = (hex("e1f97a0d3e018be0d64fa32c06de4139"), hex("0ec675ad498afeebb6960b3aabe6"));
        let derived = |label, length| {
            let mut out = vec![0; length];
            derive(&key, &salt, label, &mut out).unwrap();
            out
        };
        assert_eq!(derived(LABEL_ENCRYPTION, 16), hex("c61e7a93744f39ee10734afe3ff7a087"));
        assert_eq!(derived(LABEL_SALT, 14), hex("30cbbc08863d8c85d49db34a9ae1"));
        let key_of_tags =
            "cebe321f6ff7716b6fd4ab49af256a15 6d38baa48f0a0acf3c34e2359e6cdbce e049646c43d9327ad175578ef7227098
            6371c10c9a369ac2f94a8c5fbcdddc25 6d6e919a48b610ef17c2041e47403576 6b68642c59bbfc2f34db60dbdfb2";
        assert_eq!(derived(1, 94), hex(key_of_tags));
    }

    #[test]
    fn failed_protect_leaves_buffer_unchanged() {
        let encryptor = SrtpEncryptor::new(&[1; 16], &[2; 12]).unwrap();
        let mut buffer = hex(PLAIN);
        assert_eq!(encryptor.protect(PacketIndex(1 << 48 | 0xf17b), &mut buffer, 0), None, "2^48 packets were sealed");
        assert_eq!(encryptor.protect(PacketIndex(0), &mut buffer, 39), None);
        assert_eq!(encryptor.protect(PacketIndex(0), &mut buffer, 30), None);
        assert_eq!(buffer, hex(PLAIN));
    }

    #[test]
    fn invalid_key_lengths_are_rejected() {
        for (key, salt) in [(15, 12), (17, 12), (24, 12), (33, 12), (0, 12), (16, 15)] {
            assert!(SrtpEncryptor::new(&vec![1; key], &vec![2; salt]).is_err(), "{key} and {salt}");
        }
    }

    #[test]
    fn first_index_is_in_lower_half() {
        assert_eq!((PacketIndex::first(0xfffe).sequence(), PacketIndex::first(7).sequence()), (0x7ffe, 7));
        let index = PacketIndex::first(0x7fff).after(0x8001);
        assert_eq!((index.sequence(), index.rollovers()), (0, Some(1)));
    }

    /// A packet with SSRC 7, and a header extension if `extended`.
    fn packet(index: PacketIndex, payload: &[u8], extended: bool) -> Vec<u8> {
        let mut head = [0; HEADER_BYTES];
        Header { marker: true, payload_type: 96, sequence: index.sequence(), timestamp: 5, ssrc: 7 }.write(&mut head);
        let mut block = ExtensionBlock::new();
        if extended {
            Header::set_extension(&mut head);
            block.transport_sequence(3, index.sequence());
        }
        [&head[..], block.finish(), payload].concat()
    }

    fn receiver(profile: ProtectionProfile, key: &[u8], salt: &[u8]) -> Context {
        let replay = Some(srtp_replay_protection(1024));
        Context::new(key, salt, profile, replay, None, default_provider().unwrap().crypto()).unwrap()
    }

    fn opened(receiver: &mut Context, protected: &[u8]) -> Vec<u8> {
        receiver.decrypt_rtp(protected).unwrap().to_vec()
    }

    proptest! {
        #[test]
        fn rtc_decrypts_our_packets(
            is_long: bool,
            key: [u8; 32],
            salt: [u8; SALT_BYTES],
            first: u16,
            steps in prop::collection::vec((1u16..0x4000, 0usize..60, any::<bool>()), 1..40),
        ) {
            let (profile, key) = match is_long {
                false => (ProtectionProfile::AeadAes128Gcm, &key[..16]),
                true => (ProtectionProfile::AeadAes256Gcm, &key[..]),
            };
            let (encryptor, mut receiver) = (SrtpEncryptor::new(key, &salt).unwrap(), receiver(profile, key, &salt));
            let mut index = PacketIndex::first(first);
            for (ahead, length, extended) in steps {
                let plain = packet(index, &vec![0xa5; length], extended);
                let mut buffer = [&b"before"[..], &plain].concat();
                encryptor.protect(index, &mut buffer, 6).unwrap();
                prop_assert_eq!(buffer.len(), 6 + plain.len() + TAG_BYTES);
                prop_assert_eq!(opened(&mut receiver, &buffer[6..]), plain, "{:?}", index);
                index = index.after(ahead);
            }
        }

        #[test]
        fn retransmissions_decrypt_after_rollover(
            before in 1u16..500, behind in prop::collection::btree_set(0u16..500, 1..20),
        ) {
            let (encryptor, mut receiver) =
                (SrtpEncryptor::new(&[1; 16], &[2; 12]).unwrap(), receiver(ProtectionProfile::AeadAes128Gcm, &[1; 16], &[2; 12]));
            let protect = |index: PacketIndex| {
                let mut buffer = packet(index, b"media", true);
                encryptor.protect(index, &mut buffer, 0).unwrap();
                buffer
            };
            // Roll over twice, and stop just before the third rollover.
            let last = PacketIndex(3 << 16).0 - u64::from(before);
            (0x7000..last).step_by(0x3000).for_each(|index| drop(opened(&mut receiver, &protect(PacketIndex(index)))));
            opened(&mut receiver, &protect(PacketIndex(last)));
            let newest = PacketIndex(last).after(600);
            opened(&mut receiver, &protect(newest));
            for one in behind {
                let missing = PacketIndex(last + 1).after(one);
                prop_assert_eq!(protect(missing), protect(missing));
                prop_assert_eq!(opened(&mut receiver, &protect(missing)), packet(missing, b"media", true));
            }
        }
    }
}
