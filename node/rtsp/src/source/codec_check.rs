//! Checks a camera's declared video codec against its first frame, before any reader is told of it.

use std::time::Duration;

use weft_proto::media::Codec;
use weft_proto::rtp::Packet;
use weft_proto::rtp::unpack::true_video_codec;
use weft_proto::sdp::MediaDescription;
use weft_serve::pull::SourceEnd;

use super::ingest::{InboundPacket, PacketSource};

/// After this time or this many packets, the description is believed.
const WAIT: Duration = Duration::from_secs(1);
const PACKETS_MAX: usize = 256;

/// Corrects the codecs of those `sections` whose description has no parameter sets to back them. Returns the packets
/// that were read meanwhile.
pub(super) async fn check_codecs(
    media: &mut [MediaDescription],
    sections: &[usize],
    feed: &mut impl PacketSource,
) -> Result<Vec<InboundPacket>, SourceEnd> {
    let is_doubtful = |codec: &Codec| matches!(codec, Codec::H264(_) | Codec::H265(_)) && !codec.has_parameters();
    let mut doubtful = sections.to_vec();
    doubtful.retain(|section| media.get(*section).is_some_and(|media| is_doubtful(&media.track.codec)));
    let deadline = tokio::time::Instant::now() + WAIT;
    let (mut packets, mut batch) = (Vec::new(), Vec::new());
    while !doubtful.is_empty() && packets.len() < PACKETS_MAX {
        let Ok(received) = tokio::time::timeout_at(deadline, feed.receive(&mut batch)).await else { break };
        received?;
        for InboundPacket { section, bytes, .. } in batch.iter().filter(|packet| !packet.is_rtcp) {
            let Some(packet) = Packet::parse(bytes.clone()).ok().filter(|_| doubtful.contains(section)) else {
                continue;
            };
            let codec = &mut media[*section].track.codec;
            if let Some(true_codec) = true_video_codec(codec, &packet.payload) {
                *codec = true_codec;
            } else if !packet.marker {
                continue;
            }
            doubtful.retain(|other| other != section);
        }
        packets.append(&mut batch);
    }
    Ok(packets)
}
