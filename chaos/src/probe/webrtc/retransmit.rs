//! Keeps recently sent packets for retransmission on NACK (RFC 4585 section 6.2.1).

use bytes::BytesMut;

/// Buffer capacity: more than one second at 4 Mbit/s.
const PACKETS: usize = 512;

/// The most recent packets of one track. They are stored encrypted, so that a retransmission is identical.
#[derive(Debug)]
pub(super) struct RetransmitBuffer {
    packets: Vec<Option<(u16, BytesMut)>>,
}

impl RetransmitBuffer {
    pub(super) fn new() -> Self {
        Self { packets: vec![None; PACKETS] }
    }

    pub(super) fn push(&mut self, seq: u16, packet: BytesMut) {
        self.packets[usize::from(seq) % PACKETS] = Some((seq, packet));
    }

    pub(super) fn get(&self, seq: u16) -> Option<&[u8]> {
        let (known, packet) = self.packets[usize::from(seq) % PACKETS].as_ref()?;
        (*known == seq).then_some(packet)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_packets_are_overwritten() {
        let mut history = RetransmitBuffer::new();
        for seq in 65_000..66_000_u32 {
            history.push(seq as u16, BytesMut::from(&seq.to_be_bytes()[..]));
        }
        assert_eq!(history.get(65_500), Some(&65_500_u32.to_be_bytes()[..]));
        assert_eq!(history.get(463), Some(&65_999_u32.to_be_bytes()[..]), "after the wrap");
        assert_eq!((history.get(65_487), history.get(464)), (None, None));
    }
}
