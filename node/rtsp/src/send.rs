//! Sends units to a reader as RTP packets, over its connection or over UDP.

use std::cell::RefCell;
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::task::{Context, Poll};

use bytes::Bytes;
use weft_cluster::stream::Delivery;
use weft_media::egress::rtp::FRAME_BYTES;
use weft_media::egress::rtp_reader::{ReaderPackets, ReaderTrack, RtpReader};
use weft_media::srtp::counter::SrtpSender;
use weft_proto::media::TrackId;
use weft_proto::rtp::mikey::TAG_BYTES;
use weft_proto::rtp::rtcp;
use weft_proto::rtsp::machine::RtpInfo;
use weft_proto::rtsp::write_interleaved_header;
use weft_serve::data::MessageJson;
use weft_serve::io::worker::tcp::WriteQueue;
use weft_serve::io::worker::udp::gso_runs;
use weft_serve::session::registry::SessionCounters;

use super::srtp::SrtpTracks;
use super::udp::PortKind;
use super::udp_outbox::UdpOutbox;

/// The UDP destination of a track.
#[derive(Clone, Copy, Debug)]
pub(super) struct UdpTarget {
    /// The destination of RTP packets.
    pub(super) rtp: SocketAddr,
    /// The destination of RTCP packets.
    pub(super) rtcp: SocketAddr,
}

/// How packets reach the reader.
pub(super) enum MediaTransport {
    /// Interleaved on the RTSP connection.
    Interleaved,
    /// Over UDP, with separate ports for each track.
    Udp {
        /// Destinations indexed by track, or `None` for tracks that are not set up.
        targets: Vec<Option<UdpTarget>>,
        /// The datagrams on their way to the worker's sockets.
        outbox: UdpOutbox,
    },
}

/// Sends one reader's packets and reports.
pub(super) struct PacketSender {
    reader: RtpReader,
    media_transport: MediaTransport,
    /// The session's keys, which outlast a pause.
    srtp: Rc<RefCell<SrtpTracks>>,
}

impl PacketSender {
    pub(super) const fn new(reader: RtpReader, media_transport: MediaTransport, srtp: Rc<RefCell<SrtpTracks>>) -> Self {
        Self { reader, media_transport, srtp }
    }

    /// The tracks that are set up.
    pub(super) fn tracks(&self) -> impl Iterator<Item = (TrackId, &ReaderTrack)> {
        self.reader.tracks()
    }

    /// Each track's RTP timestamp at a time, and its next sequence number once it has had a packet.
    pub(super) fn rtp_info(&self, micros: i64) -> Vec<RtpInfo> {
        let info = |(id, track): (TrackId, &ReaderTrack)| RtpInfo {
            track: usize::from(id.0),
            sequence: track.next_sequence,
            timestamp: (track.rate.from_micros(micros) as u32).wrapping_add(track.rtp_stream.offset),
        };
        self.reader.tracks().map(info).collect()
    }

    /// Sends a batch, and returns the size of its packets.
    pub(super) fn send_all(
        &mut self,
        batch: &[Delivery],
        write_queue: &mut WriteQueue,
        counters: &SessionCounters,
    ) -> usize {
        let mut sent = 0;
        for delivery in batch {
            let Some((id, rewritten)) = self.packets_of(delivery) else { continue };
            if self.reader.take_report_due() {
                self.send_reports(write_queue, counters);
            }
            sent += self.send(id, &rewritten, write_queue, counters);
        }
        if let MediaTransport::Udp { outbox, .. } = &mut self.media_transport {
            outbox.flush();
            SessionCounters::add(&counters.outbound_bytes, sent);
        }
        sent
    }

    fn packets_of(&mut self, delivery: &Delivery) -> Option<(TrackId, ReaderPackets)> {
        if !delivery.entry.unit.is_message() {
            return self.reader.rewrite(delivery);
        }
        if !self.reader.has_own_track() {
            return None;
        }
        let placed = delivery.message()?;
        self.reader.pack_document(MessageJson::line(&placed.message).as_bytes(), delivery.document_micros(&placed))
    }

    fn send(
        &mut self,
        id: TrackId,
        rewritten: &ReaderPackets,
        write_queue: &mut WriteQueue,
        counters: &SessionCounters,
    ) -> usize {
        let (ReaderPackets::Shared(packed) | ReaderPackets::Own(_, packed)) = rewritten;
        SessionCounters::add(&counters.outbound_packets, usize::from(packed.count()));
        let framed = if let ReaderPackets::Own(bytes, _) = rewritten { bytes } else { packed.framed() };
        let is_interleaved = self.is_interleaved();
        let protected =
            self.srtp.borrow_mut().sender(id.0.into()).map(|sender| protect(sender, framed, is_interleaved));
        let tag_bytes = if protected.is_some() { TAG_BYTES } else { 0 };
        match (&mut self.media_transport, protected) {
            (_, Some(None)) => return 0,
            (MediaTransport::Interleaved, protected) => {
                write_queue.push(protected.flatten().unwrap_or_else(|| framed.clone()));
            }
            (MediaTransport::Udp { targets, outbox }, protected) => {
                let Some(target) = targets.get(usize::from(id.0)).copied().flatten() else { return 0 };
                let plain = protected.flatten().unwrap_or_else(|| match rewritten {
                    ReaderPackets::Shared(packed) => packed.plain().clone(),
                    ReaderPackets::Own(framed, _) => strip_interleaved_headers(framed),
                });
                for (range, segment) in gso_runs(packed.packets().map(|packet| packet.len() + tag_bytes)) {
                    outbox.push(PortKind::Rtp, target.rtp, plain.slice(range), segment);
                }
            }
        }
        packed.framed().len()
    }

    /// Sends a sender report for each track.
    pub(super) fn send_reports(&mut self, write_queue: &mut WriteQueue, counters: &SessionCounters) {
        for (id, track) in self.reader.tracks() {
            let Some(info) = self.reader.sender_info(track) else { continue };
            let mut packet = Vec::with_capacity(64);
            rtcp::write_sender_report(&mut packet, &info, &[], CNAME);
            SessionCounters::add(&counters.outbound_rtcp, 1);
            let Some(packet) = self.srtp.borrow_mut().protect_rtcp(id.0.into(), packet) else { continue };
            send_rtcp(&mut self.media_transport, id, track.channel + 1, packet, write_queue);
        }
    }

    /// Sends an RTCP BYE for each track.
    pub(super) fn send_byes(&mut self, write_queue: &mut WriteQueue) {
        for (id, track) in self.reader.tracks() {
            let mut packet = Vec::new();
            rtcp::write_bye(&mut packet, track.rtp_stream.ssrc);
            let Some(packet) = self.srtp.borrow_mut().protect_rtcp(id.0.into(), packet) else { continue };
            send_rtcp(&mut self.media_transport, id, track.channel + 1, packet, write_queue);
        }
    }

    /// Flushes queued UDP sends. Always ready for interleaved transport.
    pub(super) fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut self.media_transport {
            MediaTransport::Udp { outbox, .. } => outbox.poll_flush(cx),
            MediaTransport::Interleaved => Poll::Ready(Ok(())),
        }
    }

    /// Whether packets are interleaved on the RTSP connection.
    pub(super) const fn is_interleaved(&self) -> bool {
        matches!(self.media_transport, MediaTransport::Interleaved)
    }

    /// Whether sends are waiting for the UDP socket.
    pub(super) fn is_blocked(&self) -> bool {
        matches!(&self.media_transport, MediaTransport::Udp { outbox, .. } if !outbox.is_empty())
    }
}

/// The RTCP CNAME. It is a constant so that it reveals nothing about the host.
pub(super) const CNAME: &str = "weft";

fn send_rtcp(
    media_transport: &mut MediaTransport,
    id: TrackId,
    channel: u8,
    packet: Vec<u8>,
    write_queue: &mut WriteQueue,
) {
    match media_transport {
        MediaTransport::Interleaved => {
            if let Some(header) = write_interleaved_header(channel, packet.len()) {
                write_queue.push([&header[..], &packet].concat().into());
            }
        }
        MediaTransport::Udp { targets, outbox } => {
            let Some(target) = targets.get(usize::from(id.0)).copied().flatten() else { return };
            outbox.push(PortKind::Rtcp, target.rtcp, packet.into(), None);
            outbox.flush();
        }
    }
}

/// Yields the channel and the packet of each interleaved frame.
fn frames(mut framed: &[u8]) -> impl Iterator<Item = (u8, &[u8])> {
    core::iter::from_fn(move || {
        let (&[_, channel, high, low], rest) = framed.split_first_chunk::<FRAME_BYTES>()?;
        let packet;
        (packet, framed) = rest.split_at_checked(u16::from_be_bytes([high, low]).into())?;
        Some((channel, packet))
    })
}

/// Strips the interleaved headers and concatenates the packets.
fn strip_interleaved_headers(framed: &[u8]) -> Bytes {
    let mut plain = Vec::with_capacity(framed.len());
    frames(framed).for_each(|(_, packet)| plain.extend_from_slice(packet));
    plain.into()
}

/// Converts interleaved RTP packets to SRTP, with or without their interleaved headers.
fn protect(sender: &mut SrtpSender, framed: &[u8], is_interleaved: bool) -> Option<Bytes> {
    let mut out = Vec::with_capacity(framed.len() + frames(framed).count() * TAG_BYTES);
    for (channel, packet) in frames(framed) {
        if is_interleaved {
            out.extend(write_interleaved_header(channel, packet.len() + TAG_BYTES)?);
        }
        sender.protect_rtp(packet, &mut out)?;
    }
    Some(out.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn interleaved_headers_are_stripped() {
        assert_eq!(strip_interleaved_headers(b"$\x00\x00\x02ab$\x00\x00\x01c"), &b"abc"[..]);
    }
}
