//! SRTP and SRTCP with AES in counter mode and HMAC-SHA1-80 (RFC 3711 sections 3.3, 3.4, 4.1.1 and 4.2.1).

use aws_lc_rs::cipher::{EncryptingKey, EncryptionContext};
use aws_lc_rs::error::Unspecified;
use aws_lc_rs::{constant_time, hmac};
use weft_proto::rtp::header::payload_start;
use weft_proto::rtp::mikey::{MasterKey, SALT_BYTES, TAG_BYTES};

use super::gcm::{counter_mode, derive};

/// The first key derivation label of RTP and of RTCP (section 4.3.2).
const LABELS: [u8; 2] = [0, 3];

/// The unencrypted start of an RTCP packet: its header and the sender's SSRC.
const RTCP_HEAD_BYTES: usize = 8;

/// The flag that precedes an SRTCP index if the packet is encrypted.
const ENCRYPTED: u32 = 1 << 31;

/// The number of SSRCs that a receiver tracks. A new one replaces the oldest.
const SOURCES_MAX: usize = 16;

/// Protects the packets of one track.
#[derive(Debug)]
pub struct SrtpSender {
    rtp: SessionKeys,
    rtcp: SessionKeys,
    next_rtp: u64,
    next_rtcp: u32,
}

/// Verifies and decrypts the packets of one track.
#[derive(Debug)]
pub struct SrtpReceiver {
    rtp: SessionKeys,
    rtcp: SessionKeys,
    /// The length of the master key identifier that precedes each tag.
    identifier_bytes: usize,
    /// The rollover counters that were announced with the key.
    rollovers: Vec<(u32, u32)>,
    rtp_windows: ReplayWindows,
    rtcp_windows: ReplayWindows,
}

#[derive(Debug)]
struct SessionKeys {
    cipher: EncryptingKey,
    authentication: hmac::Key,
    salt: [u8; SALT_BYTES],
}

/// For each SSRC, the highest index and a bit for each of the 128 up to it (section 3.3.2).
#[derive(Debug, Default)]
struct ReplayWindows(Vec<(u32, u64, u128)>);

impl SrtpSender {
    /// Derives the session keys. `master` must be new, and have no identifier.
    pub fn new(master: &MasterKey) -> Result<Self, Unspecified> {
        let [rtp, rtcp] = LABELS.map(|label| SessionKeys::new(master, label));
        // Starting low keeps a receiver that loses the first packets from missing a rollover.
        Ok(Self { rtp: rtp?, rtcp: rtcp?, next_rtp: 1, next_rtcp: 1 })
    }

    /// Appends a protected RTP packet to `out`. It gets the sender's next sequence number, so that no index is ever
    /// used twice, even if the caller's numbering restarts. Returns `None` and appends nothing if it is malformed.
    pub fn protect_rtp(&mut self, packet: &[u8], out: &mut Vec<u8>) -> Option<()> {
        let (start, head, index) = (out.len(), payload_start(packet)?, self.next_rtp);
        let (ssrc, rollovers) = (word(packet, 8)?, u32::try_from(index >> 16).ok()?);
        self.next_rtp += 1;
        out.extend_from_slice(packet);
        out[start + 2..start + 4].copy_from_slice(&(index as u16).to_be_bytes());
        if self.rtp.apply(ssrc, index, &mut out[start + head..]).is_none() {
            out.truncate(start);
            return None;
        }
        let tag = self.rtp.tag(&out[start..], &rollovers.to_be_bytes());
        out.extend_from_slice(&tag.as_ref()[..TAG_BYTES]);
        Some(())
    }

    /// Protects a compound RTCP packet.
    pub fn protect_rtcp(&mut self, mut packet: Vec<u8>) -> Option<Vec<u8>> {
        let index = Some(self.next_rtcp).filter(|index| *index < ENCRYPTED)?;
        self.next_rtcp += 1;
        self.rtcp.apply(word(&packet, 4)?, index.into(), &mut packet[RTCP_HEAD_BYTES..])?;
        packet.extend_from_slice(&(index | ENCRYPTED).to_be_bytes());
        let tag = self.rtcp.tag(&packet, &[]);
        packet.extend_from_slice(&tag.as_ref()[..TAG_BYTES]);
        Some(packet)
    }
}

impl SrtpReceiver {
    /// Derives the session keys from the sender's key.
    pub fn new(master: &MasterKey) -> Result<Self, Unspecified> {
        let [rtp, rtcp] = LABELS.map(|label| SessionKeys::new(master, label));
        Ok(Self {
            rtp: rtp?,
            rtcp: rtcp?,
            identifier_bytes: master.identifier.len(),
            rollovers: master.rollovers.clone(),
            rtp_windows: ReplayWindows::default(),
            rtcp_windows: ReplayWindows::default(),
        })
    }

    /// Returns the RTP packet, or `None` if it is malformed, forged or replayed.
    pub fn unprotect_rtp(&mut self, protected: &[u8]) -> Option<Vec<u8>> {
        let (packet, tag) = self.split(protected)?;
        let (head, ssrc, sequence) = (payload_start(packet)?, word(packet, 8)?, word(packet, 0)? as u16);
        let candidates = match self.rtp_windows.highest(ssrc) {
            Some(highest) => [highest.checked_add_signed((sequence.wrapping_sub(highest as u16) as i16).into()), None],
            None => {
                let announced = self.rollovers.iter().find(|(own, _)| *own == ssrc).map_or(0, |(_, count)| *count);
                // The sequence number may have wrapped since the counter was announced.
                [0, 1].map(|more| Some((u64::from(announced) + more) << 16 | u64::from(sequence)))
            }
        };
        let is_authentic = |index: &u64| self.rtp.verifies(packet, &((index >> 16) as u32).to_be_bytes(), tag);
        let index = candidates.into_iter().flatten().find(is_authentic)?;
        self.rtp_windows.accept(ssrc, index)?;
        let mut packet = packet.to_vec();
        self.rtp.apply(ssrc, index, &mut packet[head..])?;
        Some(packet)
    }

    /// Returns the compound RTCP packet, or `None` if it is malformed, forged or replayed.
    pub fn unprotect_rtcp(&mut self, protected: &[u8]) -> Option<Vec<u8>> {
        let (signed, _) = self.split(protected).filter(|(signed, tag)| self.rtcp.verifies(signed, &[], tag))?;
        let (packet, trailer) = signed.split_last_chunk()?;
        let (ssrc, trailer) = (word(packet, 4)?, u32::from_be_bytes(*trailer));
        let index = u64::from(trailer & !ENCRYPTED);
        self.rtcp_windows.accept(ssrc, index)?;
        let mut packet = packet.to_vec();
        if trailer & ENCRYPTED != 0 {
            self.rtcp.apply(ssrc, index, &mut packet[RTCP_HEAD_BYTES..])?;
        }
        Some(packet)
    }

    /// Returns the authenticated part and the tag.
    fn split<'a>(&self, protected: &'a [u8]) -> Option<(&'a [u8], &'a [u8; TAG_BYTES])> {
        let (rest, tag) = protected.split_last_chunk()?;
        Some((&rest[..rest.len().checked_sub(self.identifier_bytes)?], tag))
    }
}

impl SessionKeys {
    fn new(master: &MasterKey, first_label: u8) -> Result<Self, Unspecified> {
        let (mut key, mut authentication, mut salt) = (vec![0; master.key.len()], [0; 20], [0; SALT_BYTES]);
        for (out, label) in [&mut key[..], &mut authentication, &mut salt].into_iter().zip(first_label..) {
            derive(&master.key, &master.salt, label, out)?;
        }
        let authentication = hmac::Key::new(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, &authentication);
        Ok(Self { cipher: counter_mode(&key)?, authentication, salt })
    }

    /// Encrypts or decrypts in place.
    fn apply(&self, ssrc: u32, index: u64, payload: &mut [u8]) -> Option<()> {
        let mut counter = (u128::from(ssrc) << 64 | u128::from(index) << 16).to_be_bytes();
        counter.iter_mut().zip(&self.salt).for_each(|(byte, salt)| *byte ^= salt);
        self.cipher.less_safe_encrypt(payload, EncryptionContext::Iv128((&counter).into())).ok().map(drop)
    }

    fn tag(&self, packet: &[u8], suffix: &[u8]) -> hmac::Tag {
        let mut context = hmac::Context::with_key(&self.authentication);
        context.update(packet);
        context.update(suffix);
        context.sign()
    }

    fn verifies(&self, packet: &[u8], suffix: &[u8], tag: &[u8; TAG_BYTES]) -> bool {
        constant_time::verify_slices_are_equal(&self.tag(packet, suffix).as_ref()[..TAG_BYTES], tag).is_ok()
    }
}

impl ReplayWindows {
    fn highest(&self, ssrc: u32) -> Option<u64> {
        self.0.iter().find(|(own, ..)| *own == ssrc).map(|(_, highest, _)| *highest)
    }

    /// Records an authentic packet. Returns `None` if it is a duplicate, or too old to tell.
    fn accept(&mut self, ssrc: u32, index: u64) -> Option<()> {
        let Some((_, highest, seen)) = self.0.iter_mut().find(|(own, ..)| *own == ssrc) else {
            if self.0.len() == SOURCES_MAX {
                self.0.remove(0);
            }
            self.0.push((ssrc, index, 1));
            return Some(());
        };
        let shifted = |bits: u128, by: u64| bits.unbounded_shl(u32::try_from(by).unwrap_or(u32::MAX));
        if index > *highest {
            (*seen, *highest) = (shifted(*seen, index - *highest), index);
        }
        let bit = shifted(1, *highest - index);
        (bit & !*seen != 0).then(|| *seen |= bit)
    }
}

fn word(packet: &[u8], at: usize) -> Option<u32> {
    Some(u32::from_be_bytes(*packet.get(at..)?.first_chunk()?))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use rtc::srtp::context::Context;
    use rtc::srtp::protection_profile::ProtectionProfile;

    use super::*;

    const REPORT: [u8; 32] = *b"\x81\xc9\0\x07\0\0\0\x07a report block, 24 bytes";

    fn master() -> MasterKey {
        MasterKey { key: vec![1; 16], salt: [2; SALT_BYTES], identifier: Vec::new(), rollovers: Vec::new() }
    }

    fn packet(sequence: u16) -> Vec<u8> {
        [&[0x80, 96][..], &sequence.to_be_bytes(), &[0, 0, 0, 5, 0, 0, 0, 7], b"a payload of two cipher blocks"]
            .concat()
    }

    fn protected(sender: &mut SrtpSender) -> Vec<u8> {
        let mut out = Vec::new();
        sender.protect_rtp(&packet(0), &mut out).unwrap();
        out
    }

    #[test]
    fn interoperates_with_rtc_across_rollover() {
        let crypto = rtc::crypto::default_provider().unwrap();
        let profile = ProtectionProfile::Aes128CmHmacSha1_80;
        let other = || Context::new(&[1; 16], &[2; 14], profile, None, None, crypto.crypto()).unwrap();
        let (mut sender, mut receiver) = (SrtpSender::new(&master()).unwrap(), SrtpReceiver::new(&master()).unwrap());
        let (mut other_sender, mut other_receiver) = (other(), other());
        for index in (1..200_000).step_by(9_000) {
            let plain = packet(index as u16);
            sender.next_rtp = index;
            assert_eq!(other_receiver.decrypt_rtp(&protected(&mut sender)).unwrap(), plain);
            assert_eq!(receiver.unprotect_rtp(&other_sender.encrypt_rtp(&plain).unwrap()), Some(plain));
            assert_eq!(other_receiver.decrypt_rtcp(&sender.protect_rtcp(REPORT.into()).unwrap()).unwrap(), REPORT[..]);
            assert_eq!(receiver.unprotect_rtcp(&other_sender.encrypt_rtcp(&REPORT).unwrap()).unwrap(), REPORT);
        }
    }

    #[test]
    fn late_joiner_uses_announced_rollovers() {
        for rollovers in [4, 5] {
            let mut sender = SrtpSender { next_rtp: 5 << 16 | 9, ..SrtpSender::new(&master()).unwrap() };
            let key = MasterKey { rollovers: vec![(7, rollovers)], identifier: vec![0, 1], ..master() };
            let mut bytes = protected(&mut sender);
            bytes.splice(bytes.len() - TAG_BYTES..bytes.len() - TAG_BYTES, [0, 1]);
            assert_eq!(SrtpReceiver::new(&key).unwrap().unprotect_rtp(&bytes), Some(packet(9)));
        }
    }

    #[test]
    fn replays_are_refused() {
        let (mut sender, mut receiver) = (SrtpSender::new(&master()).unwrap(), SrtpReceiver::new(&master()).unwrap());
        let sent: Vec<Vec<u8>> = (0..200).map(|_| protected(&mut sender)).collect();
        let accepted = [1, 0, 1, 0, 199, 72, 71].map(|at| receiver.unprotect_rtp(&sent[at]).is_some());
        assert_eq!(accepted, [true, true, false, false, true, true, false]);
        let report = sender.protect_rtcp(REPORT.into()).unwrap();
        assert_eq!([(); 2].map(|()| receiver.unprotect_rtcp(&report).is_some()), [true, false]);
    }

    proptest! {
        #[test]
        fn damaged_packets_are_refused(at: prop::sample::Index, flip in 1u8.., is_cut: bool) {
            let (mut sender, mut receiver) = (SrtpSender::new(&master()).unwrap(), SrtpReceiver::new(&master()).unwrap());
            for mut bytes in [protected(&mut sender), sender.protect_rtcp(REPORT.into()).unwrap()] {
                let at = at.index(bytes.len());
                if is_cut { bytes.truncate(at) } else { bytes[at] ^= flip }
                prop_assert_eq!((receiver.unprotect_rtp(&bytes), receiver.unprotect_rtcp(&bytes)), (None, None));
            }
        }
    }
}
