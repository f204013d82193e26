//! Formats with one unit per packet: Opus (RFC 7587), G.711 and linear PCM (RFC 3551 section 4.5), and opaque tracks.

use super::{UnpackReason, UnpackedUnit};
use crate::media::{LpcmConfig, Payload};
use crate::rtp::OrderedPacket;

#[derive(Debug)]
pub(super) struct SinglePacketUnpacker {
    /// Size of one sample across all channels. The payload length must be a multiple of it.
    block: usize,
    dropped: u32,
}

impl Default for SinglePacketUnpacker {
    fn default() -> Self {
        Self { block: 1, dropped: 0 }
    }
}

impl SinglePacketUnpacker {
    pub(super) fn samples(config: &LpcmConfig) -> Self {
        let block = usize::from(config.bit_depth).div_ceil(8) * usize::from(config.channels);
        Self { block: block.max(1), dropped: 0 }
    }

    pub(super) fn push(
        &mut self,
        ordered: &OrderedPacket,
        ticks: i64,
        out: &mut impl FnMut(UnpackedUnit),
    ) -> Result<(), UnpackReason> {
        let packet = &ordered.packet;
        if !packet.payload.len().is_multiple_of(self.block) {
            self.dropped = self.dropped.saturating_add(1);
            return Err(UnpackReason::BrokenSample);
        }
        if !packet.payload.is_empty() {
            out(UnpackedUnit { ticks, payload: Payload::single(packet.payload.clone()), marker: packet.marker });
        }
        Ok(())
    }

    pub(super) const fn dropped(&mut self) -> &mut u32 {
        &mut self.dropped
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{UnpackerFixture, video};
    use super::*;
    use crate::media::{Codec, Kind, OpaqueConfig, OpusConfig};
    use crate::rtp::golden::GoldenCapture;
    use crate::rtp::unpack::{PayloadFormat, Unpacker};
    use crate::time::ClockRate;

    #[test]
    fn opus_has_one_unit_per_packet() {
        let codec = Codec::Opus(OpusConfig { channels: 2 });
        let mut unpacker = Unpacker::new(&codec, ClockRate::new(48_000).unwrap(), &PayloadFormat::default());
        let units = GoldenCapture::parse(include_str!("../testdata/opus_ffmpeg.hex")).check(&mut unpacker);
        assert_eq!(units[1].ticks - units[0].ticks, 960);
    }

    #[test]
    fn opaque_keeps_markers_and_skips_empty_packets() {
        let (kind, rtpmap, fmtp) = (Kind::Video, None, None);
        let config = OpaqueConfig { kind, label: "M-JPEG", payload_type: 26, rtpmap, fmtp, in_band: None };
        let mut unpacker = video(&Codec::Opaque(config));
        let packets = &GoldenCapture::parse(include_str!("../testdata/h264_ffmpeg.hex")).packets;
        let units = crate::rtp::golden::unpack(&mut unpacker, packets);
        assert!(units.iter().map(|unit| unit.marker).eq(packets.iter().map(|packet| packet.marker)));
        let mut feed = UnpackerFixture::new(unpacker);
        feed.push(1, 0, false, b"");
        assert_eq!(feed.take(), []);
    }

    #[test]
    fn partial_pcm_sample_is_rejected() {
        let config = LpcmConfig { bit_depth: 24, sample_rate: 48_000, channels: 2 };
        let mut feed = UnpackerFixture::new(video(&Codec::Lpcm(config)));
        feed.push(1, 0, false, &[1; 12]);
        feed.push(2, 2, false, &[1; 13]);
        assert_eq!((feed.take().len(), feed.unpacker.take_dropped()), (1, 1));
        assert_eq!(feed.errors, [UnpackReason::BrokenSample]);
    }
}
