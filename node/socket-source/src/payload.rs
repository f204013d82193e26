//! Converts what a source's socket receives into units: MPEG-TS, or RTP as `rtpSDP` describes it.

use std::net::SocketAddr;

use bytes::Bytes;
use tracing::warn;
use weft_cluster::Publication;
use weft_config::protocols::socket_source::described;
use weft_media::ingress::rtp::{REORDER_WAIT, RtpIngress, TrackSpec};
use weft_media::ingress::ts::{TsIngress, TsIngressError};
use weft_media::ingress::ts_over_rtp::TsOverRtp;
use weft_proto::id::PathName;
use weft_proto::limits::REORDER_PACKETS_MAX;
use weft_proto::media::{TrackId, Tracks};
use weft_proto::rtp::header::{is_rtcp, payload_start};
use weft_proto::rtp::split::PacketSplitter;
use weft_proto::rtp::{HEADER_BYTES, Header};
use weft_proto::sdp::MediaDescription;
use weft_proto::time::Now;
use weft_proto::ts::PACKET_BYTES;
use weft_serve::pull::{PullContext, SourceEnd};

use super::senders::SenderChoice;
use crate::limits::RTP_SOURCE_EARLY_BYTES_MAX;

/// A payload format. The methods work like those of [`TsIngress`].
pub(super) trait SocketInput {
    fn push(&mut self, bytes: &[u8], sender: Option<SocketAddr>, now: Now);
    fn advance(&mut self, now: Now) -> Result<Option<Tracks>, SourceEnd>;
    fn begin(&mut self, publication: Publication, now: Now);
    fn finish(&mut self, now: Now);
    fn publication(&mut self) -> Option<&mut Publication>;
    fn next_timeout(&self) -> Option<Now>;
    fn last_media(&self) -> Now;
    fn is_scrambled(&self) -> bool {
        false
    }
}

/// MPEG-TS, bare or with RTP headers.
pub(super) struct TsInput {
    ingress: TsIngress,
    senders: SenderChoice,
    unwrapper: RtpUnwrapper,
    path: PathName,
}

impl TsInput {
    pub(super) fn new(pull: &PullContext) -> Self {
        let ingress = TsIngress::new(pull.path.clone(), &pull.config.protocol_keys, pull.fabric.clock().now());
        Self { ingress, senders: SenderChoice::default(), unwrapper: RtpUnwrapper::default(), path: pull.path.clone() }
    }
}

impl SocketInput for TsInput {
    fn push(&mut self, bytes: &[u8], sender: Option<SocketAddr>, now: Now) {
        if sender.is_none_or(|sender| self.senders.admits(sender, now)) {
            self.ingress.push(self.unwrapper.payload(bytes), now);
        }
        if let Some((kept, ignored)) = self.senders.take_conflict() {
            warn!(path = %self.path, %kept, %ignored, "two senders use the source's port; give each its own");
        }
    }

    fn advance(&mut self, now: Now) -> Result<Option<Tracks>, SourceEnd> {
        Ok(self.ingress.advance(now)?)
    }

    fn begin(&mut self, publication: Publication, _: Now) {
        self.ingress.begin(publication);
    }

    fn finish(&mut self, now: Now) {
        self.ingress.finish(now);
    }

    fn publication(&mut self) -> Option<&mut Publication> {
        self.ingress.publication()
    }

    fn next_timeout(&self) -> Option<Now> {
        self.ingress.next_timeout()
    }

    fn last_media(&self) -> Now {
        self.ingress.last_media()
    }

    fn is_scrambled(&self) -> bool {
        self.ingress.is_scrambled()
    }
}

/// Whether a source's `rtpSDP` describes only MPEG-TS, and `rtspDemuxMpegts` asks for its tracks.
pub(super) fn demuxes_rtp(pull: &PullContext) -> bool {
    let keys = &pull.config.protocol_keys;
    let is_transport_stream = |(media, _): (Vec<_>, Tracks)| matches!(&media[..], [MediaDescription { track, .. }] if TsOverRtp::suits(track));
    keys.bool("rtspDemuxMpegts") && described(keys).is_ok_and(is_transport_stream)
}

/// Broadcast equipment often sends whole TS packets in RTP (SMPTE ST 2022-2).
#[derive(Default)]
struct RtpUnwrapper {
    follows_bare_datagram: bool,
}

impl RtpUnwrapper {
    fn payload<'a>(&mut self, datagram: &'a [u8]) -> &'a [u8] {
        let payload = without_rtp_header(datagram);
        // ffmpeg splits packets across datagrams, and the rest of one can look like an RTP header.
        let may_have_header = !self.follows_bare_datagram;
        self.follows_bare_datagram = payload.is_none();
        match payload {
            Some(payload) if may_have_header => payload,
            _ => datagram,
        }
    }
}

fn without_rtp_header(datagram: &[u8]) -> Option<&[u8]> {
    let [0x80..=0xbf, ..] = datagram else { return None };
    let payload = datagram.get(payload_start(datagram)?..)?;
    (payload.starts_with(&[0x47]) && payload.len().is_multiple_of(PACKET_BYTES)).then_some(payload)
}

/// RTP whose tracks share one socket and differ in payload type. The path is claimed at the first packet.
pub(super) struct RtpInput {
    specs: Vec<TrackSpec>,
    /// The tracks, until they are claimed.
    unclaimed: Option<Tracks>,
    /// Set for a stream socket, whose reads may hold several packets.
    splitter: Option<PacketSplitter>,
    /// The packets that wait for the claim, and their size.
    early: (Vec<(Bytes, Now)>, usize),
    ingress: Option<RtpIngress>,
    /// The latest RTCP packets, for a track whose first report precedes its first packet.
    reports: Vec<Bytes>,
    /// When the source started, or the last packet of a described track arrived.
    last_media: Now,
    has_media: bool,
}

impl RtpInput {
    pub(super) fn new(pull: &PullContext, is_stream: bool) -> Result<Self, String> {
        let (media, tracks) = described(&pull.config.protocol_keys)?;
        Ok(Self {
            specs: media.iter().map(TrackSpec::from).collect(),
            unclaimed: Some(tracks),
            splitter: is_stream.then(PacketSplitter::default),
            early: (Vec::new(), 0),
            ingress: None,
            reports: Vec::new(),
            last_media: pull.fabric.clock().now(),
            has_media: false,
        })
    }

    fn packet(&mut self, packet: Bytes, now: Now) {
        let header = packet.first_chunk::<HEADER_BYTES>().filter(|fixed| fixed[0] >> 6 == 2).map(Header::read);
        let Some(Header { payload_type, .. }) = header else { return };
        let track = self.specs.iter().position(|spec| spec.payload_type == payload_type).filter(|_| !is_rtcp(&packet));
        if track.is_some() {
            (self.last_media, self.has_media) = (now, true);
        } else if !is_rtcp(&packet) {
            return;
        }
        match (&mut self.ingress, track) {
            (Some(ingress), Some(track)) => {
                let track = TrackId(track as u8);
                let is_first = !has_source(ingress, track);
                ingress.rtp(track, packet, now);
                if is_first && has_source(ingress, track) {
                    self.reports.iter().for_each(|report| _ = ingress.rtcp(track, report, now));
                }
            }
            (Some(ingress), None) => {
                // Each track picks its own reports by their SSRC. One without an SSRC would take any.
                for track in (0..self.specs.len() as u8).map(TrackId) {
                    if has_source(ingress, track) {
                        ingress.rtcp(track, &packet, now);
                    }
                }
                if self.reports.len() == self.specs.len() {
                    self.reports.remove(0);
                }
                self.reports.push(packet);
            }
            (None, _) if self.early.1 < RTP_SOURCE_EARLY_BYTES_MAX => {
                self.early.1 += packet.len() + size_of::<(Bytes, Now)>();
                self.early.0.push((packet, now));
            }
            (None, _) => {}
        }
    }
}

fn has_source(ingress: &RtpIngress, track: TrackId) -> bool {
    ingress.receiver(track).is_some_and(|receiver| receiver.ssrc().is_some())
}

impl SocketInput for RtpInput {
    fn push(&mut self, mut bytes: &[u8], _: Option<SocketAddr>, now: Now) {
        if self.splitter.is_none() {
            return self.packet(Bytes::copy_from_slice(bytes), now);
        }
        while let Some(packet) = self.splitter.as_mut().and_then(|splitter| splitter.next(&mut bytes)) {
            self.packet(Bytes::copy_from_slice(packet), now);
        }
    }

    fn advance(&mut self, now: Now) -> Result<Option<Tracks>, SourceEnd> {
        if let Some(ingress) = &mut self.ingress {
            ingress.handle_timeout(now).map_err(TsIngressError::from)?;
        }
        Ok(self.unclaimed.take_if(|_| self.has_media))
    }

    fn begin(&mut self, publication: Publication, now: Now) {
        self.ingress = Some(RtpIngress::new(publication, &self.specs, (REORDER_WAIT, REORDER_PACKETS_MAX), now));
        let (early, _) = core::mem::take(&mut self.early);
        early.into_iter().for_each(|(packet, arrived)| self.packet(packet, arrived));
    }

    fn finish(&mut self, _: Now) {}

    fn publication(&mut self) -> Option<&mut Publication> {
        self.ingress.as_mut().map(RtpIngress::publication)
    }

    fn next_timeout(&self) -> Option<Now> {
        self.ingress.as_ref()?.next_timeout()
    }

    fn last_media(&self) -> Now {
        self.last_media
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rest_of_a_split_packet_is_no_header() {
        let packets = [0x47; 2 * PACKET_BYTES];
        // With five contributing sources, a header has 32 bytes.
        let lookalike = [&[0x85; 32][..], &packets].concat();
        let mut unwrapper = RtpUnwrapper::default();
        assert_eq!(unwrapper.payload(&lookalike), packets);
        assert_eq!(unwrapper.payload(&[0x47; 1472]).len(), 1472);
        assert_eq!(unwrapper.payload(&lookalike), lookalike);
    }
}
