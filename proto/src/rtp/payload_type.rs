//! Decides by payload type which packets belong to a track.

use core::time::Duration;

use super::Packet;
use crate::time::Now;

/// Types up to this one name a fixed codec (RFC 3551 section 6).
const STATIC_MAX: u8 = 34;

/// After this much silence, an undeclared type may be replaced by another.
const SILENCE: Duration = Duration::from_secs(2);

/// Accepts the declared payload type and, optionally, a substitute: some cameras send another type than their SDP declares.
#[derive(Debug)]
pub(super) struct PayloadTypeFilter {
    declared: u8,
    /// `None` if only the declared type is accepted.
    fallback: Option<Fallback>,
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
        Self { declared, fallback: None }
    }

    /// Accepts one type that is not in `listed`, until the declared type appears.
    pub(super) fn accept_undeclared(&mut self, listed: &[u8]) {
        self.fallback = Some(Fallback { listed: listed.to_vec(), current: None });
    }

    pub(super) fn accepts(&mut self, packet: &Packet, now: Now) -> bool {
        let found = packet.payload_type;
        if found == self.declared {
            // Empty packets only open a NAT, and often have type 0 whatever the codec.
            self.fallback.take_if(|_| !packet.payload.is_empty());
            return true;
        }
        let Some(fallback) = &mut self.fallback else { return false };
        let is_accepted = match fallback.current {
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
    match found {
        // Comfort noise (RFC 3389), and RTCP on the RTP channel (RFC 5761 section 4).
        13 | 19 | 64..=95 => false,
        // Two static types name two different codecs.
        _ => found > STATIC_MAX || declared > STATIC_MAX,
    }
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
