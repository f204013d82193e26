//! MPEG-TS in RTP (RFC 2250 section 2): restores the order of the packets and demuxes their payloads.

use std::time::Duration;

use bytes::Bytes;
use weft_proto::media::{Codec, Track};
use weft_proto::rtp::{PacketOutcome, ReceivedUnit, TrackReceiver};
use weft_proto::time::Now;

use super::rtp::TrackSpec;
use super::ts::TsIngress;

/// A transport stream that arrives as one RTP track.
#[derive(Debug)]
pub struct TsOverRtp {
    /// The RTP side, for reports and statistics.
    pub receiver: TrackReceiver,
    /// The MPEG-TS side, which the caller advances.
    pub ingress: TsIngress,
}

impl TsOverRtp {
    /// Whether an RTP track is a transport stream.
    pub fn suits(track: &Track) -> bool {
        matches!(&track.codec, Codec::Opaque(config) if config.label == "MPEG-TS")
    }

    /// Creates the receiver, which waits up to `wait` for reordered packets.
    pub fn new(spec: &TrackSpec, wait: Duration, ingress: TsIngress) -> Self {
        Self { receiver: TrackReceiver::new(&spec.track, spec.payload_type, &spec.format, wait).alone(), ingress }
    }

    /// Handles an RTP packet.
    pub fn rtp(&mut self, packet: Bytes, now: Now) -> PacketOutcome {
        self.receiver.rtp(packet, now, &mut |received| push(&mut self.ingress, &received, now))
    }

    /// When [`Self::handle_timeout`] and [`TsIngress::advance`] are due.
    pub fn next_timeout(&self) -> Option<Now> {
        self.receiver.next_timeout().into_iter().chain(self.ingress.next_timeout()).min()
    }

    /// Stops waiting for missing packets.
    pub fn handle_timeout(&mut self, now: Now) {
        self.receiver.handle_timeout(now, &mut |received| push(&mut self.ingress, &received, now));
    }
}

fn push(ingress: &mut TsIngress, received: &ReceivedUnit, now: Now) {
    received.payload.frames().flat_map(|frame| frame.slices()).for_each(|bytes| ingress.push(bytes, now));
}
