//! Decides by payload type which packets belong to a track.

use core::time::Duration;

use super::Packet;
use crate::media::G711Law;
use crate::time::Now;

/// Types up to this one name a fixed codec (RFC 3551 section 6).
const STATIC_MAX: u8 = 34;

/// After this much silence, an undeclared type may be replaced by another.
const SILENCE: Duration = Duration::from_secs(2);

/// This many dropped packets in a row, two seconds of audio, are no longer strays.
const UNEXPECTED_PACKETS: u32 = 100;

/// Accepts the declared payload type and, optionally, a substitute: some cameras send another type than their SDP declares.
#[derive(Debug)]
pub(super) struct PayloadTypeFilter {
    declared: u8,
    /// `None` if only the declared type is accepted.
    fallback: Option<Fallback>,
    is_g711: bool,
    /// The type of the last dropped packet, and how many have been dropped since one was accepted.
    dropped: (u8, u32),
}

#[derive(Debug)]
struct Fallback {
    /// The other formats of the track's SDP section.
    listed: Vec<u8>,
    /// The substitute, and when its last packet arrived.
    current: Option<(u8, Now)>,
}

impl PayloadTypeFilter {
    pub(super) const fn new(declared: u8) -> Self {
        Self { declared, fallback: None, is_g711: false, dropped: (0, 0) }
    }

    /// Sets whether the track is G.711. Any bytes are valid samples, so its unpacker cannot refuse another codec.
    pub(super) fn with_g711(self, is_g711: bool) -> Self {
        Self { is_g711, ..self }
    }

    /// The type that keeps being dropped.
    pub(super) fn unexpected(&self) -> Option<u8> {
        let (payload_type, count) = self.dropped;
        (count >= UNEXPECTED_PACKETS).then_some(payload_type)
    }

    /// Accepts one type that is not in `listed`, until the declared type appears.
    pub(super) fn accept_undeclared(&mut self, listed: &[u8]) {
        self.fallback = Some(Fallback { listed: listed.to_vec(), current: None });
    }

    pub(super) fn accepts(&mut self, packet: &Packet, now: Now) -> bool {
        let is_accepted = self.decide(packet, now);
        if is_accepted {
            self.dropped.1 = 0;
        } else if !packet.payload.is_empty() && is_media(packet.payload_type) {
            self.dropped = (packet.payload_type, self.dropped.1.saturating_add(1));
        }
        is_accepted
    }

    fn decide(&mut self, packet: &Packet, now: Now) -> bool {
        let found = packet.payload_type;
        if found == self.declared {
            // Empty packets only open a NAT, and often have type 0 whatever the codec.
            self.fallback.take_if(|_| !packet.payload.is_empty());
            return true;
        }
        let Some(fallback) = &mut self.fallback else { return false };
        let is_accepted = match fallback.current {
            _ if self.is_g711 && is_aac(&packet.payload) => false,
            // The unpacker follows the law that these types name.
            _ if self.is_g711 && g711_law(found).is_some() => !packet.payload.is_empty(),
            Some((current, _)) if current == found => true,
            Some((_, seen)) if now.since(seen) < SILENCE => false,
            _ => !packet.payload.is_empty() && !fallback.listed.contains(&found) && may_replace(found, self.declared),
        };
        if is_accepted {
            fallback.current = Some((found, now));
        }
        is_accepted
    }
}

const fn may_replace(found: u8, declared: u8) -> bool {
    // Two static types name two different codecs.
    is_media(found) && (found > STATIC_MAX || declared > STATIC_MAX)
}

/// False for comfort noise (RFC 3389), and for RTCP on the RTP channel (RFC 5761 section 4).
const fn is_media(payload_type: u8) -> bool {
    !matches!(payload_type, 13 | 19 | 64..=95)
}

/// The law of G.711 that a static type names.
pub(super) const fn g711_law(payload_type: u8) -> Option<G711Law> {
    match payload_type {
        0 => Some(G711Law::Mu),
        8 => Some(G711Law::A),
        _ => None,
    }
}

/// Whether a payload is one AAC frame after a header with its size (RFC 3640 section 3.3.6).
fn is_aac(payload: &[u8]) -> bool {
    matches!(payload, [0, 16, high, low, frame @ ..] if usize::from(u16::from_be_bytes([*high, *low]) >> 3) == frame.len())
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    /// The accepted ones among packets that arrive 900 ms apart, for a section that also lists type 101.
    fn accepted(declared: u8, types: &[u8]) -> Vec<u8> {
        let mut filter = PayloadTypeFilter::new(declared);
        filter.accept_undeclared(&[101]);
        let timed = types.iter().copied().zip(0..);
        timed
            .filter(|&(found, n)| filter.accepts(&packet(found), Now::from_micros(n * 900_000)))
            .map(|it| it.0)
            .collect()
    }

    fn packet(payload_type: u8) -> Packet {
        Packet::parse(Bytes::from(vec![0x80, payload_type, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 0x65])).unwrap()
    }

    #[test]
    fn only_the_declared_type_by_default() {
        let mut filter = PayloadTypeFilter::new(96);
        assert_eq!([97, 96].map(|found| filter.accepts(&packet(found), Now::from_micros(0))), [false, true]);
    }

    #[test]
    fn one_undeclared_type_is_accepted() {
        assert_eq!(accepted(96, &[35, 98, 35, 98]), [35, 35]);
        assert_eq!(accepted(97, &[8, 8]), [8, 8]);
    }

    #[test]
    fn declared_type_wins_permanently() {
        assert_eq!(accepted(96, &[97, 96, 97, 97, 97, 97, 96]), [97, 96, 96]);
    }

    #[test]
    fn stray_first_packet_does_not_block_the_track() {
        assert_eq!(accepted(96, &[107, 97, 97, 97, 97]), [107, 97, 97]);
    }

    #[test]
    fn types_with_another_meaning_are_refused() {
        assert_eq!(accepted(0, &[101, 13, 72, 8, 96]), [96]);
    }
}
